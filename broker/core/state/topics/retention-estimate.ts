// Estimates what retention would delete from a partition, for the preview of a changed setting. It follows the rules of
// retained-batches.ts, but searches the index instead of scanning it, and assumes that records have the same size.

import type { RetentionDefaults } from './retained-batches.ts'
import { cleanupPolicy, numberOf } from './topic-policy.ts'
import type { TopicRegistry } from './topic-registry.ts'
import { endOf, lastStableOffset, type PartitionState, type TopicState } from './topics.ts'

export interface RetentionQuery {
  readonly topic: TopicState
  readonly partition: PartitionState
  readonly defaults: RetentionDefaults
  readonly time: number
  /** Records from this offset on are kept. */
  readonly trimLimit: number
  /** The number of records from an offset on. */
  readonly countFrom: (offset: number) => number
}

/** The fraction of the partition's records that retention would delete at `time`. */
export function estimateExpiredFraction(topics: TopicRegistry, query: RetentionQuery): number {
  const { topic, partition, defaults, time, trimLimit, countFrom } = query
  const total = countFrom(partition.start)
  if (total === 0 || !cleanupPolicy(topic).delete) return 0
  const fractionBelow = (offset: number): number =>
    1 - countFrom(Math.max(partition.start, offset)) / total
  const ms = numberOf(topic, 'retention.ms', defaults.ms)
  const bytes = numberOf(topic, 'retention.bytes', defaults.bytes)
  const { past } = topic.restore ?? {}
  const restoredAt = past === undefined ? 0 : topics.timeCorrections.correct(past.time, past.lsn)
  const mayBeOld = ms >= 0 && restoredAt < time - ms
  const byAge = mayBeOld ? fractionBelow(firstAppendedSince(topics, partition, time - ms)) : 0
  const bySize = bytes >= 0 && bytes < partition.bytes ? 1 - bytes / partition.bytes : 0
  const deletable = fractionBelow(Math.min(trimLimit, lastStableOffset(partition)))
  return Math.min(Math.max(byAge, bySize), deletable)
}

function firstAppendedSince(
  topics: TopicRegistry,
  partition: PartitionState,
  time: number,
): number {
  let [low, high] = [partition.start, partition.next]
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2)
    const entry = topics.floor(partition, middle)
    if (entry === undefined) low = middle + 1
    else if (topics.appendTime(entry) < time) low = Math.max(middle + 1, endOf(entry))
    else high = Math.max(low, entry.base)
  }
  return low
}
