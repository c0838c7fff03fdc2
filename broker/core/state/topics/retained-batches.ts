// A pure function that decides which batches retention deletes. It follows Kafka's `retention.ms` and
// `retention.bytes`, but per batch instead of per segment file. A batch is deleted once its append time is older than
// `retention.ms`, or if the partition would still have `retention.bytes` without it.

import type { Downtime } from '../time/commands.ts'
import { cleanupPolicy, numberOf } from './topic-policy.ts'
import type { TopicRegistry } from './topic-registry.ts'
import { lastStableOffset, type PartitionState, type TopicState } from './topics.ts'

/** Defaults for topics without their own settings; -1 keeps records forever. */
export interface RetentionDefaults {
  readonly ms: number
  readonly bytes: number
  readonly downtime?: Downtime
}

/** Batches deleted per partition by a `retain` command without `batchesMax`. */
export const retainedBatchesMax = 10_000

/**
 * The first offset retained at log time `time`, and the number of batches before it, up to `batchesMax`. Records from
 * `trimLimit` on are kept, and those from `unfinishedFrom` on are not deleted for their age.
 */
export function retained(
  topics: TopicRegistry,
  topic: TopicState,
  partition: PartitionState,
  defaults: RetentionDefaults,
  time: number,
  batchesMax: number,
  trimLimit = Number.POSITIVE_INFINITY,
  unfinishedFrom = Number.POSITIVE_INFINITY,
): { readonly from: number; readonly batches: number } {
  const keepAll = { from: partition.start, batches: 0 }
  if (!cleanupPolicy(topic).delete) return keepAll
  const ms = numberOf(topic, 'retention.ms', defaults.ms)
  const bytes = numberOf(topic, 'retention.bytes', defaults.bytes)
  if (ms < 0 && (bytes < 0 || partition.bytes <= bytes)) return keepAll
  const { downtime } = defaults
  const { past } = topic.restore ?? {}
  // The records of a past moment get the whole retention time again.
  const restoredAt = past === undefined ? 0 : topics.timeCorrections.correct(past.time, past.lsn)
  let from = partition.start
  let remainingBytes = partition.bytes
  let batches = 0
  // Keep the records of open transactions, since no reader has seen them yet.
  const end = lastStableOffset(partition)
  for (const entry of topics.entriesFrom(partition, from)) {
    const appendedAt = Math.max(topics.appendTime(entry), restoredAt)
    const mayExpire = ms >= 0 && entry.base + entry.span <= unfinishedFrom
    const isOld = mayExpire && appendedAt + pausedMs(downtime, appendedAt) + ms < time
    const isOverSize = bytes >= 0 && remainingBytes - entry.length >= bytes
    if ((!isOld && !isOverSize) || entry.base >= end || batches === batchesMax) break
    if (entry.base + entry.span > trimLimit) break
    batches++
    remainingBytes -= entry.length
    from = entry.base + entry.span
  }
  return { from, batches }
}

/** The time that does not count toward the age of a batch. */
export function pausedMs(downtime: Downtime | undefined, appendedAt: number): number {
  return downtime !== undefined && appendedAt <= downtime.after ? downtime.ms : 0
}

/** The partition's start offset after deleting each batch stored below log position `before`, and all earlier ones. */
export function startPast(
  topics: TopicRegistry,
  partition: PartitionState,
  before: number,
): number {
  let offset = partition.start
  for (const entry of topics.entriesFrom(partition, partition.start)) {
    if (entry.lsn < before) offset = entry.base + entry.span
    else if (entry.base >= partition.movedTo) break
  }
  return offset
}
