// Checks that this process can keep loglets on a Kafka cluster, without writing anything to it.

import { abortable, withAbortTimeout } from '../../wire/async/abortable.ts'
import { metadata } from '../../wire/kafka/messages/cluster.ts'
import { majority } from '../majority.ts'
import { deleteTopic, validateTopic } from './admin.ts'
import type { KafkaCluster, Metadata } from './cluster.ts'
import { aclRemedy, KafkaError, permanentError } from './errors.ts'

/** For each step, so that a distant cluster passes. */
const probeTimeoutMs = 8000

/** The bits of Kafka's AclOperation. */
const operations = { Read: 3, Write: 4, Delete: 6, Describe: 8, DescribeConfigs: 10 }

/** `topic` is an unused name with the prefix. @throws {KafkaError} with the remedy */
export async function probe(cluster: KafkaCluster, topic: string): Promise<void> {
  const timeout = new KafkaError(
    `${cluster.name} did not respond within ${probeTimeoutMs} ms: ` +
      'start Kafka, or make all its advertised listeners reachable from this broker',
  )
  const step = <T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> =>
    withAbortTimeout(cluster.clock, probeTimeoutMs, timeout, work)
  const { brokers } = await step(signal => abortable(cluster.metadata([]), signal))
  await step(signal => abortable(checkListeners(cluster, brokers), signal))
  await step(signal => cluster.retry(() => checkAcls(cluster, topic), { signal }))
  await step(signal => cluster.retry(() => validateTopic(cluster, topic), { signal }))
  // The topic does not exist. If Kafka deletes no topics, old checkpoints and segments would fill its disks.
  await step(signal => cluster.retry(() => deleteTopic(cluster, topic), { signal }))
}

/** Tolerates as many unreachable nodes as a partition does: Kafka lists a dead node for several seconds. */
function checkListeners(cluster: KafkaCluster, brokers: Metadata['brokers']): Promise<void> {
  const { replicas } = cluster.address
  const needed = Math.max(1, brokers.length - (replicas - majority(replicas)))
  let [reached, failed] = [0, 0]
  return new Promise((resolve, reject) => {
    for (const { nodeId } of brokers)
      cluster.metadataFrom(cluster.connectionTo(nodeId, 'metadata'), []).then(
        () => ++reached === needed && resolve(),
        ({ message }: Error) => {
          if (++failed > brokers.length - needed)
            reject(new KafkaError(`check advertised.listeners of Kafka node ${nodeId}: ${message}`))
        },
      )
  })
}

/** Kafka evaluates ACLs even for a topic that does not exist. */
async function checkAcls(cluster: KafkaCluster, name: string): Promise<void> {
  const { topics } = await cluster.sendToAny(metadata, {
    topics: [{ name }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
  })
  const allowed = topics[0]?.topicAuthorizedOperations ?? 0
  const denied = Object.entries(operations).filter(([, bit]) => (allowed & (1 << bit)) === 0)
  if (denied.length > 0)
    throw permanentError(
      `${cluster.name} denies ${denied.map(([operation]) => operation).join(', ')} ` +
        `on the topics ${cluster.address.prefix}.*: ${aclRemedy}`,
    )
}
