// The topic settings of Kafka 4.4: their types, defaults and allowed values, and whether they have an effect here.
// Validation, `describeTopic` and Kafka's DescribeConfigs all read this table, to which applications add theirs.

import { copyOfConfigKey } from '../../../wire/copies.ts'
import { deletionProtectionKey } from '../../../wire/deletion-protection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isTopicName } from '../../../wire/topic-name.ts'
import type { Settings } from './settings.ts'

type Config = Readonly<Record<string, string>>

export interface TopicSetting {
  readonly type: 'boolean' | 'string' | 'int' | 'long' | 'double' | 'list'
  readonly default: string | ((settings: Settings) => number)
  /** What the setting does. Absent if it never has an effect. */
  readonly doc?: string
  /** For a setting without effect: what Logloom does instead. */
  readonly instead?: string
  /** The setting has an effect only if `cleanup.policy` includes this. */
  readonly policy?: 'delete' | 'compact'
  readonly min?: number
  readonly values?: readonly string[]
  /** Replaces the checks of the type. @throws INVALID_CONFIG */
  readonly parse?: (text: string) => string
  /** Clients need it to read or write, and therefore get it without `describeConfigs`. */
  readonly isPublic?: true
  /** The fields that each value adds to the topic in the responses of these operations. */
  readonly listTopics?: Readonly<Record<string, object>>
  readonly describeTopic?: Readonly<Record<string, object>>
}

export type TopicSettings = Readonly<Record<string, TopicSetting>>

const forever = '9223372036854775807'
const syncs = 'the log syncs before it acknowledges a write'

const ignored = (type: TopicSetting['type'], value: string, instead?: string): TopicSetting => ({
  type,
  default: value,
  ...(instead === undefined ? {} : { instead }),
})

const compaction = (
  type: TopicSetting['type'],
  value: string,
  min: number,
  doc: string,
): TopicSetting => ({ type, default: value, min, doc, policy: 'compact' })

const kafkaSettings: TopicSettings = {
  'cleanup.policy': {
    type: 'list',
    default: 'delete',
    values: ['delete', 'compact', 'compact,delete', 'delete,compact'],
    doc: 'The retention policy for old records: delete, compact, or both.',
  },
  'compression.gzip.level': ignored('int', '-1'),
  'compression.lz4.level': ignored('int', '9'),
  'compression.type': {
    ...ignored('string', 'producer', "batches keep the producer's compression"),
    values: ['uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'],
  },
  'compression.zstd.level': ignored('int', '3'),
  'delete.retention.ms': compaction(
    'long',
    '86400000',
    0,
    'How long compaction retains tombstones.',
  ),
  'errors.deadletterqueue.group.enable': ignored('boolean', 'false'),
  'file.delete.delay.ms': ignored('long', '60000'),
  'flush.messages': ignored('long', forever, syncs),
  'flush.ms': ignored('long', forever, syncs),
  'follower.replication.throttled.replicas': ignored('list', ''),
  'index.interval.bytes': ignored('int', '4096'),
  'leader.replication.throttled.replicas': ignored('list', ''),
  'local.retention.bytes': ignored('long', '-2'),
  'local.retention.ms': ignored('long', '-2'),
  'max.compaction.lag.ms': compaction(
    'long',
    forever,
    1,
    'Records older than this are compacted, however small or idle the partition is.',
  ),
  'max.decompressed.message.bytes': ignored('int', '2147483639'),
  'max.message.bytes': {
    type: 'int',
    default: ({ batchBytesMax }) => batchBytesMax,
    min: 128,
    isPublic: true,
    doc: 'Maximum batch size, including an 8-byte Logloom header.',
  },
  'message.timestamp.after.max.ms': {
    type: 'long',
    default: '3600000',
    min: 0,
    doc: "How far a record's timestamp may be ahead of the broker's clock. The default limits only Kafka producers.",
  },
  'message.timestamp.before.max.ms': {
    type: 'long',
    default: forever,
    min: 0,
    doc: "How far a record's timestamp may be behind the broker's clock.",
  },
  'message.timestamp.type': {
    type: 'string',
    default: 'CreateTime',
    values: ['CreateTime', 'LogAppendTime'],
    doc: 'Whether records from Kafka producers keep their own timestamp or get the log append time.',
  },
  'min.cleanable.dirty.ratio': compaction(
    'double',
    '0.5',
    0,
    'Minimum uncompacted fraction of a partition before it is compacted.',
  ),
  'min.compaction.lag.ms': compaction(
    'long',
    '0',
    0,
    'Records younger than this are not compacted.',
  ),
  'min.insync.replicas': ignored('int', '1', 'replication is configured per log'),
  preallocate: ignored('boolean', 'false'),
  'remote.copy.lag.bytes': ignored('long', '-1'),
  'remote.copy.lag.ms': ignored('long', '0'),
  'remote.log.copy.disable': ignored('boolean', 'false'),
  'remote.log.delete.on.disable': ignored('boolean', 'false'),
  'remote.storage.enable': ignored('boolean', 'false', 'tiered storage is configured per log'),
  'retention.bytes': {
    type: 'long',
    default: ({ logRetentionBytes }) => logRetentionBytes,
    min: -1,
    policy: 'delete',
    doc: 'Maximum bytes retained per partition; -1 for no limit.',
  },
  'retention.ms': {
    type: 'long',
    default: ({ logRetentionMs }) => logRetentionMs,
    min: -1,
    policy: 'delete',
    doc: 'How long records are retained; -1 for no limit.',
  },
  'segment.bytes': compaction(
    'int',
    '1073741824',
    1,
    'Limits the newest data of a partition that is not compacted, if it is below logCleanerTailBytes.',
  ),
  'segment.index.bytes': ignored('int', '10485760'),
  'segment.jitter.ms': ignored('long', '0'),
  'segment.ms': compaction(
    'long',
    '604800000',
    1,
    'If set, the age after which the newest records of a partition can be compacted too.',
  ),
  'unclean.leader.election.enable': ignored('boolean', 'false'),
}

