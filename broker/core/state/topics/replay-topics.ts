// Replay topics: internal topics through which one group receives its replayed dead letters (ADR 22).
//
// A replay topic is named `SOURCE/replay.N`, and has a partition for each of its source's. It belongs to the group that
// has offsets for it, or to the share group that subscribes to it, and is deleted with that group or with its source.

import { isReplayTopicName, sourceTopicName } from '../../../../wire/topic-name.ts'
import type { TopicRegistry } from './topic-registry.ts'
import type { TopicState } from './topics.ts'

const none: ReadonlyMap<string, TopicState> = new Map()

/** The replay topics among a group's topics, by the name of their source. */
export function findReplayTopics(
  topics: TopicRegistry,
  topicIds: Iterable<number>,
): ReadonlyMap<string, TopicState> {
  if (topics.internal.size === 0) return none
  const found = new Map<string, TopicState>()
  for (const id of topicIds) {
    const topic = topics.byId.get(id)
    if (topic !== undefined && isReplayTopicName(topic.name))
      found.set(sourceTopicName(topic.name), topic)
  }
  return found
}

/** Call it with the topics of a group that is being deleted. */
export function deleteReplayTopics(topics: TopicRegistry, topicIds: Iterable<number>): void {
  for (const topic of findReplayTopics(topics, topicIds).values()) topics.delete(topic)
}
