import { type Idle, idleIf } from '../../host/background-tasks.ts'
import { deletionWaitMs } from '../../state/time/clock-wait.ts'
import { hasMovedTimes } from '../../state/time/corrections.ts'
import type { ClockGuard } from './clock-guard.ts'

type Task = (signal: AbortSignal) => Promise<void>

/**
 * Returns a periodic task that runs `scan` on the maintenance leader, once after each correction of log time. After a
 * jump back, `mustWait` can postpone it. A new process repeats a recent scan, because the last one may have failed.
 */
export function afterCorrection(
  broker: { readonly clockGuard: ClockGuard; readonly isLeader: boolean },
  mustWait: (guard: ClockGuard) => boolean,
  scan: Task,
): (signal: AbortSignal) => Promise<Idle | undefined> {
  const { clockGuard } = broker
  const { corrections, now } = clockGuard
  const isRecent = corrections.all.some(
    each => hasMovedTimes(each) && now < Math.max(each.from, each.to) + deletionWaitMs,
  )
  let scannedEpoch = isRecent ? 0 : corrections.epoch
  return async signal => {
    const { all, epoch } = corrections
    const last = all.findLast(each => each.lsn > scannedEpoch && hasMovedTimes(each))
    if (!broker.isLeader || last === undefined || clockGuard.isLogAhead)
      return idleIf(last === undefined)
    if (last.to < last.from && mustWait(clockGuard)) return undefined
    await scan(signal)
    scannedEpoch = epoch
    return undefined
  }
}
