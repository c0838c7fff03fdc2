// What a topic is to its users, for listings that cover topics, tables, job queues and streams alike.

import { failedTopicName, jobsConfigKey, pausedConfigKey } from './jobs.ts'
import type { TopicKind } from './responses/history.ts'
import { isStreamTopic, streamNameOf } from './streams.ts'
import { tableConfigKey } from './tables.ts'
import { verifiableConfigKey } from './verifiable.ts'

export interface NamedConfig {
  readonly name: string
  readonly config: Readonly<Record<string, string>>
}

export function topicKind({ name, config }: NamedConfig): TopicKind {
  if (isStreamTopic(name)) return 'stream'
  if (tableConfigKey in config) return 'table'
  return config[jobsConfigKey] === 'true' ? 'queue' : 'topic'
}

/** Such as `table users`. */
export function describeKind({
  name,
  kind,
}: {
  readonly name: string
  readonly kind: TopicKind
}): string {
  return `${kind} ${kind === 'stream' ? streamNameOf(name) : name}`
}

/** The names of the topics that are restored with this one, if they exist. */
export function companionTopics(topic: NamedConfig): readonly string[] {
  return topicKind(topic) === 'queue' ? [failedTopicName(topic.name)] : []
}

/** The setting with which a topic delivers nothing to its workers. */
export const pausedConfig = { [pausedConfigKey]: 'true' } as const

/** Such as `queue mail`, if the topic's rows or proofs refer to its offsets, so that its records cannot get others. */
export function describeIfBoundToOffsets(topic: NamedConfig): string | undefined {
  if (topic.config[verifiableConfigKey] === 'true') return `verifiable topic ${topic.name}`
  const kind = topicKind(topic)
  return kind === 'queue' || kind === 'stream'
    ? describeKind({ name: topic.name, kind })
    : undefined
}
