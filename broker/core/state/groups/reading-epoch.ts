// Limits which partitions a group may read, and how far, after partitions were added to a topic. A key's records may
// then continue in another partition, and must not be consumed before its earlier records (protocol.md 2.1).
//
//   epoch            0              1
//   partition 0   |------c-------|----------►      c: committed. Partition 1 has finished epoch 0
//   partition 1   |--------------c----------►      and waits for partition 0.
//   partition 2                  |----------►      Partition 2 is not assigned yet.
//
// Only committed offsets count, because uncommitted records may be redelivered to another member.

import type { TopicState } from '../topics/topics.ts'
import { committed, type Group } from './group.ts'

/** The first partition epoch that the group has not committed to its end. Trimmed records need no commit. */
export function readingEpoch(group: Group, { id, epochs, partitions }: TopicState): number {
  if (epochs.length === 1 || hasEagerMember(group)) return epochs.length - 1
  for (let epoch = 0; epoch < epochs.length - 1; epoch++) {
    const ends = epochs[epoch + 1]?.ends ?? []
    const isRead = ends.every((end, partition) => {
      const start = partitions[partition]?.start ?? 0
      return start >= end || (committed(group, id, partition)?.offset ?? 0) >= end
    })
    if (!isRead) return epoch
  }
  return epochs.length - 1
}

function hasEagerMember({ members }: Group): boolean {
  for (const { readsAtOnce } of members.values()) if (readsAtOnce === true) return true
  return false
}

/** How many of the topic's partitions may be assigned to members. */
export function readablePartitions(group: Group, topic: TopicState): number {
  return topic.epochs[readingEpoch(group, topic)]?.partitions ?? 0
}

/** Offset up to which a partition may be read; undefined means no limit. */
export function readableUntil(
  { epochs }: TopicState,
  epoch: number,
  partition: number,
): number | undefined {
  return epochs[epoch + 1]?.ends[partition]
}

/** Whether a commit may end an epoch; only then must the other partitions be checked. */
export function reachesEnd(
  { epochs }: TopicState,
  partition: number,
  before: number,
  after: number,
): boolean {
  return epochs.some(({ ends }) => {
    const end = ends[partition]
    return end !== undefined && before < end && after >= end
  })
}
