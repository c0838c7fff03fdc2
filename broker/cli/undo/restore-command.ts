// `logloom restore`: brings topics, tables, queues or a group's offsets back as of a past moment
// (docs/operate/undo.md).

import type { Command } from 'commander'
import { pausedConfigKey } from '../../../wire/jobs.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { withConnection } from '../base/broker-client.ts'
import { exitCodes, UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { collect, examples, type GlobalOptions, keyValue } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { progressLine } from '../base/progress.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { type AsOfFlags, addAsOfOptions, asOfFrom } from './as-of.ts'
import type { PastRestoreResult, RestoredPastGroup } from './restore-past.ts'

interface RestoreFlags extends GlobalOptions, AsOfFlags {
  readonly topic?: readonly string[]
  readonly table?: readonly string[]
  readonly queue?: readonly string[]
  readonly group?: readonly string[]
  readonly rename?: Readonly<Record<string, string>>
  readonly replaceOffsets?: boolean
  readonly dryRun?: boolean
  readonly tempDir?: string
}

export function addRestoreCommand(program: Command): void {
  const command = program
    .command('restore')
    .description(
      'bring back (undelete) topics, tables, queues or offsets as they were at a past moment',
    )
    .option(
      '--topic <name>',
      'restore this topic, with the offsets of its groups; repeatable',
      collect,
    )
    .option('--table <name>', 'restore this table; repeatable', collect)
    .option('--queue <name>', 'restore this queue, paused; repeatable', collect)
    .option('--group <name>', "restore this group's offsets; repeatable", collect)
  addAsOfOptions(command)
    .option('--rename <old=new>', 'restore under another name; repeatable', keyValue)
    .option('--replace-offsets', 'replace the offsets that a group has now')
    .option('--dry-run', 'show what would be restored, and check that it can be')
    .option(
      '--temp-dir <dir>',
      "where the records are kept meanwhile; default: the system's temporary directory",
    )
    .addHelpText(
      'after',
      examples(
        'logloom restore --topic orders --before 17',
        'logloom restore --table users --as-of -10m --rename users=users_old',
        'logloom restore --group billing --as-of 2026-01-31T08:00:00Z --replace-offsets',
      ),
    )
    .action((_, self: Command) => restore(self.optsWithGlobals()))
}

async function restore(o: RestoreFlags): Promise<void> {
  const asOf = asOfFrom(o)
  const topics = [...new Set([...(o.topic ?? []), ...(o.table ?? []), ...(o.queue ?? [])])]
  const groups = [...new Set(o.group)]
  const hint = '`logloom history` lists recent changes, each with its command'
  if (topics.length + groups.length === 0)
    throw new UsageError('restore: specify --topic, --table, --queue or --group', hint)
  if (asOf === undefined) throw new UsageError('restore: specify --as-of or --before', hint)
  const unknown = Object.keys(o.rename ?? {}).find(name => ![...topics, ...groups].includes(name))
  if (unknown !== undefined)
    throw new UsageError(
      `restore: --rename names ${unknown}, which is not restored`,
      'use --rename OLD=NEW',
    )
  const { restorePast } = await import('./restore-past.ts')
  const bar = progressLine(o)
  // An exit removes the temporary file, unlike a signal's default action.
  const release = onInterrupt(signal => process.exit(exitCodes.stoppedBy[signal]))
  await withConnection(o.url, async connection => {
    const result = await restorePast(connection, {
      asOf,
      topics,
      groups,
      rename: o.rename ?? {},
      replaceOffsets: o.replaceOffsets === true,
      dryRun: o.dryRun === true,
      tempDir: o.tempDir,
      onProgress: (stage, progress) => bar.show(stage, progress),
    }).finally(() => bar.end())
    for (const topic of result.kept) warn(`${topic} already exists and is kept`, o.format)
    for (const warning of result.groups.flatMap(groupWarnings)) warn(warning, o.format)
    const time = new Date(result.time).toISOString()
    return writeResult(o.format, { ...result, time }, formatResult(result, time))
  }).finally(release)
}

function groupWarnings({ group, deleted, skipped }: RestoredPastGroup): readonly string[] {
  const missed = `group ${group} will miss up to ${pluralize(deleted, 'record')}, which have been deleted since`
  return [
    ...(deleted > 0 ? [missed] : []),
    ...skipped.map(
      topic => `group ${group} gets no offsets in ${topic}, which has been deleted since`,
    ),
  ]
}

function formatResult(
  { outcome, position, topics, groups }: PastRestoreResult,
  time: string,
): string {
  const parts = [formatFields({ OUTCOME: outcome, POSITION: position, TIME: time })]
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
  if (outcome === 'already restored' && topics.length > 0)
    parts.push('Nothing was written. For another copy, add --rename OLD=NEW.\n')
  const paused = outcome === 'restored' ? topics.filter(each => each.paused) : []
  for (const { topic, kind } of paused) {
    const words =
      kind === 'queue'
        ? ['job', 'resume', topic]
        : ['topic', 'alter', topic, '--unset', pausedConfigKey]
    parts.push(
      `${topic} is paused, because work that was finished since then would run again.\n` +
        `Resume it with: ${shellCommand(['logloom', ...words])}\n`,
    )
  }
  return parts.join('\n')
}
