// Reads a topic's settings for retention and cleaning, with Kafka's names and defaults. Pure: apply depends on it.

import type { TopicState } from './topics.ts'

export interface CleanupPolicy {
  readonly delete: boolean
  readonly compact: boolean
}

/** The dirty ratio is the fraction of a partition's bytes written since its last compaction. */
const minCleanableDirtyRatioDefault = 0.5
const deleteRetentionMsDefault = 86_400_000

/** The default policy. Shared, because it is read for each batch. */
const deleteOnly: CleanupPolicy = { delete: true, compact: false }

export function cleanupPolicy({ config }: TopicState): CleanupPolicy {
  const policy = config['cleanup.policy']
  if (policy === undefined) return deleteOnly
  const names = policy.split(',')
  return { delete: names.includes('delete'), compact: names.includes('compact') }
}

export function minCleanableDirtyRatio(topic: TopicState): number {
  return numberOf(topic, 'min.cleanable.dirty.ratio', minCleanableDirtyRatioDefault)
}

/** How long a tombstone is kept after its first compaction. */
export function deleteRetentionMs(topic: TopicState): number {
  return numberOf(topic, 'delete.retention.ms', deleteRetentionMsDefault)
}

/** Records younger than this are not compacted. */
export function minCompactionLagMs(topic: TopicState): number {
  return numberOf(topic, 'min.compaction.lag.ms', 0)
}

/** Records older than this are compacted, whatever the dirty ratio. */
export function maxCompactionLagMs(topic: TopicState): number {
  return limitOf(topic, 'max.compaction.lag.ms', 1) ?? Number.POSITIVE_INFINITY
}

/** A limit that the topic sets. Earlier versions stored values below `min`, which are ignored. */
export function limitOf(topic: TopicState, key: string, min: number): number | undefined {
  const value = numberOf(topic, key, Number.NaN)
  return value >= min ? value : undefined
}

/** A number from the topic's configuration, or the default. */
export function numberOf({ config }: TopicState, key: string, fallback: number): number {
  const value = config[key]
  return value === undefined ? fallback : Number(value)
}
