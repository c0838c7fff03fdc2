// Decides which renamed topics of an archive become copies (wire/copies.ts). The others only move to a new name.

import { copyOfConfigKey } from '../../../wire/copies.ts'
import { deadLetterSourceOf, deadLettersConfigKey } from '../../../wire/dead-letters.ts'
import { jobsConfigKey } from '../../../wire/jobs.ts'
import type { TopicRow } from '../../core/snapshot/rows.ts'

export interface RestoreTarget {
  readonly isOwnSnapshot: boolean
  /** The names of the cluster's topics. */
  readonly names: ReadonlySet<string>
}

/** The settings to add to the selected topics, by their index in the archive. */
export function copyConfigs(
  topics: readonly TopicRow[],
  selected: ReadonlyMap<number, string>,
  { isOwnSnapshot, names }: RestoreTarget,
): ReadonlyMap<number, TopicRow['config']> {
  // Letters name their own topics, which may be live although the dead-letter topic is not.
  const hasLiveTopic = topics.some(({ topic }) => names.has(topic))
  const configs = new Map<number, TopicRow['config']>()
  for (const [index, name] of selected) {
    const row = topics[index] as TopicRow
    // An internal topic follows its source, a stream has no groups, and a copy keeps its original.
    if (name === row.topic || name.includes('/') || copyOfConfigKey in row.config) continue
    if (isOwnSnapshot || names.has(row.topic) || (hasLiveTopic && holdsFailures(row)))
      configs.set(index, { [copyOfConfigKey]: row.topic })
  }
  return configs
}

function holdsFailures({ topic, config }: TopicRow): boolean {
  return (
    config[deadLettersConfigKey] === 'true' ||
    config[jobsConfigKey] === 'failed' ||
    deadLetterSourceOf(topic) !== undefined
  )
}
