// Consumer lag at an offset (protocol.md 10.4). Time lag is exact, because the index has each batch's append time. Lost
// and trimmed records are unreadable and do not count.

import type { TopicRegistry } from '../state/topics/topic-registry.ts'
import { lostOffsets, type PartitionState } from '../state/topics/topics.ts'

/** Constant time, unless the partition has lost ranges. */
export function lagRecords(
  topics: TopicRegistry,
  partition: PartitionState,
  offset: number,
): number {
  const from = Math.max(offset, partition.start)
  return Math.max(0, partition.next - from - lostBetween(topics, partition, from))
}

/** Log time of the oldest readable record at or after `offset`, ms; undefined if there is no lag. */
export function oldestUnread(
  topics: TopicRegistry,
  partition: PartitionState,
  offset: number,
): number | undefined {
  if (lagRecords(topics, partition, offset) === 0) return undefined
  for (const entry of topics.entriesFrom(partition, Math.max(offset, partition.start))) {
    if (entry.length > 0) return topics.appendTime(entry)
  }
  return undefined
}

/** Counts the lost offsets after `from`. The distance to the end bounds the number of lost ranges. */
function lostBetween(topics: TopicRegistry, partition: PartitionState, from: number): number {
  let left = Math.floor((partition.next - from) / lostOffsets)
  let lost = 0
  if (left === 0) return 0
  for (const { base, span, length } of topics.entriesFrom(partition, from)) {
    if (length > 0) continue
    lost += base + span - Math.max(base, from)
    // Lost ranges from a restored snapshot can be shorter, and do not count toward the bound.
    if (span >= lostOffsets - 1 && --left === 0) break
  }
  return lost
}
