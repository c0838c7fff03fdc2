// Steps of plain, idempotent and transactional producers: initialization and Produce.

import { produce as produceApi } from '../../../../../wire/kafka/messages/records.ts'
import {
  describeTransactions,
  initProducerId,
} from '../../../../../wire/kafka/messages/transactions.ts'
import { batchOf } from '../../../../support/kafka/batches.ts'
import { codecs } from '../../../../support/kafka/codecs.ts'
import { markerBarrier } from '../barriers.ts'
import type { Clients, TopicPartition } from '../clients.ts'
import { timeoutMs } from '../connections.ts'

export interface Batch {
  readonly at: TopicPartition
  readonly count: number
  /** Milliseconds after the first timestamp of the sequence. */
  readonly time: number
  readonly kind?: 'gzip' | 'keyless'
}

type SentBatch = Batch & { readonly baseSequence: number }

export interface Identity {
  readonly producerId: number
  readonly producerEpoch: number
  /** The batches that were acknowledged with this epoch. */
  readonly sent: SentBatch[]
}

export interface Producer {
  readonly transactionalId: string | null
  readonly current: Identity
  /** The identity before the last epoch bump, for late requests and retries. */
  readonly former: Identity | undefined
  /** True once its transactional id was initialized again. */
  isFenced?: true
}

export interface ProducerStep {
  readonly version: number
  readonly producer: number
  /** The request has the producer's former identity. */
  readonly isLate?: true
}

/** Longer than any sequence. */
const transactionTimeoutMs = 600_000
const transactionalBit = 16
const unknownPartition = 3
/** INVALID_TXN_STATE and TRANSACTION_ABORTABLE. */
const outsideCodes: readonly unknown[] = [48, 120]

export interface InitProducer extends ProducerStep {
  readonly transactionalId: number | null
  /** The request has the producer's identity, to bump its epoch (KIP-360). */
  readonly resumes: boolean
}

export async function initProducer(clients: Clients, step: InitProducer) {
  const id = step.transactionalId
  const transactionalId = id === null ? null : clients.transactionalId(id)
  const identity = step.resumes ? identityOf(clients, step) : { producerId: -1, producerEpoch: -1 }
  if (identity === undefined) return undefined
  const request = { ...identity, transactionalId, transactionTimeoutMs }
  const client = producerClient(step)
  const before = step.resumes ? await stateOf(clients, transactionalId) : undefined
  const response = await clients.connections.request(initProducerId, step.version, request, client)
  if (transactionalId !== null) await markerBarrier(clients, transactionalId)
  const state = await stateOf(clients, transactionalId)
  if (response.errorCode !== 0)
    return { ...response, hasAborted: before === 'Ongoing' && state !== before }
  for (const other of clients.producers.values()) {
    if (transactionalId !== null && other.transactionalId === transactionalId) other.isFenced = true
  }
  clients.transactions.delete(transactionalId ?? '')
  return { ...response, ...adoptIdentity(clients, step.producer, transactionalId, response), state }
}

async function stateOf(clients: Clients, transactionalId: string | null) {
  if (transactionalId === null) return undefined
  const request = { transactionalIds: [transactionalId] }
  const { transactions } = await clients.connections.request(describeTransactions, 0, request)
  return transactions[0]?.state
}

/** An idempotent producer bumps its epoch itself, without a request. */
export async function bumpEpoch(clients: Clients, { producer }: { readonly producer: number }) {
  const { current, transactionalId } = clients.producers.get(producer) ?? {}
  if (current === undefined || transactionalId !== null) return undefined
  const next = { ...current, producerEpoch: current.producerEpoch + 1 }
  return adoptIdentity(clients, producer, null, next)
}

/** Continues with an identity from a response. @returns it in a comparable form */
export function adoptIdentity(
  clients: Clients,
  producer: number,
  transactionalId: string | null,
  { producerEpoch, producerId }: Omit<Identity, 'sent'>,
) {
  const former = clients.producers.get(producer)?.current
  if (former?.producerId !== producerId || former.producerEpoch !== producerEpoch) {
    const current = { producerId, producerEpoch, sent: [] }
    clients.producers.set(producer, { transactionalId, current, former })
  }
  clients.epochIssued(producerId, producerEpoch)
  return { producerId, producerEpoch: clients.comparableEpoch(producerId, producerEpoch) }
}

export function identityOf(clients: Clients, step: ProducerStep): Identity | undefined {
  const producer = clients.producers.get(step.producer)
  return step.isLate === true ? producer?.former : producer?.current
}