export const keyIndexSetting = 'logloom.key.index'

const ownSettings: TopicSettings = {
  [copyOfConfigKey]: {
    type: 'string',
    default: '',
    isPublic: true,
    doc: 'The topic that this one is a restored copy of. Patterns skip a copy, and it adds no lag until it is read.',
    parse(text) {
      if (isTopicName(text)) return text
      const details = { key: copyOfConfigKey, actual: text.slice(0, 100) }
      const message = `${details.key}=${details.actual}: use the name of a topic`
      throw new LogloomError('INVALID_CONFIG', message, details)
    },
  },
  [deletionProtectionKey]: {
    type: 'boolean',
    default: 'false',
    values: ['true', 'false'],
    doc: 'Whether deleting the topic fails. Retention and trims still delete its records.',
  },
  [keyIndexSetting]: {
    type: 'boolean',
    default: 'false',
    values: ['true', 'false'],
    doc: 'Whether each broker keeps an index of the keys, so that reading one key needs no scan.',
  },
}

/** The built-in settings and these, sorted by name. The result has no prototype, so any key can be looked up. */
export function withTopicSettings(added: readonly TopicSettings[]): TopicSettings {
  const all = [kafkaSettings, ownSettings, ...added].flatMap(each => Object.entries(each))
  return Object.setPrototypeOf(Object.fromEntries(all.sort(([a], [b]) => (a < b ? -1 : 1))), null)
}

export interface DescribedSetting {
  readonly name: string
  readonly definition: TopicSetting
  readonly value: string
  readonly defaultValue: string
  readonly source: 'topic' | 'default'
  /** Why the setting has no effect on this topic. Absent if it has one. */
  readonly noEffect: string | undefined
}

/** All settings of a topic with these overrides, by name. Logloom's own are listed only if they are set. */
export function describeTopicSettings(
  topicSettings: TopicSettings,
  settings: Settings,
  config: Config,
): readonly DescribedSetting[] {
  return Object.entries(topicSettings)
    .filter(([name]) => !name.startsWith('logloom.') || name in config)
    .map(([name, definition]) => {
      const { default: fallback } = definition
      const defaultValue = typeof fallback === 'string' ? fallback : String(fallback(settings))
      return {
        name,
        definition,
        value: config[name] ?? defaultValue,
        defaultValue,
        source: config[name] === undefined ? 'default' : 'topic',
        noEffect: whyNoEffect(name, definition, config),
      }
    })
}

function whyNoEffect(
  name: string,
  { doc, instead, policy, min }: TopicSetting,
  config: Config,
): string | undefined {
  if (doc === undefined) return instead ?? 'it is stored only for Kafka clients'
  if (policy !== undefined && !(config['cleanup.policy'] ?? 'delete').includes(policy))
    return `cleanup.policy does not include ${policy}`
  if (name.startsWith('segment.') && config[name] === undefined)
    return 'it applies only if it is set'
  // Earlier versions stored some settings without checking their range.
  if (min !== undefined && Number(config[name]) < min) return `the minimum is ${min}`
  const isAppendTime = config['message.timestamp.type'] === 'LogAppendTime'
  if (isAppendTime && /^message\.timestamp\..*\.max\.ms$/.test(name))
    return 'message.timestamp.type is LogAppendTime'
  return undefined
}
