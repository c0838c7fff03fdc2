// Options for new topics and tables (protocol.md 2 and 14).

import type { KnownOptions } from '../base/check-options.ts'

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
