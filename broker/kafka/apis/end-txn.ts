// EndTxn: commits or aborts a transaction. From version 5, this bumps the producer epoch, which fences late requests of
// the finished transaction (KIP-890).

import { endTxn as api } from '../../../wire/kafka/messages/transactions.ts'
import { isOpen } from '../../core/state/transactions/transaction.ts'
import { abortIfLost } from '../../service/lost-transactions.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { defineHandler } from '../api-handler.ts'
import { producerOf, transactionCodeOf } from '../transactional.ts'

const epochBumpSince = 5

export const endTxn = defineHandler({
  api,
  versions: [0, 5],
  category: 'admin',
  async handle(ctx, request) {
    const { broker } = ctx.context
    const producer = producerOf(ctx, request)
    const bumps = ctx.version >= epochBumpSince
    try {
      // Other brokers may have handled earlier requests of this transaction.
      await broker.fresh()
      const current = broker.transactions.get(producer.producerId)
      const lostEnd = request.committed ? broker.findLostEnd() : 0
      if (lostEnd > 0 && isOpen(current)) await abortIfLost(ctx.context, [current], lostEnd)
      const { result } = await proposeOrThrow(ctx.context, {
        type: 'endTransaction',
        ...producer,
        commits: request.committed,
        transaction: isOpen(current) ? current.number : 0,
        bumps,
      })
      if (!bumps) return { errorCode: 0 }
      return {
        errorCode: 0,
        producerId: Number(result?.['producerId']),
        producerEpoch: Number(result?.['producerEpoch']),
      }
    } catch (error) {
      return { errorCode: transactionCodeOf(ctx, error, ctx.version >= 2) }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})
