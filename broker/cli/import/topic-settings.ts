// Translates the settings of a source topic. A value that a topic takes from its broker is set on the copy, unless it
// is a fixed default here too.
//
// Guarantees: the copy deletes nothing earlier than the source would, whatever the defaults of the broker that receives
// it. If a setting that deletes data is missing or cannot be parsed, the copy gets the value that keeps the most.

import { configSources } from '../../../wire/kafka/messages/configs.ts'
import { type TopicSetting, withTopicSettings } from '../../core/config/topic-settings.ts'

export interface KafkaSetting {
  readonly name: string
  readonly value: string | null
  readonly source: number
}

type Config = Readonly<Record<string, string>>

export interface TopicSettings {
  readonly config: Config
  /** The topic's own settings that have no effect here, as `NAME=VALUE`. */
  readonly ineffective: readonly string[]
  /** The settings of `config` that replace a missing or invalid value, as `NAME=VALUE`. */
  readonly assumed: readonly string[]
  /** False if the source has reported no setting at all. */
  readonly isReported: boolean
  /** Infinity if records are not deleted by age. */
  readonly retentionMs: number
  /** Whether the source may count a record's age from its arrival, and not from its timestamp. */
  readonly agesFromArrival: boolean
  /** How long the source keeps a tombstone at least; infinite if it is known not to compact the topic. */
  readonly tombstoneMs: number
}

const known = withTopicSettings([])
const unlimited = '9223372036854775807'
const javaIntMax = 2 ** 31 - 1
const [policyKey, tombstoneKey] = ['cleanup.policy', 'delete.retention.ms']
const [minLagKey, maxLagKey] = ['min.compaction.lag.ms', 'max.compaction.lag.ms']
const retentionKeys = ['retention.ms', 'retention.bytes']
/** Kafka 3.6 replaced it with the two that follow, which fall back to it. */
const differenceKey = 'message.timestamp.difference.max.ms'
const timestampKeys = ['message.timestamp.after.max.ms', 'message.timestamp.before.max.ms']
/** Assumed for a source that does not report it. Event Hubs counts it in hours. */
const unknownTombstoneMs = 3_600_000

/** The value that keeps the most, for each setting that decides when data is deleted. */
const keepMost: Config = {
  'retention.ms': '-1',
  'retention.bytes': '-1',
  [tombstoneKey]: unlimited,
  [minLagKey]: unlimited,
}

export function translateSettings(settings: readonly KafkaSetting[]): TopicSettings {
  const reported = new Map(settings.map(({ name, value }) => [name, value?.trim() ?? null]))
  const own = new Set(
    settings.filter(each => each.source === configSources.topic).map(each => each.name),
  )
  const policies = parsePolicies(reported.get(policyKey))
  const values = new Map<string, string>()
  const ineffective: string[] = []
  for (const [name, text] of reported) {
    const definition = known[name]
    const value = definition && text !== null ? translateValue(name, definition, text) : undefined
    if (value !== undefined) values.set(name, value)
    const hasEffect = definition?.doc !== undefined && (value !== undefined || name in keepMost)
    if (own.has(name) && !hasEffect && ![policyKey, differenceKey].includes(name))
      ineffective.push(`${name}=${text ?? ''}`)
  }
  const sourceTombstoneMs = Number(values.get(tombstoneKey) ?? unknownTombstoneMs)
  const assumed = applyRetention(values, reported, policies)
  applyTimestampLimits(values, reported.get(differenceKey))

  const config = Object.fromEntries(
    [...values].filter(([name, value]) => {
      const { doc, default: fallback } = known[name] as TopicSetting
      // Kafka's tools expect to read back the topic's own settings, also those without effect.
      return (
        own.has(name) || (doc !== undefined && value !== fallback && !name.startsWith('segment.'))
      )
    }),
  )
  const retentionMs = Number(config['retention.ms'])
  return {
    config,
    ineffective,
    assumed: assumed.map(name => `${name}=${values.get(name)}`),
    isReported: settings.length > 0,
    retentionMs: policies?.includes('delete') && retentionMs >= 0 ? retentionMs : Infinity,
    agesFromArrival:
      !hasKafkaSegments(reported) && values.get('message.timestamp.type') !== 'LogAppendTime',
    tombstoneMs: (policies?.includes('compact') ?? true) ? sourceTombstoneMs : Infinity,
  }
}

