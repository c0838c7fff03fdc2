// Helpers shared by the transaction APIs.

import { LogloomError } from '../../wire/errors.ts'
import { kafkaTransactionalId, sharedTransactionalId } from '../service/producer-owner.ts'
import type { TransactionalProducer } from '../state/transactions/commands.ts'
import type { RequestContext } from './api-handler.ts'
import { ApiError, kafkaCodeOf, kafkaError } from './errors.ts'

/** The producer's identity in the log, where transactional ids are scoped by owner. @throws AUTHORIZATION_FAILED */
export function producerOf(
  { caller, context }: RequestContext,
  { producerEpoch, producerId, transactionalId: id }: TransactionalProducer,
): TransactionalProducer {
  caller.access?.require('transactionalId', id, 'write')
  const own = kafkaTransactionalId(caller.principal, id)
  const isOwn = context.broker.producer(producerId)?.transactionalId === own
  const shared = isOwn ? undefined : sharedTransactionalId(context, caller.principal, id)
  return { transactionalId: shared ?? own, producerId, producerEpoch }
}

/** These map to COORDINATOR_NOT_AVAILABLE, so that clients find the coordinator again and retry. */
const transientCodes: ReadonlySet<string> = new Set([
  'THROTTLED',
  'SHUTTING_DOWN',
  'LOG_UNAVAILABLE',
  'UNSUPPORTED_VERSION',
  'OUTCOME_UNKNOWN',
  'TIMEOUT',
])

/** `supportsFenced`: this request version has the fatal PRODUCER_FENCED code. */
export function transactionCodeOf(
  ctx: RequestContext,
  error: unknown,
  supportsFenced: boolean,
): number {
  if (!(error instanceof LogloomError)) {
    if (!(error instanceof ApiError)) ctx.context.onInternalError(error, 'kafka transaction')
    return kafkaCodeOf(error)
  }
  if (error.code === 'PRODUCER_FENCED' && supportsFenced) return kafkaError.producerFenced
  if (error.code === 'UNKNOWN_PRODUCER') return kafkaError.invalidProducerIdMapping
  if (transientCodes.has(error.code)) return kafkaError.coordinatorNotAvailable
  return kafkaCodeOf(error)
}
