// Translates the settings of Kafka topics. A value that a topic takes from its broker is set on the copy, unless it is
// a fixed default here too.

import { checked } from '../../../loglets/kafka/errors.ts'
import {
  configSources,
  describeConfigs,
  resourceTypes,
} from '../../../wire/kafka/messages/configs.ts'
import { type TopicSetting, withTopicSettings } from '../../config/topic-settings.ts'
import type { SourceCluster } from './kafka-source.ts'

export interface KafkaSetting {
  readonly name: string
  readonly value: string | null
  readonly source: number
}

export interface TopicSettings {
  readonly config: Readonly<Record<string, string>>
  /** The topic's own settings that have no effect here, as `NAME=VALUE`. */
  readonly ineffective: readonly string[]
  /** Infinity if records are not deleted by age. */
  readonly retentionMs: number
}

const known = withTopicSettings([])
const unlimited = '9223372036854775807'
/** Kafka 3.6 replaced it with the two that follow, which fall back to it. */
const differenceKey = 'message.timestamp.difference.max.ms'
const timestampKeys = ['message.timestamp.after.max.ms', 'message.timestamp.before.max.ms']

export async function readSettings(
  cluster: SourceCluster,
  topics: readonly string[],
): Promise<ReadonlyMap<string, TopicSettings>> {
  if (topics.length === 0) return new Map()
  const { resources } = await cluster.sendToAny(describeConfigs, {
    resources: topics.map(resourceName => ({
      resourceType: resourceTypes.topic,
      resourceName,
      configNames: null,
    })),
    includeSynonyms: false,
  })
  const byName = new Map(resources.map(each => [each.resourceName, each]))
  return new Map(
    topics.map(name => [
      name,
      translateSettings(checked(`the settings of the topic ${name}`, byName.get(name)).configs),
    ]),
  )
}

export function translateSettings(settings: readonly KafkaSetting[]): TopicSettings {
  const values = new Map(settings.map(({ name, value }) => [name, value ?? '']))
  const own = new Set(
    settings.filter(each => each.source === configSources.topic).map(each => each.name),
  )
  for (const key of timestampKeys)
    if ((values.get(key) ?? unlimited) === unlimited)
      values.set(key, values.get(differenceKey) ?? unlimited)
  const policies = new Set(values.get('cleanup.policy')?.match(/\w+/g))
  // From Kafka 4.2, an empty policy keeps all records.
  if (policies.size === 0) values.set('retention.ms', '-1').set('retention.bytes', '-1')
  values.set('cleanup.policy', [...policies].join() || 'delete')

  const config: Record<string, string> = {}
  const ineffective: string[] = []
  for (const [name, value] of values) {
    const definition = known[name]
    if (definition?.doc === undefined) {
      if (own.has(name) && name !== differenceKey) ineffective.push(`${name}=${value}`)
      // Kafka's tools expect to read these back. The throttles name Kafka's nodes.
      if (own.has(name) && definition !== undefined && definition.type !== 'list')
        config[name] = value
    } else if (own.has(name) || (value !== definition.default && !name.startsWith('segment.')))
      config[name] = clamp(definition, value)
  }
  const retentionMs = Number(values.get('retention.ms'))
  return {
    config,
    ineffective,
    retentionMs: policies.has('delete') && retentionMs >= 0 ? retentionMs : Infinity,
  }
}

/** How long Kafka keeps a tombstone; infinite if the topic is not compacted. */
export function tombstoneMsOf(config: TopicSettings['config']): number {
  const key = 'delete.retention.ms'
  return config['cleanup.policy']?.includes('compact')
    ? Number(config[key] ?? known[key]?.default)
    : Infinity
}

/** Kafka allows any negative number for "no limit", and numbers above 2^53. */
function clamp({ min }: TopicSetting, value: string): string {
  if (min === undefined || value === unlimited) return value
  const number = Math.min(Math.max(Number(value), min), Number.MAX_SAFE_INTEGER)
  return number === Number(value) ? value : String(number)
}
