// Consumer lag at an offset (protocol.md 10.4). Time lag is exact, because the index has each batch's append time. Lost
// and trimmed records are unreadable and do not count as lag. Trimmed ones count as expired.

import { claimKey } from '../state/groups/claim.ts'
import { committed, type Group } from '../state/groups/group.ts'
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

/** The records from `offset` on that retention or a trim has deleted. */
export function expiredRecords(
  topics: TopicRegistry,
  partition: PartitionState,
  offset: number,
): number {
  const { start } = partition
  return offset < 0 || offset >= start
    ? 0
    : start - offset - countSkipped(topics.jumpsOf(partition), offset, start)
}

/** A member that has committed within this time may have read records that it has not committed yet. */
const commitIntervalMsMax = 60_000

/** The group's uncommitted records that are deleted, unless a member that keeps committing may have read them. */
export function expiredUnread(
  topics: TopicRegistry,
  group: Group,
  state: PartitionState,
  now: number,
): number {
  const { topicId, partition } = state
  const commit = committed(group, topicId, partition)
  if (commit === undefined || commit.offset >= state.start) return 0
  const owner = group.members.get(group.claims.get(claimKey(topicId, partition))?.owner ?? '')
  const hasReader = owner?.session !== undefined || (group.classic?.members.size ?? 0) > 0
  const isActive = hasReader && now - commit.committedAt < commitIntervalMsMax
  return isActive ? 0 : expiredRecords(topics, state, commit.offset)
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
