import type { ClockGuard } from './clock-guard.ts'

type Task = (signal: AbortSignal) => Promise<void>

/**
 * Returns a periodic task that runs `scan` on the maintenance leader, once after each correction of log time. A new
 * process repeats the scan while deadlines of the previous time may lie ahead, because the last one may have failed.
 */
export function afterCorrection(
  broker: { readonly clockGuard: ClockGuard; readonly isOldest: boolean },
  scan: Task,
): Task {
  const { corrections, now } = broker.clockGuard
  let scannedEpoch = corrections.all.some(({ from }) => from > now) ? 0 : corrections.epoch
  return async signal => {
    const { epoch } = corrections
    if (!broker.isOldest || epoch === scannedEpoch || broker.clockGuard.isLogAhead) return
    await scan(signal)
    scannedEpoch = epoch
  }
}
