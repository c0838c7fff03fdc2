// Topic and broker configs as Kafka clients see them: Kafka's config names with the values in effect here.
// docs/kafka.md lists which can be changed.

import { configSources } from '../../wire/kafka/messages/configs.ts'
import { tableConfigKey } from '../../wire/tables.ts'
import type { Settings } from '../config/settings.ts'

/** Kafka's config type codes. */
export const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const

interface ConfigDef {
  readonly type: keyof typeof configTypes
  readonly default: string | ((settings: Settings) => string)
  readonly doc: string
}

const noEffect = 'Has no effect in Logloom.'
const forever = '9223372036854775807'

const define = (type: ConfigDef['type'], value: string, doc = noEffect): ConfigDef => ({
  type,
  default: value,
  doc,
})

const topicConfigs: Readonly<Record<string, ConfigDef>> = {
  'cleanup.policy': define(
    'list',
    'delete',
    'The retention policy for old records: delete, compact, or both.',
  ),
  'compression.gzip.level': define('int', '-1'),
  'compression.lz4.level': define('int', '9'),
  'compression.type': define(
    'string',
    'producer',
    `${noEffect} Batches keep the producer's compression.`,
  ),
  'compression.zstd.level': define('int', '3'),
  'delete.retention.ms': define('long', '86400000', 'How long compaction retains tombstones.'),
  'errors.deadletterqueue.group.enable': define('boolean', 'false'),
  'file.delete.delay.ms': define('long', '60000'),
  'flush.messages': define(
    'long',
    forever,
    `${noEffect} The log syncs before it acknowledges a write.`,
  ),
  'flush.ms': define('long', forever, `${noEffect} The log syncs before it acknowledges a write.`),
  'follower.replication.throttled.replicas': define('list', ''),
  'index.interval.bytes': define('int', '4096'),
  'leader.replication.throttled.replicas': define('list', ''),
  'local.retention.bytes': define('long', '-2'),
  'local.retention.ms': define('long', '-2'),
  'max.compaction.lag.ms': define('long', forever),
  'max.decompressed.message.bytes': define('int', '2147483639'),
  'max.message.bytes': {
    type: 'int',
    default: ({ batchBytesMax }) => String(batchBytesMax),
    doc: 'Maximum batch size, including an 8-byte Logloom header.',
  },
  'message.timestamp.after.max.ms': define('long', '3600000', `${noEffect} The limit is one hour.`),
  'message.timestamp.before.max.ms': define('long', forever),
  'message.timestamp.type': define(
    'string',
    'CreateTime',
    'Whether records from Kafka producers keep their own timestamp or get the log append time.',
  ),
  'min.cleanable.dirty.ratio': define(
    'double',
    '0.5',
    'Minimum uncompacted fraction of a partition before it is compacted.',
  ),
  'min.compaction.lag.ms': define('long', '0', 'Records younger than this are not compacted.'),
  'min.insync.replicas': define('int', '1', `${noEffect} Replication is configured per log.`),
  preallocate: define('boolean', 'false'),
  'remote.copy.lag.bytes': define('long', '-1'),
  'remote.copy.lag.ms': define('long', '0'),
  'remote.log.copy.disable': define('boolean', 'false'),
  'remote.log.delete.on.disable': define('boolean', 'false'),
  'remote.storage.enable': define('boolean', 'false'),
  'retention.bytes': {
    type: 'long',
    default: ({ logRetentionBytes }) => String(logRetentionBytes),
    doc: 'Maximum bytes retained per partition; -1 for no limit.',
  },
  'retention.ms': {
    type: 'long',
    default: ({ logRetentionMs }) => String(logRetentionMs),
    doc: 'How long records are retained; -1 for no limit.',
  },
  'segment.bytes': define('int', '1073741824'),
  'segment.index.bytes': define('int', '10485760'),
  'segment.jitter.ms': define('long', '0'),
  'segment.ms': define('long', '604800000'),
  'unclean.leader.election.enable': define('boolean', 'false'),
}

/** Shown only for tables. It is read-only, which also keeps MirrorMaker from copying it to a Kafka cluster. */
const tableDef = define('boolean', 'false', 'The topic is a Logloom table. Set only at creation.')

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
  settings: Settings,
  config: Readonly<Record<string, string>>,
): readonly DescribedConfig[] {
  const defs =
    tableConfigKey in config ? { ...topicConfigs, [tableConfigKey]: tableDef } : topicConfigs
  return Object.entries(defs).map(([name, { default: defaultValue, doc, type }]) => {
    const override = config[name]
    const fallback = typeof defaultValue === 'string' ? defaultValue : defaultValue(settings)
    const value = override ?? fallback
    return {
      name,
      // In Kafka's order.
      value: name === 'cleanup.policy' ? value.split(',').sort().join(',') : value,
      readOnly: name === tableConfigKey,
      isSensitive: false,
      source: override === undefined ? configSources.default : configSources.topic,
      type: configTypes[type],
      documentation: doc,
      ...(override === undefined ? {} : { fallback }),
    }
  })
}

export function describeBrokerConfigs(settings: Settings): readonly DescribedConfig[] {
  return Object.entries(brokerConfigs).map(([name, [type, valueOf, setting]]) => ({
    name,
    value: valueOf(settings),
    readOnly: true,
    isSensitive: false,
    source: configSources.static,
    type: configTypes[type],
    documentation: setting === '' ? noEffect : `The Logloom broker setting ${setting}.`,
  }))
}

export function isList(name: string): boolean {
  return topicConfigs[name]?.type === 'list'
}
