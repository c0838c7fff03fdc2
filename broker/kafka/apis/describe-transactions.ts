// ListTransactions, DescribeTransactions, DescribeProducers (KIP-664). Principals see their own transactional ids, and
// the shared ones that they may describe. The describe permission on the cluster lists all of them.

import { mapSliced, runSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import {
  describeTransactions as describeApi,
  listTransactions as listApi,
  describeProducers as producersApi,
} from '../../../wire/kafka/messages/transactions.ts'
import { everyone } from '../../core/security/acl.ts'
import { clusterName } from '../../core/security/grant.ts'
import { checkPattern, matchesPattern } from '../../core/state/groups/pattern.ts'
import { sequenceModulus } from '../../core/state/producers/producers.ts'
import type { Steps } from '../../core/state/steps.ts'
import {
  isOpen,
  type Transaction,
  type TransactionState,
} from '../../core/state/transactions/transaction.ts'
import {
  clientTransactionalId,
  kafkaTransactionalId,
  ownerIn,
  ownerName,
  sharedTransactionalId,
} from '../../service/write/producer-owner.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { byTopic, mapPartitions, mapPartitionsAsync } from '../by-topic.ts'
import { kafkaCodeOf, kafkaError } from '../errors.ts'

/** Kafka's state names. Its transient states never occur here. */
const stateNames: Readonly<Record<TransactionState, string>> = {
  empty: 'Empty',
  ongoing: 'Ongoing',
  committed: 'CompleteCommit',
  aborted: 'CompleteAbort',
}
const transientStates = ['PrepareCommit', 'PrepareAbort', 'Dead', 'PrepareEpochFence']
const knownStates: ReadonlySet<string> = new Set([...Object.values(stateNames), ...transientStates])

type ListedTransaction = ResponseOf<typeof listApi>['transactions'][number]

export const listTransactions = defineHandler({
  api: listApi,
  versions: [0, 2],
  category: 'admin',
  async handle(ctx, { durationMs, producerIds, states, transactionalIdPattern }) {
    const { broker } = ctx.context
    await broker.fresh()
    const pattern = transactionalIdPattern ?? ''
    if (!isValidPattern(pattern))
      return { errorCode: kafkaError.invalidRegularExpression, transactions: [] }
    const matches = (each: Transaction): boolean =>
      isVisible(ctx, each.transactionalId) &&
      (states.length === 0 || states.includes(stateNames[each.state])) &&
      (producerIds.length === 0 || producerIds.includes(each.producerId)) &&
      (durationMs < 0 || (isOpen(each) && broker.now - each.startedAt > durationMs)) &&
      (pattern === '' || matchesPattern(pattern, clientTransactionalId(each.transactionalId)))
    const transactions: ListedTransaction[] = []
    // The list can be very long, so yield regularly.
    for (const each of broker.transactions.all()) {
      await yieldIfNeeded()
      const { producerId, state, transactionalId: name } = each
      const transactionalId = clientTransactionalId(name)
      if (matches(each))
        transactions.push({ transactionalId, producerId, state: stateNames[state] })
    }
    const unknownStates = states.filter(state => !knownStates.has(state))
    return { errorCode: 0, unknownStates, transactions }
  },
  errorResponse: (_, errorCode) => ({ errorCode, transactions: [] }),
})

type DescribedTransaction = ResponseOf<typeof describeApi>['transactions'][number]

export const describeTransactions = defineHandler({
  api: describeApi,
  versions: [0, 0],
  category: 'admin',
  async handle(ctx, { transactionalIds }) {
    await ctx.context.broker.fresh()
    return { transactions: await mapSliced(transactionalIds, id => describe(ctx, id)) }
  },
  errorResponse: ({ transactionalIds }, errorCode) => ({
    transactions: transactionalIds.map(transactionalId => ({ errorCode, transactionalId })),
  }),
})

function describe(
  { caller, context }: RequestContext,
  transactionalId: string,
): DescribedTransaction {
  const { broker } = context
  if (caller.access?.mayDescribe('transactionalId', transactionalId) === false)
    return { errorCode: kafkaError.transactionalIdAuthorizationFailed, transactionalId }
  const shared = sharedTransactionalId(context, caller.principal, transactionalId)
  const producer =
    (shared === undefined ? undefined : broker.producerNamed(shared)) ??
    broker.producerNamed(kafkaTransactionalId(caller.principal, transactionalId))
  const found = producer === undefined ? undefined : broker.transactions.get(producer.id)
  if (producer === undefined || found === undefined)
    return { errorCode: kafkaError.transactionalIdNotFound, transactionalId }
  const topics = byTopic(broker, found.places.values())
    .map(([{ name }, partitions]) => ({ name, partitions }))
    .filter(({ name }) => caller.access?.mayDescribe('topic', name) !== false)
  return {
    errorCode: 0,
    transactionalId,
    state: stateNames[found.state],
    transactionTimeoutMs: found.timeoutMs,
    startTimeMs: isOpen(found) ? found.startedAt : -1,
    producerId: producer.id,
    producerEpoch: producer.epoch,
    topics,
  }
}

type PartitionProducers = ResponseOf<typeof producersApi>['topics'][number]['partitions'][number]

export const describeProducers = defineHandler({
  api: producersApi,
  versions: [0, 0],
  category: 'admin',
  async handle(ctx, { topics }) {
    await ctx.context.broker.fresh()
    const writers = await runSliced(findWriters(ctx, topics))
    return {
      topics: await mapPartitionsAsync(topics, (name, index) =>
        producersOf(ctx, writers, name, index),
      ),
    }
  },
  errorResponse: ({ topics }: RequestOf<typeof producersApi>, errorCode) => ({
    topics: mapPartitions(topics, index => ({ index, errorCode })),
  }),
})

/** By `TOPIC-ID/PARTITION`, then by producer id. */
type Writers = Map<string, Map<number, NonNullable<PartitionProducers['producers']>[number]>>

/** The state is ordered by producer, so one scan serves all partitions of a request. */
function* findWriters(
  { caller, context: { broker } }: RequestContext,
  topics: RequestOf<typeof producersApi>['topics'],
): Steps<Writers> {
  const writers: Writers = new Map()
  for (const { name, partitions } of topics) {
    const topic = broker.topicByName(name)
    if (topic === undefined || caller.access?.may('topic', name, 'read') === false) continue
    for (const index of partitions)
      if (topic.partitions[index] !== undefined) writers.set(`${topic.id}/${index}`, new Map())
    yield
  }
  if (writers.size === 0) return writers
  for (const lanes of broker.producerLanes()) {
    for (const lane of lanes) {
      const { topicId, partition, producerId, epoch, next, size } = lane
      if (size === 0) continue
      writers.get(`${topicId}/${partition}`)?.set(producerId, {
        producerId,
        producerEpoch: epoch,
        lastSequence: (next + sequenceModulus - 1) % sequenceModulus,
        lastTimestamp: lane.appendedAt(size - 1)?.timestamp ?? -1,
      })
    }
    yield
  }
  return writers
}

async function producersOf(
  ctx: RequestContext,
  writers: Writers,
  name: string,
  index: number,
): Promise<PartitionProducers> {
  const { caller, context } = ctx
  const { broker } = context
  try {
    caller.access?.require('topic', name, 'read')
    const topic = await ctx.topics.find(name)
    const partition = await ctx.topics.findPartition(topic, index)
    const producers = new Map(writers.get(`${topic.id}/${index}`))
    for (const [producerId, transactionStartOffset] of broker.transactions.openAt(partition))
      producers.set(producerId, {
        ...producers.get(producerId),
        producerId,
        producerEpoch: broker.producer(producerId)?.epoch ?? 0,
        lastTimestamp: broker.producer(producerId)?.lastSeen ?? -1,
        transactionStartOffset,
      })
    return { index, errorCode: 0, producers: [...producers.values()] }
  } catch (error) {
    reportError(ctx, 'DescribeProducers', error)
    const errorMessage = error instanceof LogloomError ? error.message : null
    return { index, errorCode: kafkaCodeOf(error), errorMessage }
  }
}

function isVisible({ caller: { access, principal } }: RequestContext, name: string): boolean {
  if (access === undefined || access.may('cluster', clusterName, 'describe')) return true
  const id = clientTransactionalId(name)
  const owner = ownerIn(name)
  const isShared = owner === everyone && principal.scope === undefined && access.isGoverned(id)
  return (isShared || owner === ownerName(principal)) && access.mayDescribe('transactionalId', id)
}

function isValidPattern(pattern: string): boolean {
  if (pattern === '') return true
  try {
    checkPattern(pattern)
    return true
  } catch {
    return false
  }
}
