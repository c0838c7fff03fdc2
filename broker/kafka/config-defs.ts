// Topic and broker configs as Kafka clients see them: Kafka's config names with the values in effect here.
// docs/reference/kafka.md lists which can be changed.

import { configSources } from '../../wire/kafka/messages/configs.ts'
import type { Settings } from '../config/settings.ts'
import { describeTopicSettings } from '../config/topic-settings.ts'
import type { ServiceContext } from '../service/context.ts'

/** Kafka's config type codes. */
export const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const

const noEffect = 'Has no effect in Logloom'

/** Broker settings under Kafka's names, all read-only: type, value, and the name of the Logloom setting. */
const brokerConfigs: Readonly<
  Record<string, readonly [keyof typeof configTypes, (settings: Settings) => string, string]>
> = {
  'auto.create.topics.enable': [
    'boolean',
    s => String(s.autoCreateTopicsEnable),
    'autoCreateTopicsEnable',
  ],
  'log.retention.bytes': ['long', s => String(s.logRetentionBytes), 'logRetentionBytes'],
  'log.retention.ms': ['long', s => String(s.logRetentionMs), 'logRetentionMs'],
  'message.max.bytes': ['int', s => String(s.batchBytesMax), 'batchBytesMax'],
  'num.partitions': ['int', s => String(s.numPartitions), 'numPartitions'],
  'offsets.retention.minutes': [
    'int',
    s => String(Math.round(s.offsetsRetentionMs / 60_000)),
    'offsetsRetentionMs',
  ],
  'socket.request.max.bytes': [
    'int',
    s => String(s.socketRequestMaxBytes),
    'socketRequestMaxBytes',
  ],
  'default.replication.factor': ['int', () => '1', ''],
  'min.insync.replicas': ['int', () => '1', ''],
  'log.cleanup.policy': ['list', () => 'delete', ''],
  'log.dirs': ['string', s => s.logDirs.join(',') || s.data, 'data'],
  // Removed in Kafka 4.0, but kafka-ui shows it as the version, and offers quotas only if it exists.
  'inter.broker.protocol.version': ['string', () => '4.0', ''],
}

export interface DescribedConfig {
  readonly name: string
  readonly value: string
  readonly readOnly: boolean
  readonly source: number
  readonly isSensitive: false
  readonly type: number
  readonly documentation: string
  /** The default value, if the topic overrides it. */
  readonly fallback?: string
}

/** All configs of a topic with these overrides. */
export function describeTopicConfigs(
  { applications, settings }: ServiceContext,
  config: Readonly<Record<string, string>>,
): readonly DescribedConfig[] {
  return describeTopicSettings(applications.topicSettings, settings, config).map(
    ({ name, value, defaultValue, source, definition: { type, doc, instead } }) => ({
      name,
      // In Kafka's order.
      value: name === 'cleanup.policy' ? value.split(',').sort().join(',') : value,
      // This also keeps MirrorMaker from copying it to a Kafka cluster.
      readOnly: name.startsWith('logloom.'),
      isSensitive: false,
      source: configSources[source],
      type: configTypes[type],
      documentation: doc ?? `${noEffect}${instead === undefined ? '' : `: ${instead}`}.`,
      ...(source === 'topic' && { fallback: defaultValue }),
    }),
  )
}

export function describeBrokerConfigs(settings: Settings): readonly DescribedConfig[] {
  return Object.entries(brokerConfigs).map(([name, [type, valueOf, setting]]) => ({
    name,
    value: valueOf(settings),
    readOnly: true,
    isSensitive: false,
    source: configSources.static,
    type: configTypes[type],
    documentation: setting === '' ? `${noEffect}.` : `The Logloom broker setting ${setting}.`,
  }))
}
