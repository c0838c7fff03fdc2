// Requests that create, inspect and delete topics. Each function makes one attempt.

import { describeConfigs, resourceTypes } from '../../wire/kafka/messages/configs.ts'
import { zeroUuid } from '../../wire/kafka/messages/records.ts'
import { createTopics, deleteTopics } from '../../wire/kafka/messages/topics.ts'
import type { KafkaCluster } from './cluster.ts'
import { checked, codeOf, hasErrorName, isTransient, permanentError } from './errors.ts'
import type { Received } from './port.ts'
import { topicConfigsFor, unsafeSettings } from './topic-settings.ts'

type CreateResult = Received<typeof createTopics>['topics'][number]

const timeoutMs = 8000

/** With `validateOnly`, changes nothing. @throws {KafkaError} also if Kafka overrides a setting with an unsafe value */
export async function createTopic(
  cluster: KafkaCluster,
  name: string,
  partitions: number,
  validateOnly = false,
): Promise<void> {
  const { configs, configErrorCode } = await sendCreate(cluster, name, partitions, validateOnly)
  checked(`the settings of the topic ${name}`, { errorCode: configErrorCode })
  const problems = unsafeSettings(name, configs ?? [], cluster.address.replicas)
  if (problems.length > 0)
    throw permanentError(
      `${cluster.name} overrides the settings of new topics, and must let Logloom ${problems.join('; ')}`,
    )
}

/** Asks the controller, because the metadata of other nodes may lag. False if this user may not ask. */
export async function topicExists(cluster: KafkaCluster, name: string): Promise<boolean> {
  try {
    await sendCreate(cluster, name, 1, true)
    return false
  } catch (error) {
    if (hasErrorName(error, 'TOPIC_ALREADY_EXISTS')) return true
    const isVerdict = hasErrorName(
      error,
      'TOPIC_AUTHORIZATION_FAILED',
      'INVALID_REPLICATION_FACTOR',
      'POLICY_VIOLATION',
    )
    if (isTransient(error) || !isVerdict) throw error
    return false
  }
}

/** Idempotent. */
export async function deleteTopic(cluster: KafkaCluster, name: string): Promise<void> {
  const { topics } = await cluster.sendToAny(deleteTopics, {
    names: [name],
    topics: [{ name, topicId: zeroUuid }],
    timeoutMs,
  })
  if (topics[0]?.errorCode !== codeOf('UNKNOWN_TOPIC_OR_PARTITION'))
    checked(`deleting the topic ${name}`, topics[0])
}

/** What is unsafe about each of the topics that still exist; see {@link unsafeSettings}. */
export async function auditTopics(
  cluster: KafkaCluster,
  names: readonly string[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const { replicas } = cluster.address
  const configNames = topicConfigsFor(replicas).map(({ name }) => name)
  const [{ resources }, { topics }] = await Promise.all([
    cluster.sendToAny(describeConfigs, {
      resources: names.map(resourceName => {
        return { resourceType: resourceTypes.topic, resourceName, configNames }
      }),
      includeSynonyms: false,
    }),
    cluster.metadata(names),
  ])
  const problems = new Map<string, string[]>()
  for (const resource of resources) {
    const { resourceName: name, errorCode } = resource
    if (errorCode === codeOf('UNKNOWN_TOPIC_OR_PARTITION')) continue
    const { configs } = checked(`the settings of the topic ${name}`, resource)
    problems.set(name, [...unsafeSettings(name, configs, replicas)])
  }
  for (const { name, partitions } of topics) {
    const fewest = Math.min(...partitions.map(({ replicaNodes }) => replicaNodes.length))
    if (fewest < replicas)
      problems
        .get(name ?? '')
        ?.push(
          `reassign the Kafka topic ${name} to ${replicas} replicas: a partition has ${fewest}`,
        )
  }
  return problems
}

async function sendCreate(
  cluster: KafkaCluster,
  name: string,
  numPartitions: number,
  validateOnly: boolean,
): Promise<CreateResult> {
  const { replicas: replicationFactor } = cluster.address
  const configs = topicConfigsFor(replicationFactor)
  const { topics } = await cluster.sendToAny(createTopics, {
    topics: [{ name, numPartitions, replicationFactor, assignments: [], configs }],
    timeoutMs,
    validateOnly,
  })
  return checked(`creating the topic ${name}`, topics[0])
}
