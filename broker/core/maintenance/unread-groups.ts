// Decides which idle groups and queues the default `offsetsRetentionMs` spares: those of the SDK that have made
// progress, and could still continue without a loss. Their next start would otherwise skip their unread records.
// Compaction keeps the tombstones that they have not read. Kafka's clients keep Kafka's rules.

import { isCopy } from '../../../wire/copies.ts'
import { expiredRecords, lagRecords } from '../engine/group-lag.ts'
import type { Group } from '../state/groups/group.ts'
import { beginningOf } from '../state/groups/start-offsets.ts'
import { covers, excludes } from '../state/groups/subscription-history.ts'
import { type ShareGroup, topicPartitionKey } from '../state/share/share-group.ts'
import type { StateMachine } from '../state/state-machine.ts'
import { isInactiveIn } from '../state/topics/copies.ts'
import { maxCompactionLagMs } from '../state/topics/topic-policy.ts'
import type { TopicRegistry } from '../state/topics/topic-registry.ts'
import type { PartitionState, TopicState } from '../state/topics/topics.ts'

type Position = readonly [topicId: number, partition: number, offset: number]

/** The offsets that let a group continue. Inactive ones (state/topics/copies.ts) keep it too, but are not reported. */
export type SparedBy = 'active' | 'inactive'

export function groupSparedBy(topics: TopicRegistry, group: Group): SparedBy | undefined {
  const { history, offsets } = group
  if (!isAdvancedSdkGroup(group)) return undefined
  function* positions(): Iterable<Position> {
    for (const [topicId, ofTopic] of offsets)
      for (const [partition, { offset }] of ofTopic) yield [topicId, partition, offset]
    if (history === undefined) return
    for (const topic of topics.byName.values()) {
      if (offsets.has(topic.id) || isCopy(topic)) continue
      if (covers(history, topic.name) && !excludes(history, topic.name))
        yield* beginningsOf(topics, topic)
    }
  }
  return sparedBy(topics, group, positions)
}

export function queueSparedBy(topics: TopicRegistry, group: ShareGroup): SparedBy | undefined {
  const { isKafka, partitions, subscribed } = group
  const added = subscribed
    .flatMap(name => topics.byName.get(name) ?? [])
    .filter(({ id }) => !group.topics.has(id))
  // The deletion of a topic also deletes the evidence of progress.
  if (!isAdvancedSdkQueue(group) && (isKafka || added.length === 0)) return undefined
  function* positions(): Iterable<Position> {
    for (const { topicId, partition, start } of partitions.values())
      yield [topicId, partition, start]
    for (const topic of added) yield* beginningsOf(topics, topic)
  }
  return sparedBy(topics, group, positions)
}

/** The two kinds of offsets are judged separately, so that a copy's expired records cannot end a live group. */
function sparedBy(
  topics: TopicRegistry,
  group: Group | ShareGroup,
  positions: () => Iterable<Position>,
): SparedBy | undefined {
  return (['active', 'inactive'] as const).find(kind => {
    const isOfKind = ([topicId]: Position): boolean =>
      isInactiveIn(topics, group, topicId) === (kind === 'inactive')
    return canContinue(topics, Iterator.from(positions()).filter(isOfKind))
  })
}

/** Where a group will start in a topic that was created while it was stopped. */
function beginningsOf(topics: TopicRegistry, topic: TopicState): readonly Position[] {
  const startOf = beginningOf(topics, topic)
  return topic.partitions.map(state => [topic.id, state.partition, startOf(state)])
}

/**
 * The group or queue whose tombstones must be kept longest, with the first offset that it has not finished. A group
 * that missed a tombstone would keep its key forever. A time that someone has set for the topic wins.
 */
export function tombstoneReader(
  { groups, shares, topics }: StateMachine,
  topic: TopicState,
  { partition, start }: PartitionState,
): { readonly group: string; readonly offset: number } | undefined {
  if ('delete.retention.ms' in topic.config || maxCompactionLagMs(topic) < Infinity)
    return undefined
  let lowest: { group: string; offset: number } | undefined
  const isLower = (offset: number): boolean =>
    offset > start && offset < (lowest?.offset ?? Infinity)
  for (const group of groups.registry.byName.values()) {
    const { offset = start } = group.offsets.get(topic.id)?.get(partition) ?? {}
    if (isLower(offset) && isAdvancedSdkGroup(group) && !isInactiveIn(topics, group, topic.id))
      lowest = { group: group.name, offset }
  }
  const key = topicPartitionKey(topic.id, partition)
  for (const group of shares.registry.byName.values()) {
    const offset = group.partitions.get(key)?.start ?? start
    if (isLower(offset) && isAdvancedSdkQueue(group) && !isInactiveIn(topics, group, topic.id))
      lowest = { group: group.name, offset }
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
