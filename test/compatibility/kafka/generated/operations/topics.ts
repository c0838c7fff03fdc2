// Steps that create, delete, grow and describe topics.

import { metadata } from '../../../../../wire/kafka/messages/cluster.ts'
import {
  createPartitions,
  createTopics,
  deleteTopics,
} from '../../../../../wire/kafka/messages/topics.ts'
import { noTopicId } from '../../../../support/kafka/steps.ts'
import { groupBarrier, metadataBarrier } from '../barriers.ts'
import type { Clients } from '../clients.ts'
import { timeoutMs } from '../connections.ts'

import { noteList, ownSettings } from './settings.ts'

const groupCount = 2

export interface TopicStep {
  readonly version: number
  readonly topic: number
}

export interface CreateTopic extends TopicStep {
  readonly partitions: number
  readonly configs: readonly (readonly [name: string, value: string | null])[]
  readonly validateOnly: boolean
}

export async function createTopic(clients: Clients, step: CreateTopic) {
  const { partitions: numPartitions, topic, validateOnly, version } = step
  const configs = step.configs.map(([name, value]) => ({ name, value }))
  for (const { value } of configs) noteList(clients, value)
  const name = clients.topicName(topic)
  const topics = [{ name, numPartitions, replicationFactor: 1, assignments: [], configs }]
  const request = { topics, timeoutMs, validateOnly }
  const [result] = (await clients.connections.request(createTopics, version, request)).topics
  if (result?.errorCode !== 0) return result
  if (validateOnly) return { errorCode: 0 }
  await metadataBarrier(clients)
  clients.topicCreated(topic, (await findTopic(clients, topic, 12))?.topicId ?? noTopicId)
  const described = step.configs.length === 0 ? [] : await ownSettings(clients, ['topic', topic])
  return { ...result, configs: result.configs?.filter(each => each.source === 1), described }
}

export async function deleteTopic(clients: Clients, step: TopicStep & { readonly byId: boolean }) {
  const { byId, topic, version } = step
  const name = clients.topicName(topic)
  const topics = [
    byId ? { name: null, topicId: clients.topicId(topic) } : { name, topicId: noTopicId },
  ]
  const request = { names: [name], topics, timeoutMs }
  const [result] = (await clients.connections.request(deleteTopics, version, request)).topics
  if (result?.errorCode !== 0) return result
  clients.lastingFacts.add('a topic was deleted')
  for (const transaction of clients.transactions.values()) transaction.hasDeletedTopic = true
  await metadataBarrier(clients)
  // The coordinators delete the topic's offsets.
  for (let group = 0; clients.isKafka && group < groupCount; group++)
    await groupBarrier(clients, group)
  return result
}

export interface AddPartitions extends TopicStep {
  readonly partitions: number
  readonly validateOnly: boolean
}

export async function addPartitions(clients: Clients, step: AddPartitions) {
  const { partitions: numPartitions, topic, validateOnly, version } = step
  const topics = [{ name: clients.topicName(topic), numPartitions, assignments: null }]
  const request = { topics, timeoutMs, validateOnly }
  const [result] = (await clients.connections.request(createPartitions, version, request)).topics
  if (result?.errorCode !== 0 || validateOnly) return result
  clients.lastingFacts.add('partitions were added')
  await metadataBarrier(clients)
  return result
}

export function describeTopic(clients: Clients, { topic, version }: TopicStep) {
  return findTopic(clients, topic, version)
}

/** The topic's entry in Metadata. */
export async function findTopic(clients: Clients, topic: number, version: number) {
  const request = { topics: [{ name: clients.topicName(topic) }], allowAutoTopicCreation: false }
  return (await clients.connections.request(metadata, version, request)).topics[0]
}
