// Decides which topics a group or a queue reads, and where. Lag, health findings and alerts concern only those.

import { isReplayTopicName, sourceTopicName } from '../../../../wire/topic-name.ts'
import type { ShareGroup } from '../share/share-group.ts'
import { isInactiveIn } from '../topics/copies.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import { claimKey } from './claim.ts'
import { committed, type Group } from './group.ts'
import { hasKnownSubscribers, hasSubscriber } from './subscribers.ts'

type Topics = Pick<TopicRegistry, 'byId' | 'byName'>

/** Where a consumer group's unfinished records begin in a partition. */
export interface GroupPosition {
  readonly offset: number
  /** The log time at which it got there, ms. */
  readonly since: number
}

/** For a topic in which the group has offsets or partitions. */
export function readsTopic(topics: Topics, group: Group | ShareGroup, topicId: number): boolean {
  return !isInactiveIn(topics, group, topicId) && !hasLeftTopic(topics, group, topicId)
}

/**
 * Whether the group runs without the topic, or did so until it stopped. The log does not list the workers of a queue,
 * so only `leftAt` tells for those. A replay topic follows its source.
 */
export function hasLeftTopic(topics: Topics, group: Group | ShareGroup, topicId: number): boolean {
  const topic = topics.byId.get(topicId)
  const isReplay = topic !== undefined && isReplayTopicName(topic.name)
  const source = isReplay ? topics.byName.get(sourceTopicName(topic.name)) : topic
  if (source === undefined) return false
  const isMarked = group.leftAt?.has(source.id) === true
  if (!('holdings' in group)) return isMarked || (isReplay && !group.topics.has(source.id))
  return hasKnownSubscribers(group) ? !hasSubscriber(group, source) : isMarked
}

/**
 * The committed offset, or else where a running consumer has started. The next consumer may start elsewhere, so that
 * does not count for a stopped group.
 */
export function positionOf(
  group: Group,
  topicId: number,
  partition: number,
): GroupPosition | undefined {
  const commit = committed(group, topicId, partition)
  if (commit !== undefined) return { offset: commit.offset, since: commit.committedAt }
  const start = group.starts?.get(claimKey(topicId, partition))
  return start && hasKnownSubscribers(group) ? { offset: start.offset, since: start.at } : undefined
}

/** By topic id, the partitions that may have a {@link positionOf}. A topic with claims is listed even without any. */
export function positionedPartitions(group: Group): ReadonlyMap<number, readonly number[]> {
  const found = new Map<number, number[]>()
  for (const { topicId } of group.claims.values()) found.getOrInsertComputed(topicId, () => [])
  for (const [topicId, offsets] of group.offsets) found.set(topicId, [...offsets.keys()])
  if (!hasKnownSubscribers(group)) return found
  for (const { topicId, partition } of group.starts?.values() ?? [])
    if (committed(group, topicId, partition) === undefined)
      found.getOrInsertComputed(topicId, () => []).push(partition)
  return found
}
