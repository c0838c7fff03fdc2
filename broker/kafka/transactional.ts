// Helpers shared by the transaction APIs.

import { LogloomError } from '../../wire/errors.ts'
import type { TransactionalProducer } from '../core/state/transactions/commands.ts'
import { kafkaTransactionalId, sharedTransactionalId } from '../service/write/producer-owner.ts'
import type { RequestContext } from './api-handler.ts'
import { ApiError, coordinatorCode, kafkaCodeOf, kafkaError } from './errors.ts'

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

/** From this version of EndTxn and TxnOffsetCommit, clients understand TRANSACTION_ABORTABLE. */
const abortableSince = 4

/** The connections for which {@link reportRecovery} has logged a warning. */
const reported = new WeakSet<RequestContext['caller']>()

/** Logs why a transaction has failed after a recovery, once per connection. Most responses have no message. */
export function reportRecovery(
  { caller, clientId, context }: RequestContext,
  error: unknown,
): void {
  if (!(error instanceof LogloomError) || reported.has(caller)) return
  if (error.code !== 'UNKNOWN_PRODUCER' && !('outcome' in error.details)) return
  reported.add(caller)
  const fields = { address: caller.address, client: clientId, reason: error.message }
  context.logger.warn(fields, 'rejected a Kafka transaction')
}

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
  reportRecovery(ctx, error)
  if (error.details['outcome'] === 'aborted') {
    // INVALID_TXN_STATE is fatal. Older clients can abort after UNKNOWN_PRODUCER_ID (KIP-360).
    return ctx.version >= abortableSince
      ? kafkaError.transactionAbortable
      : kafkaError.unknownProducerId
  }
  if (error.code === 'PRODUCER_FENCED' && supportsFenced) return kafkaError.producerFenced
  if (error.code === 'UNKNOWN_PRODUCER') return kafkaError.invalidProducerIdMapping
  return coordinatorCode(kafkaCodeOf(error))
}
