// Validates and describes topic configs; config/topic-settings.ts defines the keys.

import { copyOfConfigKey } from '../../../wire/copies.ts'
import { deletionProtectionKey } from '../../../wire/deletion-protection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { wireLimits } from '../../../wire/limits.ts'
import type {
  ConfigWarnings,
  TopicSetting as SettingEntry,
} from '../../../wire/responses/topics.ts'
import { matchChoice } from '../../../wire/text/choice.ts'
import { quantities } from '../../../wire/text/units.ts'
import { checkRetentionUnit } from '../../core/config/missing-unit.ts'
import type { Settings } from '../../core/config/settings.ts'
import {
  describeTopicSettings,
  keyIndexSetting,
  type TopicSetting,
} from '../../core/config/topic-settings.ts'
import { undoInPlaceLevel } from '../../core/state/feature-level.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { HandlerContext } from '../context.ts'
import type { Configuration } from '../requests.ts'
import { messageBytesMax } from '../write/record-limits.ts'
import { ownerKey } from './topic-quota.ts'

type Config = TopicState['config']

/**
 * Keys that can have an effect. Kafka clients set the others anyway and expect to read them back, so those are stored
 * for Kafka clients and rejected for native ones.
 */
const topicConfigKeys = ({ applications: { topicSettings } }: HandlerContext): string[] =>
  Object.keys(topicSettings).filter(key => topicSettings[key]?.doc !== undefined)

/** Keys that accept any Java long and store it unchanged. Snapshots of 0.6.0 may have values below their minimum. */
const verbatimKeys = /^(max\.compaction\.lag\.ms|message\.timestamp\..*\.ms|segment\.(ms|bytes))$/
const javaLong = /^-?\d{1,19}$/
const javaIntMax = 2 ** 31 - 1
/** Logloom's own boolean settings. */
const switches: ReadonlySet<string> = new Set([keyIndexSetting, deletionProtectionKey])

/** The origin of a config: a native client, a Kafka client, or a snapshot, which may contain all keys and the owner. */
export type ConfigSource = 'native' | 'kafka' | 'stored'

/** Converts a config to its stored form. @throws INVALID_CONFIG for unknown keys and out-of-range values */
export function topicConfigOf(
  context: HandlerContext,
  input: Configuration = {},
  source: ConfigSource = 'native',
): Record<string, string> {
  const config: Record<string, string> = {}
  for (const [key, value] of Object.entries(input)) {
    if (source === 'stored' && key === ownerKey) {
      config[key] = textOf(key, value)
      continue
    }
    const definition = context.applications.topicSettings[key]
    if (definition === undefined) throw unknownKey(context, key)
    if (definition.doc === undefined && source === 'native')
      throw new LogloomError(
        'INVALID_CONFIG',
        `configuration key ${key.slice(0, 100)} has no effect in this version`,
        { key, known: topicConfigKeys(context) },
        { hint: `use ${suggestKeys(context, key)}: keys that have no effect are rejected` },
      )
    // Kafka rejects its own choices in another letter case.
    const isAnyCase = source === 'native' || key.startsWith('logloom.')
    const given = isAnyCase ? chosenValue(textOf(key, value), definition) : textOf(key, value)
    // Kafka clients send plain numbers, and expect Kafka's error for anything else.
    if (source === 'native') checkRetentionUnit(key, given)
    const text = source === 'native' ? parseUnit(key, given) : given
    const isVerbatim =
      (verbatimKeys.test(key) &&
        javaLong.test(text) &&
        (source === 'stored' || Number(text) >= (definition.min ?? 0))) ||
      (source !== 'native' && definition.type === 'long' && isLargeLong(text))
    if (definition.parse !== undefined) config[key] = definition.parse(given)
    else if (definition.doc === undefined) config[key] = kafkaOnlyValue(key, definition, text)
    else config[key] = isVerbatim ? text : configValue(key, definition, clampLongMax(text), source)
  }
  checkMessageBytes(context.settings, config)
  // An older broker would store the setting, but not enforce it. A snapshot's topic must still be restorable.
  if (
    copyOfConfigKey in config &&
    source === 'stored' &&
    !context.broker.levels.has(undoInPlaceLevel)
  )
    delete config[copyOfConfigKey]
  if (copyOfConfigKey in config)
    context.broker.levels.require(`the topic setting ${copyOfConfigKey}`, undoInPlaceLevel)
  return config
}

