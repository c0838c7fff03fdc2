// Iterates over topics and groups for a scrape, which pauses between items while the state changes.
//
// A `Map` iterator returns a key again if it is deleted and added meanwhile. So these functions copy the keys first,
// and skip what no longer exists when it is reached. An item is valid until the caller's next pause.

import type { BrokerCore } from '../core/api.ts'
import { type CommittedOffset, committed, type Group } from '../core/state/groups/group.ts'
import type { ShareGroup } from '../core/state/share/share-group.ts'
import type { TopicState } from '../core/state/topics/topics.ts'
import type { MetricSources } from './families.ts'

type Topics = Pick<BrokerCore, 'isInactiveIn' | 'topicById'>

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

/** The topics in which the group has a claim or an active offset. */
export function* groupTopics(broker: Topics, group: Group): Generator<TopicState> {
  const ids = new Set<number>()
  for (const { topicId } of group.claims.values()) ids.add(topicId)
  for (const topicId of group.offsets.keys()) ids.add(topicId)
  for (const id of ids) {
    const topic = broker.topicById(id)
    if (topic !== undefined && !broker.isInactiveIn(group, id)) yield topic
  }
}

/** Ends early if the topic is deleted. */
export function* committedOffsets(
  broker: Pick<BrokerCore, 'deliveredTopic'>,
  group: Group,
  topicId: number,
): Generator<readonly [partition: number, commit: CommittedOffset]> {
  for (const partition of Array.from(group.offsets.get(topicId)?.keys() ?? [])) {
    if (broker.deliveredTopic(topicId) === undefined) return
    const commit = committed(group, topicId, partition)
    if (commit !== undefined) yield [partition, commit]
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
