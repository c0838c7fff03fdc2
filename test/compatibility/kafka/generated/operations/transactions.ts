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
import { noteGroupState } from './group-admin.ts'
import { type Commit, commitFields, noteChanges } from './offsets.ts'
import {
  adoptIdentity,
  identityOf,
  noteWrite,
  type ProducerStep,
  producerClient,
} from './producers.ts'

/** From this version, EndTxn bumps the epoch (KIP-890). */
const epochBumpSince = 5

export async function addToTransaction(
  clients: Clients,
  step: ProducerStep & { readonly partitions: readonly TopicPartition[] },
) {
  const sender = senderOf(clients, step)
  if (sender === undefined) return undefined
  for (const at of step.partitions) clients.partition(at).hasMarkers = true
  // From now on, a deletion affects the transaction.
  clients.transaction(sender.transactionalId)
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
  const client = producerClient(step)
  const response = await clients.connections.request(txnOffsetCommit, step.version, request, client)
  const codes = response.topics.flatMap(({ partitions }) => partitions.map(each => each.errorCode))
  noteWrite(clients, sender.transactionalId, codes.includes(0))
  const keys = noteChanges(
    clients,
    step.group,
    step.offsets.map(({ at }) => at),
    sender.transactionalId,
  )
  for (const key of codes.includes(0) ? keys : [])
    clients.transaction(sender.transactionalId).pending.add(key)
  await noteGroupState(clients, step.group)
  return response
}

export async function endTransaction(
  clients: Clients,
  step: ProducerStep & { readonly commits: boolean },
) {
  const { commits, producer, version } = step
  const sender = senderOf(clients, step)
  if (sender === undefined) return undefined
  // After an error, a client must abort. The steps commit anyway, as long as there is something to commit.
  const { hasAcceptedWrite, hasRejectedWrite } = clients.transaction(sender.transactionalId)
  const mustAbort = version >= epochBumpSince && hasRejectedWrite && !hasAcceptedWrite
  const request = { ...sender, committed: commits && !mustAbort }
  noteTransactions(clients, [sender.transactionalId])
  if (step.isLate ?? clients.producers.get(producer)?.isFenced)
    clients.facts.add('the epoch is not current')
  const response = await clients.connections.request(endTxn, version, request, producerClient(step))
  await markerBarrier(clients, sender.transactionalId)
  if (response.errorCode === 0 && step.isLate !== true)
    clients.transactions.delete(sender.transactionalId)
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
  if (found.state !== 'Ongoing') clients.facts.add('the transaction is not open')
  noteTransactions(clients, request.transactionalIds)
  return { ...found, producerEpoch: clients.comparableEpoch(found.producerId, found.producerEpoch) }
}

export function listTransactions(clients: Clients, step: { readonly states: readonly string[] }) {
  noteTransactions(clients, [...clients.transactions.keys()])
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

function noteTransactions(clients: Clients, transactionalIds: readonly string[]): void {
  for (const id of transactionalIds) {
    const { hasDeletedTopic, hasRejectedWrite } = clients.transaction(id)
    if (hasRejectedWrite) clients.facts.add('the transaction has a rejected write')
    if (hasDeletedTopic) clients.facts.add('a topic was deleted during the transaction')
  }
}

function senderOf(clients: Clients, step: ProducerStep) {
  const { transactionalId = null } = clients.producers.get(step.producer) ?? {}
  const identity = identityOf(clients, step)
  if (transactionalId === null || identity === undefined) return undefined
  return { transactionalId, producerId: identity.producerId, producerEpoch: identity.producerEpoch }
}
