// Kafka clients against the production adapter on several brokers, with crashes, partitions, broken connections, log
// switches, cleaning and a full disk.

import { abortedRetentionMs } from '../../../broker/core/maintenance/cleaner/aborted-batches.ts'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import { describeProducers, listTransactions } from '../../../wire/kafka/messages/transactions.ts'
import type { RunResult } from '../log-scenario.ts'
import {
  type ServiceCluster,
  type ServiceOptions,
  simulateServices,
  type Workload,
} from '../service/service-cluster.ts'
import { cleaningSettings } from '../sim-broker.ts'
import { ConsumerGroup, groupKinds } from './consumer-group.ts'
import { sessionTimeoutMs } from './group-protocols.ts'
import {
  check,
  KafkaClient,
  leaderErrors,
  openAdapter,
  transactionErrors,
  writeErrors,
} from './kafka-client.ts'
import { runProducer } from './producer.ts'
import { Reader } from './reader.ts'
import {
  allPartitions,
  compactedPartition,
  eventPartitions,
  eventsTopic,
  RecordModel,
} from './record-model.ts'
import { ShareGroup } from './share-group.ts'
import { TransactionalProducer } from './transactional-producer.ts'

export const kafkaSettings = {
  groupMinSessionTimeoutMs: sessionTimeoutMs,
  groupConsumerSessionTimeoutMs: sessionTimeoutMs,
  groupConsumerHeartbeatIntervalMs: sessionTimeoutMs / 4,
  groupInitialRebalanceDelayMs: 100,
  groupSweepIntervalMs: 300,
  ...cleaningSettings,
  // The runs are longer than those of other scenarios, so periodic work is less frequent.
  logCleanerBackoffMs: 700,
  retentionCheckIntervalMs: 1500,
  stateCommitIntervalMs: 300,
  stampEveryMs: 250,
  sessionTimeoutMs: 1200,
} satisfies ServiceOptions['settings']

const progressMsMax = 20_000
/** Waiting for the removal of aborted batches costs as much as several seeds, so only one in this many does. */
const seedsPerAbortedRemoval = 8

/** Idempotent and transactional producers, read-committed readers and a share group. */
export function kafkaScenario(seed: number): Promise<RunResult> {
  const removesAborted = seed % seedsPerAbortedRemoval === 1
  return simulateServices(seed, {
    settings: kafkaSettings,
    // A fenced producer no longer has the current id once the epochs of its own are used up.
    logLines: { 'rejected a Kafka transaction': [] },
    workload: cluster => recordsWorkload(cluster, removesAborted),
  })
}

/** Classic groups, KIP-848 groups, conversions between them, and their administration. */
export function kafkaGroupsScenario(seed: number): Promise<RunResult> {
  // If the brokers' sessions expire on a full disk, the groups are loaded again, which hides a lost proposal.
  const longSessions = seed % 2 === 1 ? { sessionTimeoutMs: 3 * sessionTimeoutMs } : {}
  return simulateServices(seed, {
    settings: { ...kafkaSettings, ...longSessions },
    workload: groupsWorkload,
  })
}

function recordsWorkload(cluster: ServiceCluster, removesAborted: boolean): Workload {
  const { clock, strict } = cluster
  const model = new RecordModel()
  const tail = new Reader(cluster, model, allPartitions)
  const shareGroup = new ShareGroup(cluster, model)
  return {
    ...commonWorkload(cluster),
    clients: [
      () => runProducer(cluster, model),
      () => new TransactionalProducer(cluster, model, 'v1', false).run(),
      () => new TransactionalProducer(cluster, model, 'v2', true).run(),
      () => shareGroup.start(),
      async () => {
        while (!cluster.isHealed) await tail.poll(500)
      },
    ],
    verifyMs: 2 * abortedRetentionMs,
    async verify() {
      await strict.within('ending all transactions', progressMsMax, untilTransactionsEnd(cluster))
      await strict.within('reading all records', progressMsMax, tail.readToEnd())
      await shareGroup.verify()
      if (removesAborted) await clock.sleep(abortedRetentionMs)
      await new Reader(cluster, model, allPartitions).readToEnd()
    },
  }
}

function groupsWorkload(cluster: ServiceCluster): Workload {
  const model = new RecordModel()
  const groups = groupKinds.map(kind => new ConsumerGroup(cluster, model, kind))
  return {
    ...commonWorkload(cluster),
    clients: [() => runProducer(cluster, model), ...groups.map(group => async () => group.start())],
    async verify() {
      await Promise.all(groups.map(group => group.verifyProgress()))
      await Promise.all(groups.map(group => group.stop()))
      // No member is left whose next request would repair the state.
      if (cluster.rng.chance(0.7)) await cluster.fillDisks(2 * sessionTimeoutMs)
      await Promise.all(groups.map(group => group.verifyDeletion()))
    },
  }
}

export function commonWorkload(
  cluster: ServiceCluster,
): Pick<Workload, 'onStart' | 'setUp' | 'faults'> {
  const replicas = { replicationFactor: -1, assignments: [] }
  // A broker's wall clock may be far behind the clients'.
  const configs = [
    { name: 'message.timestamp.after.max.ms', value: String(Number.MAX_SAFE_INTEGER) },
  ]
  const topics = [
    { ...replicas, name: eventsTopic, numPartitions: eventPartitions.length, configs },
    {
      ...replicas,
      name: compactedPartition.name,
      numPartitions: 1,
      configs: [...configs, { name: 'cleanup.policy', value: 'compact' }],
    },
  ]
  return {
    onStart: openAdapter,
    // The pauses let groups and transactions make progress between the faults.
    async faults() {
      for (let rounds = 3 + cluster.rng.int(3); rounds > 0; rounds--) {
        await cluster.clock.latency(2 * sessionTimeoutMs)
        await cluster.injectFault()
      }
    },
    async setUp() {
      const request = { topics, timeoutMs: 1000, validateOnly: false }
      await new KafkaClient(cluster).call(createTopics, 7, request, [
        ...writeErrors,
        'topicAlreadyExists',
      ])
    },
  }
}

async function untilTransactionsEnd(cluster: ServiceCluster): Promise<void> {
  const { broker } = await cluster.pick()
  await broker.fresh()
  while ([...broker.transactions.open()].length > 0) await cluster.clock.sleep(100)
  const admin = new KafkaClient(cluster)
  const listed = await admin.call(
    listTransactions,
    1,
    { states: ['Ongoing'], producerIds: [] },
    transactionErrors,
  )
  check(listed.body.transactions.length === 0, 'a transaction is listed after its end')
  const topics = allPartitions.map(({ index, name }) => ({ name, partitions: [index] }))
  const { body } = await admin.call(describeProducers, 0, { topics }, leaderErrors)
  const producers = body.topics.flatMap(({ partitions }) =>
    partitions.flatMap(each => each.producers),
  )
  check(
    producers.every(each => each.transactionStartOffset < 0),
    'a partition has a hanging transaction',
  )
}
