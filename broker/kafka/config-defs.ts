// Topic and broker configs as Kafka clients see them: Kafka's config names with the values in effect here.
// docs/reference/kafka.md lists which can be changed.

import { configSources } from '../../wire/kafka/messages/configs.ts'
import type { Settings } from '../core/config/settings.ts'
import { describeTopicSettings } from '../core/config/topic-settings.ts'
import type { ServiceContext } from '../service/context.ts'
import type { ReplicationDefaults } from './cluster-metadata.ts'
import { formatValue } from './config-values.ts'

/** Kafka's config type codes. */
export const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const

const noEffect = 'Has no effect in Logloom'

type ValueOf = (settings: Settings, replication: ReplicationDefaults) => string

/** Broker settings under Kafka's names, all read-only: type, value, and the name of the Logloom setting. */
const brokerConfigs: Readonly<
  Record<string, readonly [keyof typeof configTypes, ValueOf, string]>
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
  'default.replication.factor': ['int', (_, log) => String(log.replicationFactor), 'loglet'],
  'min.insync.replicas': ['int', (_, log) => String(log.minInSyncReplicas), 'loglet'],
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
  { minInSyncReplicas }: ReplicationDefaults,
): readonly DescribedConfig[] {
  return describeTopicSettings(applications.topicSettings, settings, config).map(setting => {
    const { name, value, source, definition } = setting
    const { type, doc, instead } = definition
    const fallback =
      name === 'min.insync.replicas' ? String(minInSyncReplicas) : setting.defaultValue
    return {
      name,
      value: source === 'topic' ? formatValue(type, value) : fallback,
      // This also keeps MirrorMaker from copying it to a Kafka cluster.
      readOnly: name.startsWith('logloom.'),
      isSensitive: false,
      source: configSources[source],
      type: configTypes[type],
      documentation: doc ?? `${noEffect}${instead === undefined ? '' : `: ${instead}`}.`,
      ...(source === 'topic' && { fallback }),
    }
  })
}

export function describeBrokerConfigs(
  settings: Settings,
  replication: ReplicationDefaults,
): readonly DescribedConfig[] {
  return Object.entries(brokerConfigs).map(([name, [type, valueOf, setting]]) => ({
    name,
    value: valueOf(settings, replication),
    readOnly: true,
    isSensitive: false,
    source: configSources.static,
    type: configTypes[type],
    documentation: setting === '' ? `${noEffect}.` : `The Logloom broker setting ${setting}.`,
  }))
}