/** Records the outcome of a request that adds records or offsets to a transaction. */
export function noteWrite(clients: Clients, transactionalId: string, isAccepted: boolean): void {
  const transaction = clients.transaction(transactionalId)
  transaction[isAccepted ? 'hasAcceptedWrite' : 'hasRejectedWrite'] = true
  if (transaction.hasDeletedTopic) clients.facts.add('a topic was deleted during the transaction')
}

export function producerClient({ producer }: ProducerStep): string {
  return `producer${producer}`
}

export interface Produce extends ProducerStep {
  readonly batches: readonly Batch[]
  /** The producer has no id. */
  readonly isPlain?: true
  /** Added to the next sequence number. */
  readonly gap?: number
}

export async function produce(clients: Clients, step: Produce) {
  const identity = step.isPlain === true ? undefined : identityOf(clients, step)
  if (identity === undefined && step.isPlain !== true) return undefined
  const batches = step.batches.map(batch => {
    const last = identity?.sent.findLast(({ at }) => at.join() === batch.at.join())
    const next = last === undefined ? 0 : last.baseSequence + last.count
    return { ...batch, baseSequence: Math.max(0, next + (step.gap ?? 0)) }
  })
  const { acknowledged, partitions } = await send(clients, step, identity, batches)
  identity?.sent.push(...acknowledged)
  return { partitions }
}

/** Sends an acknowledged batch again. `age` 0 is the producer's last one. */
export async function retryProduce(
  clients: Clients,
  step: ProducerStep & { readonly age: number },
) {
  const identity = identityOf(clients, step)
  const batch = identity?.sent.at(-1 - (step.age % identity.sent.length))
  if (batch === undefined) return undefined
  return { partitions: (await send(clients, step, identity, [batch])).partitions }
}

async function send(
  clients: Clients,
  step: ProducerStep,
  identity: Identity | undefined,
  batches: readonly SentBatch[],
) {
  const transactionalId =
    identity === undefined ? null : (clients.producers.get(step.producer)?.transactionalId ?? null)
  const topics = clients.byTopic(batches, ({ baseSequence, count, kind, time }, index) => {
    const records = batchOf({
      ...identity,
      ...(kind === 'gzip' && { codec: codecs.gzip }),
      attributes: transactionalId === null ? 0 : transactionalBit,
      keyless: kind === 'keyless',
      time: clients.time + time,
      baseSequence,
      count,
    })
    return { index, records }
  })
  const request = { transactionalId, acks: -1, timeoutMs, topics }
  const client = producerClient(step)
  const response = await clients.connections.request(produceApi, step.version, request, client)
  const acknowledged: SentBatch[] = []
  const partitions = batches.map(batch => {
    const { at, count } = batch
    const result = response.topics
      .find(({ name }) => name === clients.topicName(at[0]))
      ?.partitions.find(({ index }) => index === at[1])
    const state = clients.partition(at)
    if (!state.writers.has(identity?.producerId))
      clients.facts.add('the producer has not written to the partition')
    const key = `${identity?.producerId} ${at.join('/')}`
    if (clients.missedPartitions.has(key)) clients.facts.add('an earlier batch found no partition')
    if (result?.errorCode === unknownPartition) clients.missedPartitions.add(key)
    if (result?.errorCode === 0) clients.missedPartitions.delete(key)
    if (transactionalId !== null) {
      state.hasMarkers = true
      clients.facts.add('the batch is transactional')

      if (state.lateWriters.has(identity?.producerId))
        clients.facts.add('a late batch of the producer was rejected')
      if (outsideCodes.includes(result?.errorCode)) state.lateWriters.add(identity?.producerId)
      noteWrite(
        clients,
        transactionalId,
        result?.errorCode === 0 && result.baseOffset > state.offsets.last,
      )
    }
    if (result?.errorCode !== 0) return { name: at.join('/'), errorCode: result?.errorCode }
    const { baseOffset, logAppendTimeMs, logStartOffset } = result
    const isDuplicate = baseOffset <= state.offsets.last
    state.offsets.append(baseOffset, count)
    state.writers.add(identity?.producerId)
    if (!isDuplicate) state.lateWriters.delete(identity?.producerId)
    if (isDuplicate) clients.facts.add('the batch is a duplicate')
    else acknowledged.push(batch)
    if (!isDuplicate && logAppendTimeMs >= 0) state.hasAppendTime = true
    return {
      ...result,
      name: at.join('/'),
      baseOffset: clients.comparableOffset(at, baseOffset),
      logStartOffset: clients.comparableOffset(at, logStartOffset),
    }
  })
  return { acknowledged, partitions }
}
