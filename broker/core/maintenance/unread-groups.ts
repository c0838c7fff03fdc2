// Decides which idle groups and queues the default `offsetsRetentionMs` spares: those of the SDK that have made
// progress, and could still continue without a loss. Their next start would otherwise skip their unread records.
// Compaction keeps the tombstones that they have not read. Kafka's clients keep Kafka's rules.

import { expiredRecords, lagRecords } from '../engine/group-lag.ts'
import type { Group } from '../state/groups/group.ts'
import { type ShareGroup, topicPartitionKey } from '../state/share/share-group.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { TopicRegistry } from '../state/topics/topic-registry.ts'
import type { PartitionState } from '../state/topics/topics.ts'

type Position = readonly [topicId: number, partition: number, offset: number]

export function isGroupSpared(topics: TopicRegistry, group: Group): boolean {
  const { offsets } = group
  if (!isAdvancedSdkGroup(group)) return false
  function* positions(): Iterable<Position> {
    for (const [topicId, ofTopic] of offsets)
      for (const [partition, { offset }] of ofTopic) yield [topicId, partition, offset]
  }
  return canContinue(topics, positions())
}

export function isQueueSpared(topics: TopicRegistry, group: ShareGroup): boolean {
  const { partitions } = group
  if (!isAdvancedSdkQueue(group)) return false
  return canContinue(
    topics,
    partitions.values().map(({ topicId, partition, start }) => [topicId, partition, start]),
  )
}

/** The first offset that one of these groups or queues has not finished, among those that have read the partition. */
export function lowestUnread(
  { groups, shares }: StateMachine,
  { topicId, partition, start }: PartitionState,
): number {
  let lowest = Infinity
  for (const group of groups.registry.byName.values()) {
    const { offset = start } = group.offsets.get(topicId)?.get(partition) ?? {}
    if (offset > start && isAdvancedSdkGroup(group)) lowest = Math.min(lowest, offset)
  }
  const key = topicPartitionKey(topicId, partition)
  for (const group of shares.registry.byName.values()) {
    const offset = group.partitions.get(key)?.start ?? start
    if (offset > start && isAdvancedSdkQueue(group)) lowest = Math.min(lowest, offset)
  }
  return lowest
}

function isAdvancedSdkGroup({
  classic,
  generation,
  hadKafkaMember,
  hasOnlyStarts,
  history,
}: Group): boolean {
  // A group has no history if its members joined below `safeDefaultsLevel`.
  const isSdk = history !== undefined || (generation > 0 && !hadKafkaMember && !classic)
  return isSdk && !hasOnlyStarts
}

function isAdvancedSdkQueue({ isKafka, keepsDead, partitions }: ShareGroup): boolean {
  return (!isKafka || keepsDead) && partitions.values().some(({ delivered }) => delivered > 0)
}

/**
 * True if a partition still has its next unread record, or if none has lost it. A partition without new records does
 * not count on its own, or one that stays empty would keep an abandoned group forever.
 */
function canContinue(topics: TopicRegistry, positions: Iterable<Position>): boolean {
  let [isCaughtUp, hasLost] = [false, false]
  for (const [topicId, partition, offset] of positions) {
    const state = topics.partition(topicId, partition)
    if (state === undefined) continue
    if (expiredRecords(topics, state, offset) > 0) hasLost = true
    else if (lagRecords(topics, state, offset) > 0) return true
    else isCaughtUp = true
  }
  return isCaughtUp && !hasLost
}