/** Validates the keys that a native client resets. @throws INVALID_CONFIG */
export function checkUnset(
  context: HandlerContext,
  unset: readonly string[],
  config: Config,
): void {
  for (const [i, key] of unset.entries()) {
    const details = { key: key.slice(0, 100) }
    if (context.applications.topicSettings[key] === undefined) throw unknownKey(context, key)
    if (key in config || unset.indexOf(key) < i)
      throw new LogloomError('INVALID_CONFIG', `${key} occurs twice in config and unset`, details)
  }
}

/** Values above the built-in ceiling are accepted, because scripts use 2147483647 for "unlimited". */
function checkMessageBytes({ topicBatchBytesMax: limit }: Settings, config: Config): void {
  const key = 'max.message.bytes'
  const actual = config[key]
  if (actual === undefined || Number(actual) <= limit || limit >= wireLimits.topicBatchBytesMax)
    return
  throw new LogloomError(
    'INVALID_CONFIG',
    `${key}=${actual}: this broker allows at most ${limit} (topicBatchBytesMax)`,
    { key, limit, actual },
    { hint: 'use a smaller value, or start the brokers with a higher --topic-batch-bytes-max' },
  )
}

/** Checks a topic's resulting config if `change` sets a compaction lag. @throws INVALID_CONFIG */
export function checkCompactionLags(change: Config, config: Config = change): void {
  const [key, maxKey] = ['min.compaction.lag.ms', 'max.compaction.lag.ms']
  if (!(key in change || maxKey in change) || !(Number(config[key]) > Number(config[maxKey])))
    return
  throw new LogloomError(
    'INVALID_CONFIG',
    `${key}=${config[key]} is above ${maxKey}=${config[maxKey]}`,
    { key },
    { hint: 'lower the first or raise the second' },
  )
}

/** The `settings` of `describeTopic`: those in effect, and the topic's own that have no effect. */
export function settingsOf(context: HandlerContext, config: Config): readonly SettingEntry[] {
  const bytesMax = messageBytesMax(context, { config })
  return describeTopicSettings(context.applications.topicSettings, context.settings, config)
    .filter(({ source, noEffect }) => source === 'topic' || noEffect === undefined)
    .map(({ name, value, source, noEffect }) => {
      const setting = { name, value, source, effective: noEffect === undefined }
      if (noEffect !== undefined) return { ...setting, note: `has no effect: ${noEffect}` }
      if (name !== 'max.message.bytes' || Number(value) <= bytesMax) return setting
      return { ...setting, note: `is limited to ${bytesMax} (topicBatchBytesMax)` }
    })
}

/** The response field that names the settings of `config` that do not apply as given. */
export function configWarnings(
  context: HandlerContext,
  config: Config,
): ConfigWarnings | undefined {
  const warnings = settingsOf(context, config).flatMap(({ name, note }) =>
    note === undefined ? [] : `${name} ${note}`,
  )
  return warnings.length === 0 ? undefined : { warnings }
}

function unknownKey(context: HandlerContext, key: string): LogloomError {
  const shown = key.slice(0, 100)
  return new LogloomError(
    'INVALID_CONFIG',
    `${shown} is not a topic setting`,
    { key: shown, known: topicConfigKeys(context) },
    { hint: `use ${suggestKeys(context, key)}` },
  )
}

/** Suggestions: the keys with the same first word as `key`, or all keys if there are none. */
function suggestKeys(context: HandlerContext, key: string): string {
  const [first = ''] = key.toLowerCase().split(/[._-]/)
  const keys = topicConfigKeys(context)
  const near =
    first === ''
      ? []
      : keys.filter(name => name.startsWith(first) || name.startsWith(`logloom.${first}`))
  return (near.length > 0 ? near : keys).join(', ')
}

