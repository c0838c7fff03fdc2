// Aborts the open Kafka transactions that may have batches in a sealed range which is lost. The state has applied such
// a range, so no recovery fences them, and the rest of one could commit.

import type { Transaction } from '../core/state/transactions/transaction.ts'
import type { HandlerContext } from './context.ts'

/** Aborts those that have a batch below the log position `lostEnd`. */
export async function abortIfLost(
  { broker, logger }: HandlerContext,
  open: readonly Transaction[],
  lostEnd: number,
): Promise<void> {
  const isAffected = ({ places }: Transaction): boolean =>
    [...places.values()].some(({ first, partition, topicId }) => {
      const state = broker.topicById(topicId)?.partitions[partition]
      const [entry] = state === undefined || first < 0 ? [] : broker.entriesFrom(state, first)
      return entry !== undefined && entry.effectLsn < lostEnd
    })
  const aborts = open.filter(isAffected).map(async ({ number: transaction, transactionalId }) => {
    const { ok } = await broker.propose({
      type: 'abortTransaction',
      transactionalId,
      transaction,
      isOverdue: false,
    })
    // Otherwise it has ended meanwhile.
    if (!ok) return
    const hint = 'create a new producer, and run the transaction again'
    logger.warn({ transactionalId, hint }, 'aborted a Kafka transaction whose records may be lost')
  })
  await Promise.all(aborts)
}
