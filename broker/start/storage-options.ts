// Applies changed options of `storage`, such as encryption or the flush interval. Options belong to a segment's spec,
// so they take effect with a new segment.

import { locationOf } from '../../loglets/s3/s3-address.ts'
import { formatSpec, isStriped, parseSpec } from '../../loglets/spec.ts'
import type { Broker } from '../broker.ts'
import type { BrokerLogger } from '../core/host/logger.ts'

/** Leaves a log alone that an operator has switched to another loglet. Never rejects. */
export async function applyStorageOptions(
  broker: Pick<Broker, 'health' | 'switchLog'>,
  storage: string,
  logger: BrokerLogger,
): Promise<void> {
  const { loglet } = broker.health()
  const current = parseSpec(loglet)
  if (isStriped(current) || locationOf(loglet) !== locationOf(storage)) return
  if (formatSpec(current) === formatSpec(parseSpec(storage))) return
  await broker.switchLog(storage).catch(({ message }: Error) => {
    const hint = 'run `logloom log switch` with the same address once the problem is fixed'
    logger.warn({ loglet, error: message, hint }, 'the changed options of storage were not applied')
  })
}
