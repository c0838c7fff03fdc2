// Follows the tail of a shared log, so that other brokers' entries are applied even when this broker is idle.

import type { Lsn } from '../../loglets/contract.ts'
import type { Clock } from '../../loglets/ports/ports.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { logUnexpected } from '../host/background-proposals.ts'
import { LogThrottle } from '../host/log-throttle.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Applier } from './applier.ts'
import { isTransient } from './unavailable.ts'

const retryMs = 50

/** Runs until the signal is aborted. Never rejects. */
export async function followTail(
  log: VirtualLog,
  applier: Applier,
  clock: Clock,
  logger: BrokerLogger | undefined,
  signal: AbortSignal,
): Promise<void> {
  const throttle = new LogThrottle(clock)
  const report = logUnexpected(logger, 'follow the log tail', [])
  while (!signal.aborted) {
    try {
      // `tail` counts positions, so the first unknown one is `tail` itself.
      applier.advance(await log.waitTail(applier.tail as Lsn, signal))
    } catch (error) {
      // If the last segment is unavailable, the next append will detect that and reconfigure the log.
      if (!signal.aborted && !isTransient(error) && throttle.isDue) report(error)
      await sleepUnless(clock, retryMs, signal)
    }
  }
}
