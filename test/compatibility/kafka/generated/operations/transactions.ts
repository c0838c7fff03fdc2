// Steps that extend, end and describe transactions.

import {
  addOffsetsToTxn,
  addPartitionsToTxn,
  describeProducers as describeProducersApi,
  describeTransactions,
  endTxn,
  listTransactions as listTransactionsApi,
  txnOffsetCommit,
} from '../../../../../wire/kafka/messages/transactions.ts'
import { markerBarrier } from '../barriers.ts'
import type { Clients, TopicPartition } from '../clients.ts'
import { type Commit, commitFields } from './offsets.ts'
import { adoptIdentity, identityOf, type ProducerStep, producerClient } from './producers.ts'

/** From this version, EndTxn bumps the epoch (KIP-890). */
const epochBumpSince = 5

export async function addToTransaction(
  clients: Clients,
  step: ProducerStep & { readonly partitions: readonly TopicPartition[] },
) {
  const sender = senderOf(clients, step)
  if (sender === undefined) return undefined
  for (const at of step.partitions) clients.partition(at).hasMarkers = true
  const topics = clients.byTopic(
    step.partitions.map(at => ({ at })),
    (_, index) => index,
  )
  const request = { ...sender, topics }
  return clients.connections.request(
    addPartitionsToTxn,
    step.version,
    request,
    producerClient(step),
  )
}

export async function addGroupToTransaction(
  clients: Clients,
  step: ProducerStep & { readonly group: number },
) {
  const sender = senderOf(clients, step)
  if (sender === undefined) return undefined
  const request = { ...sender, groupId: clients.groupId(step.group) }
  return clients.connections.request(addOffsetsToTxn, step.version, request, producerClient(step))
}

export async function commitInTransaction(clients: Clients, step: ProducerStep & Commit) {
  const sender = senderOf(clients, step)
  const commit = commitFields(clients, step)
  if (sender === undefined || commit === undefined) return undefined
  const request = { ...sender, ...commit }
  return clients.connections.request(txnOffsetCommit, step.version, request, producerClient(step))
}

export async function endTransaction(
  clients: Clients,
  step: ProducerStep & { readonly commits: boolean },
) {
  const { commits: committed, producer, version } = step
  const sender = senderOf(clients, step)
  if (sender === undefined) return undefined
  const request = { ...sender, committed }
  const response = await clients.connections.request(endTxn, version, request, producerClient(step))
  await markerBarrier(clients, sender.transactionalId)
  if (response.errorCode !== 0 || version < epochBumpSince) return response
  return { ...response, ...adoptIdentity(clients, producer, sender.transactionalId, response) }
}

export async function describeTransaction(
  clients: Clients,
  step: { readonly transactionalId: number },
) {
  const request = { transactionalIds: [clients.transactionalId(step.transactionalId)] }
  const [found] = (await clients.connections.request(describeTransactions, 0, request)).transactions
  if (found?.errorCode !== 0) return { errorCode: found?.errorCode }
  if (found.state !== 'Ongoing') clients.facts.add('no open transaction')
  return { ...found, producerEpoch: clients.comparableEpoch(found.producerId, found.producerEpoch) }
}

export function listTransactions(clients: Clients, step: { readonly states: readonly string[] }) {
  const transactionalIdPattern = `${clients.prefix}.*`
  const request = { states: step.states, producerIds: [], transactionalIdPattern }
  return clients.connections.request(listTransactionsApi, 2, request)
}

/** Compares the open transactions of a partition, which `kafka-transactions find-hanging` reads. */
export async function describeProducers(clients: Clients, { at }: { readonly at: TopicPartition }) {
  const request = { topics: clients.byTopic([{ at }], (_, index) => index) }
  const response = await clients.connections.request(describeProducersApi, 0, request)
  const { errorCode, producers = [] } = response.topics[0]?.partitions[0] ?? {}
  const open = producers
    .filter(({ transactionStartOffset }) => transactionStartOffset >= 0)
    .sort((a, b) => a.transactionStartOffset - b.transactionStartOffset)
    .map(({ lastSequence, producerEpoch, producerId, transactionStartOffset }) => ({
      producerId,
      lastSequence,
      producerEpoch: clients.comparableEpoch(producerId, producerEpoch),
      transactionStartOffset: clients.comparableOffset(at, transactionStartOffset),
    }))
  return { errorCode, open }
}

function senderOf(clients: Clients, step: ProducerStep) {
  const { transactionalId = null } = clients.producers.get(step.producer) ?? {}
  const identity = identityOf(clients, step)
  if (transactionalId === null || identity === undefined) return undefined
  return { transactionalId, producerId: identity.producerId, producerEpoch: identity.producerEpoch }
}
