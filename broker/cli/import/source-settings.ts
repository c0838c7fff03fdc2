// Reads settings from the source of an import. A service may report only some of them, or none.

import { checked } from '../../../loglets/kafka/errors.ts'
import { describeConfigs, resourceTypes } from '../../../wire/kafka/messages/configs.ts'
import type { SourceCluster } from './kafka-source.ts'
import { ifSupported, isUnsupported } from './optional-request.ts'
import { type TopicSettings, translateSettings } from './topic-settings.ts'

/** A missing permission is an error, because the user can grant it. @throws {KafkaError} */
export async function readSettings(
  cluster: SourceCluster,
  topics: readonly string[],
): Promise<ReadonlyMap<string, TopicSettings>> {
  if (topics.length === 0) return new Map()
  const resources = topics.map(resourceName => {
    return { resourceType: resourceTypes.topic, resourceName, configNames: null }
  })
  const response = await ifSupported(cluster, () =>
    cluster.sendToAny(describeConfigs, { resources, includeSynonyms: false }),
  )
  const byName = new Map(response?.resources.map(each => [each.resourceName, each]))
  const settingsOf = (name: string) => {
    try {
      return response ? checked(`the settings of the topic ${name}`, byName.get(name)).configs : []
    } catch (error) {
      if (isUnsupported(error)) return []
      throw error
    }
  }
  return new Map(topics.map(name => [name, translateSettings(settingsOf(name))]))
}

/** How long the source keeps the offsets of an empty group; undefined if it does not say. @throws {KafkaError} */
export async function readOffsetsRetentionMs(cluster: SourceCluster): Promise<number | undefined> {
  const key = 'offsets.retention.minutes'
  const [broker] = (await cluster.metadata([])).brokers
  if (broker === undefined) return undefined
  const resource = { resourceType: resourceTypes.broker, resourceName: String(broker.nodeId) }
  const { resources } = await cluster.connectionTo(broker.nodeId, 'survey').send(describeConfigs, {
    resources: [{ ...resource, configNames: [key] }],
    includeSynonyms: false,
  })
  const minutes = Number(resources[0]?.configs.find(({ name }) => name === key)?.value)
  return minutes > 0 ? minutes * 60_000 : undefined
}
