// Iterates over topics and groups for a scrape, which pauses between items while the state changes.
//
// A `Map` iterator returns a key again if it is deleted and added meanwhile. So these functions copy the keys first,
// and skip what no longer exists when it is reached. An item is valid until the caller's next pause.

import type { BrokerCore } from '../core/api.ts'
import type { Group } from '../core/state/groups/group.ts'
import {
  type GroupPosition,
  positionedPartitions,
  positionOf,
} from '../core/state/groups/read-topics.ts'
import type { ShareGroup } from '../core/state/share/share-group.ts'
import type { TopicState } from '../core/state/topics/topics.ts'
import type { MetricSources } from './families.ts'

type Topics = Pick<BrokerCore, 'readsTopic' | 'topicById'>

export function exportedTopics(sources: MetricSources): Iterable<TopicState> {
  const { broker } = sources
  return exported(sources, broker.topics(), name => broker.topicByName(name))
}

export function exportedGroups(sources: MetricSources): Iterable<Group> {
  const { broker } = sources
  return exported(sources, broker.groups(), name => broker.group(name))
}

export function exportedShareGroups(sources: MetricSources): Iterable<ShareGroup> {
  const { broker } = sources
  return exported(sources, broker.shareGroups(), name => broker.shareGroup(name))
}

/** The topics that the group reads, each with the partitions to pass to {@link positions}. */
export function* groupTopics(
  broker: Topics,
  group: Group,
): Generator<readonly [topic: TopicState, partitions: readonly number[]]> {
  for (const [id, partitions] of positionedPartitions(group)) {
    const topic = broker.topicById(id)
    if (topic !== undefined && broker.readsTopic(group, id)) yield [topic, partitions]
  }
}

/** Ends early if the topic is deleted. */
export function* positions(
  broker: Pick<BrokerCore, 'deliveredTopic'>,
  group: Group,
  topicId: number,
  partitions: readonly number[] = [...(group.offsets.get(topicId)?.keys() ?? [])],
): Generator<readonly [partition: number, position: GroupPosition]> {
  for (const partition of partitions) {
    if (broker.deliveredTopic(topicId) === undefined) return
    const position = positionOf(group, topicId, partition)
    if (position !== undefined) yield [partition, position]
  }
}

/** False if either has been deleted. A sum over the partitions may then be partial, and must not be reported. */
export function bothExist(
  broker: Pick<BrokerCore, 'group' | 'topicById'>,
  group: Group,
  topicId: number,
): boolean {
  return broker.group(group.name) === group && broker.topicById(topicId) !== undefined
}

/** Only one broker exports replicated state, and only its first `metricsTopicsMax` items. */
function* exported<T extends { readonly name: string }>(
  { broker, gateway }: MetricSources,
  items: Iterable<T>,
  find: (name: string) => T | undefined,
): Generator<T> {
  if (!broker.isLeader) return
  const names: string[] = []
  for (const { name } of items) {
    if (names.length >= gateway.topicsMax) break
    names.push(name)
  }
  for (const name of names) {
    const item = find(name)
    if (item !== undefined) yield item
  }
}
