// Topic and broker configs as Kafka clients see them: Kafka's config names with the values in effect here.
// docs/reference/kafka.md lists which can be changed.

import { configSources } from '../../wire/kafka/messages/configs.ts'
import type { Settings } from '../core/config/settings.ts'
import { describeTopicSettings } from '../core/config/topic-settings.ts'
import type { HandlerContext } from '../service/context.ts'
import type { BrokerNode, ReplicationDefaults } from './cluster-metadata.ts'
import { formatValue } from './config-values.ts'

/** Kafka's config type codes. */
export const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const

const noEffect = 'Has no effect in Logloom'

type ValueOf = (
  settings: Settings,
  replication: ReplicationDefaults,
  node: BrokerNode,
) => string | null

/** The described broker settings that are defaults for topics, by the name of the topic setting. */
export const brokerNames: ReadonlyMap<string, string> = new Map([
  ['cleanup.policy', 'log.cleanup.policy'],
  ['max.message.bytes', 'message.max.bytes'],
  ['retention.bytes', 'log.retention.bytes'],
  ['retention.ms', 'log.retention.ms'],
])

type NumberSetting = {
  [Name in keyof Settings]-?: Settings[Name] extends number ? Name : never
}[keyof Settings]

const int = (name: NumberSetting) => ['int', (s: Settings) => String(s[name]), name] as const

function listener(settings: Settings, host: string, port: number): string {
  const isTls = settings.tlsCertFile !== '' || settings.tlsTerminatedUpstream
  const sasl = settings.authentication === 'required' ? 'SASL_' : ''
  return `${sasl}${isTls ? 'SSL' : 'PLAINTEXT'}://${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** Broker settings under Kafka's names, all read-only: type, value, and the name of the Logloom setting. */
const brokerConfigs: Readonly<
  Record<string, readonly [keyof typeof configTypes, ValueOf, string]>
> = {
  'node.id': ['int', (_, __, { nodeId }) => String(nodeId), 'node'],
  'broker.id': ['int', (_, __, { nodeId }) => String(nodeId), 'node'],
  'broker.rack': ['string', (_, __, { rack }) => rack, 'rack'],
  'advertised.listeners': [
    'string',
    (s, _, { host, port }) => listener(s, host, port),
    'advertisedUrl or kafkaAdvertisedAddress',
  ],
  'replica.selector.class': [
    'string',
    s => (s.kafkaRackRedirects ? 'org.apache.kafka.common.replica.RackAwareReplicaSelector' : null),
    'kafkaRackRedirects',
  ],
  'group.consumer.heartbeat.interval.ms': int('groupConsumerHeartbeatIntervalMs'),
  'group.consumer.session.timeout.ms': int('groupConsumerSessionTimeoutMs'),
  'group.initial.rebalance.delay.ms': int('groupInitialRebalanceDelayMs'),
  'group.min.session.timeout.ms': int('groupMinSessionTimeoutMs'),
  'max.connections': int('connectionsMax'),
  'producer.id.expiration.ms': int('producerIdExpirationMs'),
  'transaction.max.timeout.ms': int('transactionMaxTimeoutMs'),
  'auto.create.topics.enable': [
    'boolean',
    s => String(s.autoCreateTopicsEnable),
    'autoCreateTopicsEnable',
  ],
  'log.retention.bytes': ['long', s => String(s.logRetentionBytes), 'logRetentionBytes'],
  'log.retention.ms': ['long', s => String(s.logRetentionMs), 'logRetentionMs'],
  'message.max.bytes': int('batchBytesMax'),
  'num.partitions': int('numPartitions'),
  'offsets.retention.minutes': [
    'int',
    s => String(Math.round(s.offsetsRetentionMs / 60_000)),
    'offsetsRetentionMs',
  ],
  'socket.request.max.bytes': int('socketRequestMaxBytes'),
  'default.replication.factor': ['int', (_, log) => String(log.replicationFactor), 'loglet'],
  'min.insync.replicas': ['int', (_, log) => String(log.minInSyncReplicas), 'loglet'],
  'log.cleanup.policy': ['list', () => 'delete', ''],
  'log.dirs': ['string', s => s.logDirs.join(',') || s.data, 'data'],
  // Removed in Kafka 4.0, but kafka-ui shows it as the version, and offers quotas only if it exists.
  'inter.broker.protocol.version': ['string', () => '4.0', ''],
}

export interface DescribedConfig {
  readonly name: string
  readonly value: string | null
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
  { applications, settings }: HandlerContext,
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
  node: BrokerNode,
): readonly DescribedConfig[] {
  return Object.entries(brokerConfigs).map(([name, [type, valueOf, setting]]) => ({
    name,
    value: valueOf(settings, replication, node),
    readOnly: true,
    isSensitive: false,
    source: configSources.static,
    type: configTypes[type],
    documentation: setting === '' ? `${noEffect}.` : `The Logloom broker setting ${setting}.`,
  }))
}
