// The texts about a restore that the broker, the CLI and the console share.

import type {
  RestoredGroup,
  RestoredTopic,
  RestoreProgress,
  RestoreReport,
} from '../responses/restores.ts'
import { pluralize } from './plural.ts'
import { formatBytes } from './units.ts'

export function formatProgress({ stage, done, total, reason }: RestoreProgress): string {
  if (reason !== undefined) return `waiting, because ${reason}`
  return total === 0 ? stage : `${stage}, ${formatBytes(done)} of ${formatBytes(total)}`
}

/** What has not returned, or may surprise. */
export function restoreWarnings({
  topics = [],
  groups = [],
  kept = [],
  warnings = [],
}: Partial<RestoreReport>): readonly string[] {
  return [
    ...kept.map(topic => `${topic} already exists and is kept`),
    ...topics.flatMap(changedRowsWarning),
    ...groups.flatMap(groupWarnings),
    ...warnings,
  ]
}

/** What has returned besides records and offsets. */
export function restoreNotes({
  topics = [],
  groups = [],
}: Partial<RestoreReport>): readonly string[] {
  return [
    ...topics.flatMap(({ topic, settings = {} }) => {
      const all = Object.entries(settings).map(([name, value]) =>
        value === null ? `the default ${name}` : `${name}=${value}`,
      )
      return all.length === 0 ? [] : `${topic} has ${all.join(' and ')} again.`
    }),
    ...topics.flatMap(({ topic, appended }) =>
      appended === undefined
        ? []
        : `${topic} was created again after its deletion. Its ${pluralize(appended, 'newer record')} ` +
          `${appended === 1 ? 'follows' : 'follow'} the restored ones, at new offsets.`,
    ),
    ...groups.flatMap(({ group, replays }) =>
      replays === 0
        ? []
        : `Group ${group} has ${pluralize(replays, 'replayed dead letter')} again.`,
    ),
  ]
}

function changedRowsWarning({ topic, changedRows }: RestoredTopic): readonly string[] {
  if (changedRows === undefined) return []
  const { count, keys } = changedRows
  const listed = keys.map(key => JSON.stringify(key)).join(', ')
  const rest = count > keys.length ? ` and ${count - keys.length} more` : ''
  const verb =
    count === 1
      ? 'has been changed since, and stays as it is'
      : 'have been changed since, and stay as they are'
  return [`${pluralize(count, 'row')} of ${topic} ${verb}: ${listed}${rest}`]
}

function groupWarnings({ group, deleted, skipped }: RestoredGroup): readonly string[] {
  const missed = `group ${group} will miss up to ${pluralize(deleted, 'record')}, which have been deleted since`
  return [
    ...(deleted > 0 ? [missed] : []),
    ...skipped.map(
      topic => `group ${group} gets no offsets in ${topic}, which has been deleted since`,
    ),
  ]
}
