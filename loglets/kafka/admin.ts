// Requests that create, inspect and delete topics. Each function makes one attempt.

import type { RequestOf } from '../../wire/kafka/codec/api.ts'
import { describeConfigs, resourceTypes } from '../../wire/kafka/messages/configs.ts'
import { zeroUuid } from '../../wire/kafka/messages/records.ts'
import { createTopics, deleteTopics } from '../../wire/kafka/messages/topics.ts'
import type { KafkaCluster } from './cluster.ts'
import { checked, codeOf, hasErrorName, permanentError } from './errors.ts'
import type { Connection } from './port.ts'
import { topicConfigsFor, unsafeSettings } from './topic-settings.ts'

const timeoutMs = 8000

/**
 * A dry run of {@link createTopic}. Returns a connection to a node that reaches the controller.
 * @throws {KafkaError} also if Kafka overrides a setting with an unsafe value
 */
export async function validateTopic(
  cluster: KafkaCluster,
  name: string,
  partitions = 1,
): Promise<Connection> {
  const { topics, via } = await cluster.sendToController(
    createTopics,
    createRequest(cluster, name, partitions, true),
  )
  const { configs, configErrorCode } = checked(`creating the topic ${name}`, topics[0])
  checked(`the settings of the topic ${name}`, { errorCode: configErrorCode })
  const problems = unsafeSettings(name, configs ?? [], cluster.address.replicas)
  if (problems.length > 0)
    throw permanentError(
      `${cluster.name} overrides the settings of new topics, and must let Logloom ${problems.join('; ')}`,
    )
  return via
}

/** Asks only one node, because a delayed duplicate could create the topic again after its removal. */
export async function createTopic(
  cluster: KafkaCluster,
  name: string,
  partitions: number,
): Promise<void> {
  const connection = await validateTopic(cluster, name, partitions)
  const { topics } = await connection.send(
    createTopics,
    createRequest(cluster, name, partitions, false),
  )
  checked(`creating the topic ${name}`, topics[0])
}

/** Asks the controller, because the metadata of other nodes may lag. False if this user may not ask. */
export async function topicExists(cluster: KafkaCluster, name: string): Promise<boolean> {
  try {
    const { topics } = await cluster.sendToController(
      createTopics,
      createRequest(cluster, name, 1, true),
    )
    checked(`looking for the topic ${name}`, topics[0])
    return false
  } catch (error) {
    if (hasErrorName(error, 'TOPIC_ALREADY_EXISTS')) return true
    const isVerdict = hasErrorName(
      error,
      'TOPIC_AUTHORIZATION_FAILED',
      'INVALID_REPLICATION_FACTOR',
      'POLICY_VIOLATION',
    )
    if (!isVerdict) throw error
    return false
  }
}

/** Idempotent. */
export async function deleteTopic(cluster: KafkaCluster, name: string): Promise<void> {
  const { topics } = await cluster.sendToController(deleteTopics, {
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

function createRequest(
  { address }: KafkaCluster,
  name: string,
  numPartitions: number,
  validateOnly: boolean,
): RequestOf<typeof createTopics> {
  const { replicas: replicationFactor } = address
  const configs = topicConfigsFor(replicationFactor)
  const topic = { name, numPartitions, replicationFactor, assignments: [], configs }
  return { topics: [topic], timeoutMs, validateOnly }
}
