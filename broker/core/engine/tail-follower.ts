// Follows the tail of a shared log, so that other brokers' entries are applied even when this broker is idle.

import type { Lsn } from '../../../loglets/contract.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { runSoon } from '../../../loglets/ports/timers.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { sleepUnless } from '../../../wire/async/abortable.ts'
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
  /** The tail that waits to be passed on; 0 if none does. */
  let pending = 0
  const advance = (): void => {
    const tail = pending
    pending = 0
    if (!signal.aborted) applier.advance(tail)
  }
  // Deferred, so that the disk write that came with a tail starts first, and this broker's acks arrive before it.
  const onTail = (tail: number): void => {
    if (tail <= Math.max(pending, applier.tail)) return
    if (pending === 0) runSoon(clock, advance)
    pending = tail
  }
  while (!signal.aborted) {
    try {
      await log.followTail(applier.tail as Lsn, onTail, signal)
    } catch (error) {
      // If the last segment is unavailable, the next append will detect that and reconfigure the log.
      if (!signal.aborted && !isTransient(error) && throttle.isDue) report(error)
      await sleepUnless(clock, retryMs, signal)
    }
  }
}