/** How long a topic with these settings keeps a tombstone; infinite if it is not compacted. */
export function tombstoneMsOf(config: Config): number {
  return config[policyKey]?.includes('compact')
    ? Number(config[tombstoneKey] ?? known[tombstoneKey]?.default)
    : Infinity
}

/** Empty for Kafka's empty policy and Redpanda's `none`, which keep all records; undefined if it is unknown. */
function parsePolicies(text: string | null | undefined): readonly string[] | undefined {
  if (typeof text !== 'string') return undefined
  const names = new Set(text.toLowerCase().match(/[^\s,[\]]+/g))
  if (names.size === 1 && names.has('none')) return []
  return [...names].every(name => name === 'delete' || name === 'compact') ? [...names] : undefined
}

/** Completes the settings that delete data. @returns the names of those that the source has left unknown */
function applyRetention(
  values: Map<string, string>,
  reported: ReadonlyMap<string, string | null>,
  policies: readonly string[] | undefined,
): readonly string[] {
  const isCompacted = policies?.includes('compact') ?? false
  const needed = [
    ...retentionKeys,
    ...(isCompacted ? [tombstoneKey] : []),
    // A service that does not report this setting does not delay compaction.
    ...(isCompacted && reported.has(minLagKey) ? [minLagKey] : []),
  ]
  const unknown = policies === undefined ? retentionKeys : needed.filter(key => !values.has(key))
  const isSet = (key: string): boolean => !['', 'false'].includes(reported.get(key) ?? '')
  // Redpanda applies no retention to a read replica, and may remove no tombstones from a topic in tiered storage.
  const isReplica = isSet('redpanda.remote.readreplica')
  const isTiered = isReplica || isSet('redpanda.remote.write') || isSet('redpanda.remote.read')
  const disabled = [
    ...(policies?.length === 0 || isReplica ? retentionKeys : []),
    ...(isCompacted && isTiered ? [tombstoneKey] : []),
  ]
  for (const key of [...unknown, ...disabled]) values.set(key, keepMost[key] as string)
  values.set(policyKey, policies?.join() || 'delete')
  if (Number(values.get(minLagKey)) > Number(values.get(maxLagKey))) values.delete(maxLagKey)
  if (policies === undefined) return [policyKey, ...unknown]
  return unknown.filter(key => policies.includes(known[key]?.policy ?? ''))
}

function applyTimestampLimits(values: Map<string, string>, text: string | null | undefined): void {
  for (const key of timestampKeys)
    if ((values.get(key) ?? unlimited) === unlimited)
      values.set(key, translateValue(key, known[key] as TopicSetting, text ?? '') ?? unlimited)
}

/** Kafka's log expires records by their timestamps. Services that are not built on it do not report its index size. */
function hasKafkaSegments(reported: ReadonlyMap<string, unknown>): boolean {
  return (
    reported.has('segment.index.bytes') &&
    ![...reported.keys()].some(key => key.startsWith('redpanda.'))
  )
}

/** The value in a form that the broker accepts; undefined if there is none. */
function translateValue(name: string, definition: TopicSetting, text: string): string | undefined {
  const { type, values, doc, min = -Infinity } = definition
  // The policy is parsed elsewhere, and the other lists name Kafka's nodes.
  if (type === 'list') return undefined
  const choices = values ?? (type === 'boolean' ? ['true', 'false'] : undefined)
  if (choices !== undefined) return choices.find(each => each.toLowerCase() === text.toLowerCase())
  if (type === 'double')
    return /^\d*\.?\d+(e-?\d+)?$/i.test(text) ? String(Math.min(Number(text), 1)) : undefined
  if (doc === undefined) return /^-?\d{1,19}$/.test(text) ? text : undefined
  if (!/^-?\d+$/.test(text)) return undefined
  const number = Number(text)
  // Any negative number disables a retention, and the services differ in their largest numbers.
  if (number < 0 && name !== minLagKey) return keepMost[name]
  if (number < min) return undefined
  if (type === 'int') return String(Math.min(number, javaIntMax))
  return number > Number.MAX_SAFE_INTEGER ? unlimited : String(number)
}
