// Topic config validation: the known keys and their allowed values.

import { LogloomError } from '../../wire/errors.ts'
import { tableConfigKey } from '../../wire/tables.ts'
import { quantities } from '../../wire/text/units.ts'
import type { Settings } from '../config/settings.ts'
import type { GatewayContext } from './context.ts'
import type { Configuration } from './requests.ts'
import { ownerKey } from './topic-quota.ts'

/** Keys that have an effect, with their allowed values. */
const configKeys: Readonly<Record<string, ConfigKey>> = {
  'max.message.bytes': { min: 128, max: settings => settings.batchBytesMax },
  'retention.ms': { min: -1, max: unlimited },
  'retention.bytes': { min: -1, max: unlimited },
  'cleanup.policy': { values: ['delete', 'compact', 'compact,delete', 'delete,compact'] },
  'min.cleanable.dirty.ratio': { min: 0, max: () => 1, isRatio: true },
  'delete.retention.ms': { min: 0, max: unlimited },
  'min.compaction.lag.ms': { min: 0, max: unlimited },
  [tableConfigKey]: { values: ['true'] },
}

export const topicConfigKeys: readonly string[] = Object.keys(configKeys)

type ConfigKey =
  | {
      readonly min: number
      readonly max: (settings: Settings) => number
      /** True if fractions are allowed. */
      readonly isRatio?: true
    }
  | { readonly values: readonly string[] }

function unlimited(): number {
  return Number.MAX_SAFE_INTEGER
}

/**
 * Kafka config keys that have no effect here. Kafka clients set them anyway and expect to read them back, so they are
 * stored for Kafka clients and rejected for native ones.
 */
const kafkaOnlyKeys: Readonly<Record<string, KafkaOnlyKey>> = {
  'compression.gzip.level': 'number',
  'compression.lz4.level': 'number',
  'compression.type': ['uncompressed', 'zstd', 'lz4', 'snappy', 'gzip', 'producer'],
  'compression.zstd.level': 'number',
  'errors.deadletterqueue.group.enable': 'boolean',
  'file.delete.delay.ms': 'number',
  'flush.messages': 'number',
  'flush.ms': 'number',
  'follower.replication.throttled.replicas': 'text',
  'index.interval.bytes': 'number',
  'leader.replication.throttled.replicas': 'text',
  'local.retention.bytes': 'number',
  'local.retention.ms': 'number',
  'max.compaction.lag.ms': 'number',
  'max.decompressed.message.bytes': 'number',
  'message.timestamp.after.max.ms': 'number',
  'message.timestamp.before.max.ms': 'number',
  'message.timestamp.type': ['CreateTime', 'LogAppendTime'],
  'min.insync.replicas': 'number',
  preallocate: 'boolean',
  'remote.copy.lag.bytes': 'number',
  'remote.copy.lag.ms': 'number',
  'remote.log.copy.disable': 'boolean',
  'remote.log.delete.on.disable': 'boolean',
  'remote.storage.enable': 'boolean',
  'segment.bytes': 'number',
  'segment.index.bytes': 'number',
  'segment.jitter.ms': 'number',
  'segment.ms': 'number',
  'unclean.leader.election.enable': 'boolean',
}

type KafkaOnlyKey = 'number' | 'boolean' | 'text' | readonly string[]

/** The origin of a config: a native client, a Kafka client, or a snapshot, which may contain all keys and the owner. */
export type ConfigSource = 'native' | 'kafka' | 'stored'

