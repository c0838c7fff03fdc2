// Creates and deletes the internal and the managed topics of applications (application.ts). Runs inside apply.

import { assert } from '../../../../wire/assert.ts'
import { sourceTopicName } from '../../../../wire/topic-name.ts'
import type { InternalTopics, ManagedTopics } from '../application.ts'
import { limitReached } from '../decisions.ts'
import type { StateHash } from '../state-hash.ts'
import { firstOffsetConfig } from './managed-topics.ts'
import type { TopicRegistry } from './topic-registry.ts'
import { hasRole } from './topic-roles.ts'
import { partitionsMax, type TopicState } from './topics.ts'
import type { TouchedPartitions } from './touched-partitions.ts'

export function internalTopicsIn(topics: TopicRegistry, hash: StateHash): InternalTopics {
  return {
    get: (source, suffix) => topics.internal.get(`${source.name}/${suffix}`),
    create(source, suffix, { partitions, config }, { time, effectLsn }) {
      assert(hasRole(suffix), 'an internal topic has a role in topic-roles.ts')
      const count = topics.partitionCount + partitions
      if (count > partitionsMax)
        return limitReached('partitions', partitionsMax, 'partitionsMax', count - 1)
      const name = `${source.name}/${suffix}`
      const kept = { ...config, 'retention.ms': '-1' }
      const topic = topics.create(name, partitions, kept, time, effectLsn)
      hash.string(name)
      hash.number(topic.id)
      return topic
    },
    delete(topic) {
      topics.delete(topic)
      hash.number(topic.id)
    },
  }
}

export function managedTopicsIn(
  topics: TopicRegistry,
  hash: StateHash,
  touched: TouchedPartitions,
): ManagedTopics {
  const changed = (topic: TopicState): void => {
    hash.number(topic.id)
    for (const partition of topic.partitions) touched.add(partition)
  }
  return {
    get: name => topics.managed.byName.get(name) ?? topics.hidden.get(name),
    create(name, config, { time, effectLsn }) {
      const own = { 'retention.ms': '-1', ...firstOffsetConfig(topics.firstOffset) }
      const topic = topics.create(name, 1, { ...config, ...own }, time, effectLsn)
      topics.skipToFirstOffset(topic.partitions)
      hash.string(name)
      hash.number(topic.id)
      return topic
    },
    configure(topic, config) {
      topics.configure(topic, { ...topic.config, ...config })
      changed(topic)
      hash.fields(config)
    },
    delete(topic) {
      topics.delete(topic)
      changed(topic)
    },
  }
}

/** Deletes the internal topics of a deleted source, and returns them. */
export function deleteInternalTopics(
  topics: TopicRegistry,
  source: TopicState,
): readonly TopicState[] {
  const deleted = [...topics.internal.values()].filter(
    ({ name }) => sourceTopicName(name) === source.name,
  )
  for (const topic of deleted) topics.delete(topic)
  return deleted
}
