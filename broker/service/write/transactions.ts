// Admin operations on open transactions, each of which holds back the last stable offset.

import type { TransactionDescription } from '../../../wire/responses/broker.ts'
import type { PartitionOffset } from '../../../wire/responses/positions.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import type { Transaction } from '../../core/state/transactions/transaction.ts'
import type { HandlerContext, OpHandler } from '../context.ts'
import { acceptedOrThrow } from '../propose.ts'
import type { Requests } from '../requests.ts'
import { checkListLimit } from '../validation.ts'
import { clientTransactionalId, ownerIn } from './producer-owner.ts'

const transactionsListedMax = 1000
const partitionsListedMax = 10

/** Oldest first. @throws INVALID_REQUEST */
export const listTransactions: OpHandler<'listTransactions'> = async (
  { broker },
  { limit = transactionsListedMax },
) => {
  checkListLimit(limit, transactionsListedMax, 'transactionsListedMax')
  await broker.fresh()
  const rows: TransactionDescription[] = []
  for (const transaction of broker.transactions.open()) {
    if (rows.length === limit) break
    rows.push(describe(broker, transaction))
  }
  return { total: broker.transactions.openCount, transactions: rows }
}

function describe(
  broker: HandlerContext['broker'],
  transaction: Transaction,
): TransactionDescription {
  const { commits, number, places, producerId, startedAt, timeoutMs, transactionalId } = transaction
  const owner = ownerIn(transactionalId)
  const listed: PartitionOffset[] = []
  for (const { first: offset, partition, topicId } of places.values()) {
    if (listed.length === partitionsListedMax) break
    const topic = broker.topicById(topicId)?.name
    if (topic !== undefined && offset >= 0) listed.push({ topic, partition, offset })
  }
  return {
    transaction: number,
    transactionalId: clientTransactionalId(transactionalId),
    ...(owner === undefined ? {} : { owner }),
    producerId,
    producerEpoch: broker.producer(producerId)?.epoch ?? 0,
    startedAt,
    timeoutMs,
    partitions: places.size,
    places: listed,
    groups: [...commits.keys()],
  }
}

/** Aborts a transaction and fences its producer. `aborted` is false if it had already ended. */
export async function abortTransaction(
  { broker }: HandlerContext,
  { transaction: number }: Requests['abortTransaction'],
): Promise<ServiceResponse<'abortTransaction'>> {
  await broker.fresh()
  for (const { number: transaction, transactionalId } of broker.transactions.open()) {
    if (transaction !== number) continue
    const command = { transactionalId, transaction, isOverdue: false }
    const decision = await broker.propose({ type: 'abortTransaction', ...command })
    if (!decision.ok && decision.code === 'INVALID_TXN_STATE') break
    acceptedOrThrow(decision)
    return { aborted: true }
  }
  return { aborted: false }
}
