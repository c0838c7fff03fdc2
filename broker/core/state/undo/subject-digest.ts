// A digest of what a restore would bring back. A replay that had to skip an unreadable entry compares it with the
// digest of the real state, and so knows whether that entry concerned the same topics or group.

import { sourceTopicName } from '../../../../wire/topic-name.ts'
import { topicPartitionKey } from '../share/share-group.ts'
import { StateHash } from '../state-hash.ts'
import type { StateParts } from '../state-parts.ts'
import type { TopicState } from '../topics/topics.ts'

export type DigestSource = Pick<StateParts, 'topics' | 'groups' | 'shares'>

/** Covers the topics' settings and batches, the same of their internal topics, and the offsets of their groups. */
export function digestTopics(state: DigestSource, ids: readonly number[]): string {
  const { topics, groups, shares } = state
  const hash = new StateHash()
  for (const source of ids.flatMap(id => topics.byId.get(id) ?? [])) {
    const internal = [...topics.internal.values()]
      .filter(({ name }) => sourceTopicName(name) === source.name)
      .sort((a, b) => a.id - b.id)
    for (const topic of [source, ...internal]) {
      addTopic(hash, topic)
      const readers = [...groups.registry.onTopic(topic), ...shares.registry.onTopic(topic.id)]
      for (const name of readers.map(each => each.name).sort()) addOffsets(hash, state, name, topic)
    }
  }
  return hash.digest()
}

/** Covers the group's offsets and its replay topics. */
export function digestGroup(state: DigestSource, name: string): string {
  const { topics, groups, shares } = state
  const hash = new StateHash()
  const ids =
    groups.registry.byName.get(name)?.offsets.keys() ?? shares.registry.byName.get(name)?.topics
  for (const id of [...(ids ?? [])].sort((a, b) => a - b)) {
    const topic = topics.byId.get(id)
    if (topic === undefined) continue
    if (topics.internal.has(topic.name)) addTopic(hash, topic)
    addOffsets(hash, state, name, topic)
  }
  return hash.digest()
}

function addTopic(hash: StateHash, { id, config, partitions }: TopicState): void {
  hash.number(id)
  for (const key of Object.keys(config).sort()) hash.string(`${key}=${config[key]}`)
  for (const { start, next, bytes } of partitions)
    for (const number of [start, next, bytes]) hash.number(number)
}

function addOffsets(
  hash: StateHash,
  { groups, shares }: DigestSource,
  name: string,
  { id, partitions }: TopicState,
): void {
  const offsets = groups.registry.byName.get(name)?.offsets.get(id)
  const share = shares.registry.byName.get(name)
  hash.string(name)
  hash.number(id)
  for (const { partition } of partitions) {
    const state = share?.partitions.get(topicPartitionKey(id, partition))
    hash.number(offsets?.get(partition)?.offset ?? state?.start ?? -1)
    hash.number(state?.records.size ?? 0)
  }
}
