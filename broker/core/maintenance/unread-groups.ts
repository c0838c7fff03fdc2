// Decides which idle groups and queues the default `offsetsRetentionMs` spares: those of the SDK that have made
// progress, and could still continue without a loss. Their next start would otherwise skip their unread records.
// Kafka's clients keep Kafka's rule.

import { expiredRecords, lagRecords } from '../engine/group-lag.ts'
import type { Group } from '../state/groups/group.ts'
import type { ShareGroup } from '../state/share/share-group.ts'
import type { TopicRegistry } from '../state/topics/topic-registry.ts'

type Position = readonly [topicId: number, partition: number, offset: number]

export function isGroupSpared(topics: TopicRegistry, group: Group): boolean {
  const { classic, generation, hadKafkaMember, hasOnlyStarts, history, offsets } = group
  // A group has no history if its members joined below `safeDefaultsLevel`.
  const isSdk = history !== undefined || (generation > 0 && !hadKafkaMember && !classic)
  if (!isSdk || hasOnlyStarts) return false
  function* positions(): Iterable<Position> {
    for (const [topicId, ofTopic] of offsets)
      for (const [partition, { offset }] of ofTopic) yield [topicId, partition, offset]
  }
  return canContinue(topics, positions())
}

export function isQueueSpared(topics: TopicRegistry, group: ShareGroup): boolean {
  const { isKafka, keepsDead, partitions } = group
  if (isKafka && !keepsDead) return false
  if (!partitions.values().some(({ delivered }) => delivered > 0)) return false
  return canContinue(
    topics,
    partitions.values().map(({ topicId, partition, start }) => [topicId, partition, start]),
  )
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