/** Rejects maps and lists, which could control their own string conversion. @throws INVALID_CONFIG */
function textOf(key: string, value: unknown): string {
  if (typeof value === 'string') return value.trim()
  if (typeof value === 'boolean' && switches.has(key)) return String(value)
  if (typeof value === 'number' || typeof value === 'bigint') return String(value)
  throw new LogloomError('INVALID_CONFIG', `${key}: the value must be a string or a number`, {
    key,
  })
}

/** The allowed value that `text` spells in any letter case, or else `text`. */
function chosenValue(text: string, { values }: TopicSetting): string {
  const choice = matchChoice(text.replaceAll(' ', ''), values)
  return values?.includes(choice) === true ? choice : text
}

/** Validates a value and returns its stored form. @throws INVALID_CONFIG */
function configValue(
  key: string,
  { type, min = 0, values }: TopicSetting,
  value: string,
  source: ConfigSource,
): string {
  const actual = value.slice(0, 100)
  if (values !== undefined) {
    const name = value.replaceAll(' ', '')
    if (values.includes(name)) return name
    const use = values.slice(0, 3).join(', ')
    throw new LogloomError('INVALID_CONFIG', `${key}=${actual}: use one of ${use}`, { key, actual })
  }
  const isRatio = type === 'double'
  const max = isRatio ? 1 : type === 'int' ? javaIntMax : Number.MAX_SAFE_INTEGER
  const number = value === '' ? Number.NaN : Number(value)
  const isValidNumber = isRatio ? Number.isFinite(number) : Number.isSafeInteger(number)
  if (isValidNumber && number >= min && number <= max) return String(number)
  const units = unitAdvice(key, source, each => each >= min && each <= max)
  throw new LogloomError(
    'INVALID_CONFIG',
    `${key}=${actual}: use a ${isRatio ? '' : 'whole '}number from ${min} to ${max}${units}`,
    { key, limit: max, actual },
  )
}

/** Names only what the source may write, and only the examples that the setting allows. */
function unitAdvice(key: string, source: ConfigSource, allows: (value: number) => boolean): string {
  const measure = measureOf(key)
  if (measure === undefined) return ''
  if (source !== 'native')
    return `, in ${key.endsWith('.ms') ? 'milliseconds' : 'bytes'} and without a unit`
  const examples = measure.examples
    .split(', ')
    .filter(each => allows(measure.parse(each) ?? Number.NaN))
  return `, or a ${measure.name}: ${examples.join(', ')}`
}

/** Converts values like `1d` and `10GiB` to the key's unit. Other values are unchanged. */
function parseUnit(key: string, value: string): string {
  return String(measureOf(key)?.parse(value) ?? value)
}

function measureOf(key: string) {
  if (key.endsWith('.ms')) return quantities.ms
  return key.endsWith('.bytes') ? quantities.bytes : undefined
}

/** A Java long above the largest safe integer. As a limit it is never reached, but Kafka's tools read it back. */
function isLargeLong(text: string): boolean {
  return (
    /^[1-9]\d{15,18}$/.test(text) && !Number.isSafeInteger(Number(text)) && BigInt(text) < 2n ** 63n
  )
}

/** Maps Java's Long.MAX_VALUE ("unlimited") to the largest safe integer. */
function clampLongMax(value: string): string {
  return value === '9223372036854775807' ? String(Number.MAX_SAFE_INTEGER) : value
}

/** @throws INVALID_CONFIG */
function kafkaOnlyValue(key: string, { type, values }: TopicSetting, value: string): string {
  const isValid =
    values?.includes(value) ??
    (type === 'list' || (type === 'boolean' ? /^(true|false)$/i : javaLong).test(value))
  if (isValid && value.length <= 1000) return value
  const actual = value.slice(0, 100)
  const kind = type === 'int' || type === 'long' ? 'number' : type
  const use = values === undefined ? `a ${kind}` : `one of ${values.join(', ')}`
  throw new LogloomError('INVALID_CONFIG', `${key}=${actual}: use ${use}`, { key, actual })
}
