// TxnOffsetCommit: commits a group's offsets as part of a transaction.

import { txnOffsetCommit as api } from '../../../wire/kafka/messages/transactions.ts'
import type { ClusterContext, GroupContext } from '../../service/context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { partitionErrors } from '../by-topic.ts'
import { producerOf, transactionCodeOf } from '../transactional.ts'
import { handleCommit } from './offsets.ts'

/** From this version, the group is added to the transaction implicitly (KIP-890). */
const implicitAddSince = 5

export const txnOffsetCommit = defineHandler({
  api,
  versions: [0, 5],
  category: 'group',
  handle(ctx: RequestContext<GroupContext & ClusterContext>, request) {
    const producer = producerOf(ctx, request)
    return handleCommit(ctx, request, {
      isTransactional: true,
      propose: async commit => {
        const joins = ctx.version >= implicitAddSince
        await proposeOrThrow(ctx.context, {
          type: 'addOffsetsToTransaction',
          ...producer,
          ...commit,
          joins,
        })
      },
      codeOf: error => transactionCodeOf(ctx, error, false),
    })
  },
  errorResponse: (request, errorCode) => partitionErrors(request, errorCode),
})
