// Consumer lag at an offset (protocol.md 10.4). Time lag is exact, because the index has each batch's append time. Lost
// and trimmed records are unreadable and do not count.

import { countSkipped } from '../state/topics/offset-jumps.ts'
import type { TopicRegistry } from '../state/topics/topic-registry.ts'
import type { PartitionState } from '../state/topics/topics.ts'

/** Its cost does not depend on the lag. */
export function lagRecords(
  topics: TopicRegistry,
  partition: PartitionState,
  offset: number,
): number {
  const from = Math.max(offset, partition.start)
  return Math.max(
    0,
    partition.next - from - countSkipped(topics.jumpsOf(partition), from, partition.next),
  )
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
