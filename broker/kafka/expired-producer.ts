// Handles producers whose ids expired while they were idle (producerIdExpirationMs). Kafka lets them continue with the
// same id, and some clients rely on that: they request an id only at startup.

import { checkProducerOwner, ownerName } from '../service/write/producer-owner.ts'
import type { RequestContext } from './api-handler.ts'

type Context = Pick<RequestContext, 'caller' | 'context'>

/**
 * Checks that the producer id belongs to the caller, and reclaims it for the caller if it has expired. Returns a
 * promise only if this broker does not know the id.
 * @throws UNKNOWN_PRODUCER if the id belongs to another principal or was never issued
 */
export function ensureProducerOwner(
  ctx: Context,
  producerId: number,
  producerEpoch: number,
): Promise<void> | undefined {
  const { caller, context } = ctx
  const owner = ownerName(caller.principal)
  if (owner !== undefined && context.broker.producer(producerId) === undefined)
    return reclaim(ctx, producerId, producerEpoch, owner)
  return checkProducerOwner(context.broker, caller, producerId)
}

async function reclaim(
  { caller, context: { broker } }: Context,
  producerId: number,
  producerEpoch: number,
  owner: string,
): Promise<void> {
  await broker.fresh()
  // Concurrent requests may race here. Only one wins, and the check below rejects real conflicts.
  if (broker.producer(producerId) === undefined)
    await broker.propose({ type: 'initProducer', producerId, producerEpoch, owner })
  await checkProducerOwner(broker, caller, producerId)
}