/** Converts a config to its stored form. @throws INVALID_CONFIG for unknown keys and out-of-range values */
export function topicConfigOf(
  context: GatewayContext,
  input: Configuration = {},
  source: ConfigSource = 'native',
): Record<string, string> {
  const config: Record<string, string> = {}
  for (const [key, value] of Object.entries(input)) {
    if (source === 'stored' && key === ownerKey) {
      config[key] = textOf(key, value)
      continue
    }
    if (source !== 'native' && Object.hasOwn(kafkaOnlyKeys, key)) {
      config[key] = kafkaOnlyValue(key, textOf(key, value))
      continue
    }
    const definition = Object.hasOwn(configKeys, key) ? configKeys[key] : undefined
    if (definition === undefined)
      throw new LogloomError(
        'INVALID_CONFIG',
        `configuration key ${key.slice(0, 100)} has no effect in this version`,
        { key, known: topicConfigKeys },
        { hint: `use ${suggestKeys(key)}: keys that have no effect are rejected` },
      )
    const text = clampLongMax(textOf(key, value))
    // Kafka clients send plain numbers, and expect Kafka's error for anything else.
    const written = source === 'native' ? parseUnit(key, text) : text
    config[key] = configValue(context.settings, key, definition, written)
  }
  return config
}

/** Suggestions: the keys with the same first word as `key`, or all keys if there are none. */
function suggestKeys(key: string): string {
  const [first = ''] = key.toLowerCase().split(/[._-]/)
  const near = first === '' ? [] : topicConfigKeys.filter(name => name.startsWith(first))
  return (near.length > 0 ? near : topicConfigKeys).join(', ')
}

/** Rejects maps and lists, which could control their own string conversion. @throws INVALID_CONFIG */
function textOf(key: string, value: unknown): string {
  if (typeof value === 'string') return value.trim()
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  throw new LogloomError('INVALID_CONFIG', `${key}: the value must be a string or a number`, {
    key,
  })
}

/** Validates a value and returns its stored form. @throws INVALID_CONFIG */
function configValue(
  settings: Settings,
  key: string,
  definition: ConfigKey,
  value: string,
): string {
  const actual = value.slice(0, 100)
  if ('values' in definition) {
    const name = value.replaceAll(' ', '')
    if (definition.values.includes(name)) return name
    const use = definition.values.slice(0, 3).join(', ')
    throw new LogloomError('INVALID_CONFIG', `${key}=${actual}: use one of ${use}`, { key, actual })
  }
  const { min, isRatio = false } = definition
  const max = definition.max(settings)
  const number = value === '' ? Number.NaN : Number(value)
  const isValidNumber = isRatio ? Number.isFinite(number) : Number.isSafeInteger(number)
  if (isValidNumber && number >= min && number <= max) return String(number)
  const measure = measureOf(key)
  const units = measure === undefined ? '' : `, or a ${measure.name}: ${measure.examples}`
  throw new LogloomError(
    'INVALID_CONFIG',
    `${key}=${actual}: use a ${isRatio ? '' : 'whole '}number from ${min} to ${max}${units}`,
    { key, limit: max, actual },
  )
}

/** Converts values like `1d` and `10GiB` to the key's unit. Other values are unchanged. */
function parseUnit(key: string, value: string): string {
  return String(measureOf(key)?.parse(value) ?? value)
}

function measureOf(key: string) {
  if (key.endsWith('.ms')) return quantities.ms
  return key.endsWith('.bytes') ? quantities.bytes : undefined
}

/** Maps Java's Long.MAX_VALUE ("unlimited") to the largest safe integer. */
function clampLongMax(value: string): string {
  return value === '9223372036854775807' ? String(Number.MAX_SAFE_INTEGER) : value
}

/** @throws INVALID_CONFIG */
function kafkaOnlyValue(key: string, value: string): string {
  const kind = kafkaOnlyKeys[key]
  const isValid =
    kind === 'text' ||
    (kind === 'number' && /^-?\d{1,19}$/.test(value)) ||
    (kind === 'boolean' && /^(true|false)$/i.test(value)) ||
    (Array.isArray(kind) && kind.includes(value))
  if (isValid && value.length <= 1000) return value
  const actual = value.slice(0, 100)
  const use = Array.isArray(kind) ? `one of ${kind.join(', ')}` : `a ${String(kind)}`
  throw new LogloomError('INVALID_CONFIG', `${key}=${actual}: use ${use}`, { key, actual })
}
