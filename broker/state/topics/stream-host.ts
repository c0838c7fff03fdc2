// Creates, changes and deletes the topics of streams for their application (application.ts). Runs inside apply.

import { Knob } from '../../../loglets/knob.ts'
import type { StreamTopics } from '../application.ts'
import { rejected } from '../decisions.ts'
import type { StateHash } from '../state-hash.ts'
import { streamKeys } from './stream-topics.ts'
import type { TopicRegistry } from './topic-registry.ts'
import { partitionsMax } from './topics.ts'
import type { TouchedPartitions } from './touched-partitions.ts'

/** Streams leave some partitions and ids unused, so that topics can still be created. */
export const streamsMax = new Knob('streams.count', partitionsMax - 10_000)
export const streamIdsMax = new Knob('streams.ids', 2 ** 31 - 2 ** 24)

export interface StreamHostDependencies {
  readonly topics: TopicRegistry
  readonly hash: StateHash
  readonly touched: TouchedPartitions
  /** Whether a snapshot is running at this log time. */
  readonly isHeld: (time: number) => boolean
}

export function streamTopicsIn(deps: StreamHostDependencies): StreamTopics {
  const { topics, hash, touched, isHeld } = deps
  const configure: StreamTopics['configure'] = (topic, config) => {
    topics.configure(topic, { ...topic.config, ...config })
    hash.number(topic.id)
    hash.fields(config)
    for (const partition of topic.partitions) touched.add(partition)
  }
  return {
    get: name => topics.streams.byName.get(name) ?? topics.hidden.get(name),
    isHeld,
    configure,
    create(name, config, { time, effectLsn }) {
      const { partitionCount, nextTopicId } = topics
      if (streamsMax.isReachedBy(partitionCount))
        return rejected(
          'LIMIT_EXCEEDED',
          `the cluster has ${partitionCount} streams and partitions, the limit is ${streamsMax.value} (streamsMax): ` +
            'delete streams, or give them a shorter TTL',
          { limit: streamsMax.value, actual: partitionCount + 1 },
        )
      if (streamIdsMax.isExceededBy(nextTopicId))
        return rejected(
          'LIMIT_EXCEEDED',
          `this log has used ${streamIdsMax.value} topic ids (streamIdsMax): restore a snapshot into a new cluster`,
          { limit: streamIdsMax.value, actual: nextTopicId },
        )
      const topic = topics.create(name, 1, { ...config, 'retention.ms': '-1' }, time, effectLsn)
      topics.skipToFirstOffset(topic.partitions)
      hash.string(name)
      hash.number(topic.id)
      return topic
    },
    delete(topic, { time }) {
      if (isHeld(time)) {
        configure(topic, { [streamKeys.state]: 'deleted' })
        return false
      }
      topics.delete(topic)
      hash.number(topic.id)
      for (const partition of topic.partitions) touched.add(partition)
      return true
    },
  }
}
