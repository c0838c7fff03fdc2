// Metadata, FindCoordinator: discovery of brokers, partition leaders and coordinators.

import { allSliced, mapSliced } from '../../../wire/async/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import {
  findCoordinator as findCoordinatorApi,
  metadata as metadataApi,
  operationsOmitted,
} from '../../../wire/kafka/messages/cluster.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { appendOrTimeout } from '../../service/read/fetch.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import type { BrokerNode } from '../cluster-metadata.ts'
import { kafkaCodeOf, kafkaError } from '../errors.ts'
import { firstSlot, type PartitionReplicas } from '../partition-placement.ts'
import { type ReplicasAt, replicasForClient } from '../rack-metadata.ts'

type Request = RequestOf<typeof metadataApi>
type Topic = ResponseOf<typeof metadataApi>['topics'][number]

export const metadata = defineHandler({
  api: metadataApi,
  versions: [0, 13],
  category: 'admin',
  async handle(ctx, request) {
    const { metadata, localEndpoint, version } = ctx
    const brokers = metadata.brokers(localEndpoint)
    const placement = metadata.placement(brokers)
    const replicasAt = replicasForClient(ctx, placement)
    // In version 0, an empty list means all topics.
    const isAll = request.topics === null || (version === 0 && request.topics.length === 0)
    const topics = isAll
      ? await allTopics(ctx, replicasAt, request)
      : await allSliced(request.topics ?? [], topic =>
          describeRequested(ctx, replicasAt, topic, request),
        )
    return {
      brokers,
      clusterId: metadata.clusterId,
      // Any broker can act as the controller.
      controllerId: placement.leaderId(firstSlot('controller')),
      topics,
      clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
        ? authorizedOperations(ctx.caller.access, 'cluster')
        : operationsOmitted,
    }
  },
  errorResponse: (_, errorCode) => ({ brokers: [], topics: [], errorCode }),
})

async function allTopics(
  ctx: RequestContext,
  replicasAt: ReplicasAt,
  request: Request,
): Promise<readonly Topic[]> {
  const { broker } = ctx.context
  const { access } = ctx.caller
  // If the log is unreachable, serve possibly stale metadata.
  await broker
    .fresh()
    .catch(logUnexpected(ctx.context.logger, 'check the log tail', unavailableCodes))
  const visible = [...broker.topics()].filter(
    ({ name }) => access === undefined || access.mayDescribe('topic', name),
  )
  return mapSliced(visible, topic => describe(ctx, replicasAt, topic, request))
}

async function describeRequested(
  ctx: RequestContext,
  replicasAt: ReplicasAt,
  { name, topicId }: NonNullable<Request['topics']>[number],
  request: Request,
): Promise<Topic> {
  const { caller } = ctx
  try {
    const byId = name === null ? await ctx.topics.findById(topicId) : undefined
    const topicName = byId?.name ?? String(name)
    caller.access?.require('topic', topicName, 'describe')
    const creator = request.allowAutoTopicCreation ? caller : undefined
    return describe(ctx, replicasAt, byId ?? (await ctx.topics.find(topicName, creator)), request)
  } catch (error) {
    reportError(ctx, 'metadata', error)
    return { errorCode: kafkaCodeOf(error), name, topicId, partitions: [] }
  }
}

function describe(
  { caller, metadata }: RequestContext,
  replicasAt: ReplicasAt,
  topic: TopicState,
  { includeTopicAuthorizedOperations }: Request,
): Topic {
  const first = firstSlot(topic.name)
  return {
    errorCode: 0,
    name: topic.name,
    topicId: metadata.topicId(topic),
    topicAuthorizedOperations: includeTopicAuthorizedOperations
      ? authorizedOperations(caller.access, 'topic', topic.name)
      : operationsOmitted,
    partitions: topic.partitions.map(({ partition }) =>
      describePartition(partition, replicasAt(first + partition)),
    ),
  }
}

export function describePartition(index: number, replicas: PartitionReplicas) {
  const { leaderId, replicaNodes, isrNodes, offlineReplicas } = replicas
  return { errorCode: 0, index, leaderId, leaderEpoch: 0, replicaNodes, isrNodes, offlineReplicas }
}

/** First version with batched keys (KIP-699). */
const batchedSince = 4

export const findCoordinator = defineHandler({
  api: findCoordinatorApi,
  versions: [0, 6],
  category: 'admin',
  async handle(ctx, { key, keyType, keys }) {
    const { context, metadata, localEndpoint, version } = ctx
    // Catch up first, so that all brokers name the same coordinator. If that fails, use the local state.
    await context.broker
      .fresh()
      .catch(logUnexpected(context.logger, 'check the log tail', unavailableCodes))
    if (version < batchedSince && keyType === groupKey && checkKey(ctx, keyType, key) === 0)
      await awaitCoordinator(ctx, key)
    const brokers = metadata.brokers(localEndpoint)
    const find = (name: string): CoordinatorResult => {
      const errorCode = checkKey(ctx, keyType, name)
      if (errorCode !== 0) return noCoordinator(errorCode)
      // Any live broker can coordinate transactions.
      const node =
        keyType === transactionKey
          ? metadata.leader(brokers, name)
          : metadata.coordinator(brokers, name)
      return node === undefined
        ? noCoordinator(kafkaError.coordinatorNotAvailable)
        : { errorCode: 0, ...node }
    }
    if (version < batchedSince) return find(key)
    return {
      errorCode: 0,
      coordinators: await mapSliced(keys, name => ({ key: name, ...find(name) })),
    }
  },
  errorResponse: ({ keys }, errorCode) => ({
    ...noCoordinator(errorCode),
    coordinators: keys.map(key => ({ key, ...noCoordinator(errorCode) })),
  }),
})

const groupKey = 0
const transactionKey = 1
/** Three such waits outlast the session of a broker that has stopped responding. */
const failoverWaitMs = 6000
const failoverPollMs = 100

/**
 * Delays librdkafka's request during a failover. After three errors within half a second, its producer stops retrying,
 * and `send_offsets_to_transaction` hangs. A consumer keeps retrying, and its fetches must not queue behind this.
 */
async function awaitCoordinator(ctx: RequestContext, group: string): Promise<void> {
  const { call, caller, context, large, localEndpoint, metadata } = ctx
  if (!caller.isLibrdkafka || caller.hasFetched) return
  const { clock } = context.broker
  const start = clock.now()
  while (metadata.coordinator(metadata.brokers(localEndpoint), group) === undefined) {
    if (caller.isClosing || !large.mayWait || clock.now() - start >= failoverWaitMs) break
    await large.withoutPermit(appendOrTimeout(context, caller, [], failoverPollMs))
  }
  call.parkedMs += clock.now() - start
}

interface CoordinatorResult extends Omit<BrokerNode, 'rack'> {
  readonly errorCode: number
}

const noCoordinator = (errorCode: number): CoordinatorResult => ({
  errorCode,
  nodeId: -1,
  host: '',
  port: -1,
})

/** Validates the key type and checks the describe permission. @returns an error code, or 0 */
function checkKey({ caller }: RequestContext, keyType: number, name: string): number {
  if (keyType !== groupKey && keyType !== transactionKey) return kafkaError.invalidRequest
  if (
    keyType === transactionKey &&
    caller.access?.may('transactionalId', name, 'describe') === false
  )
    return kafkaError.transactionalIdAuthorizationFailed
  const isDenied = keyType === groupKey && caller.access?.may('group', name, 'describe') === false
  return isDenied ? kafkaError.groupAuthorizationFailed : 0
}
