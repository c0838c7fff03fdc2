// InitProducerId: allocates a producer id and epoch for idempotence and transactions. Kafka and native producers share
// ids, epochs and sequence numbers.

import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import { initProducerId as api } from '../../../wire/kafka/messages/transactions.ts'
import { initProducer } from '../../service/admin/topic-admin.ts'
import type { ClusterContext } from '../../service/context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import {
  idsToInitialize,
  kafkaTransactionalId,
  ownerIn,
} from '../../service/write/producer-owner.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'
import { transactionCodeOf } from '../transactional.ts'

type Request = RequestOf<typeof api>

export const initProducerId = defineHandler({
  api,
  versions: [0, 5],
  category: 'admin',
  async handle(ctx: RequestContext<ClusterContext>, request) {
    const { producerEpoch, producerId, transactionalId } = request
    if (transactionalId !== null)
      ctx.caller.access?.require('transactionalId', transactionalId, 'write')
    try {
      if (producerId < 0 !== producerEpoch < 0)
        invalidRequest('producer id and epoch must be set together')
      const identity =
        transactionalId === null
          ? // Without a transactional id there is nothing to resume, so an older identity is ignored.
            await initProducer(ctx.context, {}, ctx.caller)
          : await initTransactions(ctx, request, transactionalId)
      return {
        errorCode: 0,
        producerId: Number(identity['producerId']),
        producerEpoch: Number(identity['producerEpoch']),
      }
    } catch (error) {
      return { errorCode: transactionCodeOf(ctx, error, ctx.version >= 4) }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

async function initTransactions(
  ctx: RequestContext,
  request: Request,
  id: string,
): Promise<Readonly<Record<string, unknown>>> {
  const { caller, context } = ctx
  const { transactionMaxTimeoutMs: max } = ctx.context.settings
  const { transactionTimeoutMs: timeoutMs } = request
  if (id === '') invalidRequest('the transactional id is empty')
  if (timeoutMs <= 0 || timeoutMs > max)
    throw new ApiError(
      kafkaError.invalidTransactionTimeout,
      `invalid transaction timeout of ${timeoutMs} ms: use 1 to ${max} (transactionMaxTimeoutMs)`,
    )
  const identity = identityOf(request)
  const own = kafkaTransactionalId(caller.principal, id)
  let result = {}
  for (const transactionalId of await idsToInitialize(
    context,
    caller,
    id,
    own,
    identity.producerId,
  )) {
    const owner = ownerIn(transactionalId)
    const decision = await proposeOrThrow(context, {
      type: 'initTransactions',
      transactionalId,
      timeoutMs,
      ...identity,
      ...(owner === undefined ? {} : { owner }),
    })
    result = decision.result ?? {}
  }
  return result
}

function identityOf({
  producerEpoch,
  producerId,
}: Request): Partial<Pick<Request, 'producerId' | 'producerEpoch'>> {
  return producerId < 0 ? {} : { producerId, producerEpoch }
}
