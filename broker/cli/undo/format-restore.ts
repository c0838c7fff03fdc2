// Formats the result of `logloom restore`, and its list.

import { pausedConfigKey } from '../../../wire/jobs.ts'
import type { RestoreDescription, RestoredTopic } from '../../../wire/responses/restores.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import { formatProgress, restoreNotes } from '../../../wire/text/restores.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { printableLine } from '../base/printable.ts'
import { formatFields, formatTable } from '../base/table.ts'

/** For JSON. */
export function withIsoTimes(restore: RestoreDescription): object {
  const { startedAt, time, topics = [], groups = [], kept = [] } = restore
  const moment = time !== undefined && { time: new Date(time).toISOString() }
  return {
    ...restore,
    startedAt: new Date(startedAt).toISOString(),
    ...moment,
    topics,
    groups,
    kept,
  }
}

export function formatRestore(restore: RestoreDescription): string {
  const { outcome, position, time, topics = [], groups = [] } = restore
  const moment = time !== undefined && { POSITION: position, TIME: new Date(time).toISOString() }
  const parts = [formatFields({ OUTCOME: outcome, ...moment })]
  if (topics.length > 0) {
    const rows = topics.map(({ topic, from, kind, partitions, records, bytes }) => [
      topic,
      from === topic ? null : from,
      kind,
      partitions,
      records,
      formatBytes(bytes),
    ])
    parts.push(formatTable(['NAME', 'FROM', 'KIND', 'PARTITIONS', 'RECORDS', 'SIZE'], rows))
  }
  if (groups.length > 0) {
    const rows = groups.map(({ group, from, partitions }) => [
      group,
      from === group ? null : from,
      partitions,
    ])
    parts.push(formatTable(['GROUP', 'FROM', 'PARTITIONS'], rows))
  }
  if (outcome === 'already restored' && (topics.length > 0 || time === undefined))
    parts.push('Nothing was written. For a copy, add --rename OLD=NEW.\n')
  const notes = restoreNotes(restore).map(note => `${printableLine(note)}\n`)
  if (outcome === 'dry run' && notes.length > 0) parts.push(`Afterwards:\n${notes.join('')}`)
  if (outcome !== 'restored') return parts.join('\n')
  return [...parts, ...notes, ...topics.filter(each => each.paused).map(formatPaused)].join('\n')
}

function formatPaused({ topic, kind }: RestoredTopic): string {
  const words =
    kind === 'queue'
      ? ['job', 'resume', topic]
      : ['topic', 'alter', topic, '--unset', pausedConfigKey]
  return (
    `${topic} is paused, because work that was finished since then would run again.\n` +
    `Resume it with: ${shellCommand(['logloom', ...words])}\n`
  )
}

export function formatRestores(restores: readonly RestoreDescription[]): string {
  if (restores.length === 0) return 'no restores\n'
  const rows = restores.map(({ id, startedAt, subject, outcome, progress, error }) => [
    id,
    formatIsoSeconds(startedAt),
    printableLine(subject),
    outcome,
    printableLine(progress === undefined ? (error?.message ?? '') : formatProgress(progress)) ||
      null,
  ])
  return formatTable(['ID', 'STARTED', 'SUBJECT', 'OUTCOME', 'DETAIL'], rows)
}
