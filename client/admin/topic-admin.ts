// Creates topics, whose settings also apply to tables (protocol.md 2 and 14).

import type { CreatedTopic } from '../../wire/responses/topics.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { isTypedTopic, type TopicOrName, unwrapTopic, type WithTypedTopic } from '../base/topic.ts'
import { type AdminOptions, commonOptions } from './admin-options.ts'
import type { AdminSender } from './admin-sender.ts'

export interface NewTopic extends TopicSettings {
  readonly topic: string
}

export const newTopicFields: KnownOptions<NewTopic> = {
  call: 'createTopic',
  names: { topic: true, partitions: true, config: true },
  aliases: { name: 'topic', numpartitions: 'partitions', configentries: 'config' },
}

export interface TopicSettings {
  /** Default: the broker's `num.partitions`. */
  readonly partitions?: number | undefined
  /** Topic configuration with Kafka's dotted keys, such as `retention.ms`. */
  readonly config?: Readonly<Record<string, string>> | undefined
}

export async function createTopic(
  sender: AdminSender,
  topic: TopicOrName | WithTypedTopic<NewTopic, 'topic'>,
  options: AdminOptions & TopicSettings & { readonly ifNotExists?: boolean | undefined },
): Promise<CreatedTopic> {
  const spec: WithTypedTopic<NewTopic, 'topic'> =
    typeof topic === 'string' || isTypedTopic(topic) ? { topic } : topic
  checkOptions(newTopicFields, spec)
  const { partitions = options.partitions, config = options.config } = spec
  const ifNotExists = options.ifNotExists ?? false
  const fields = {
    topic: unwrapTopic(spec.topic),
    ifNotExists,
    ...withoutUndefined({ partitions, config }),
  }
  return sender.mutate('createTopic', fields, commonOptions('createTopic', options))
}
