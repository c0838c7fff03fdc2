// Timers for periodic checks. Waking a process costs more than most checks do, so their times are rounded down to ticks
// that all checks on a clock share: the multiples of their interval, or whole seconds. No check runs later for that.

import { onFirstAbort } from '../../wire/async/abortable.ts'
import type { Clock } from './ports.ts'
import { TimerBuckets } from './timer-buckets.ts'
import type { CancelTimer, TimerOptions } from './timers.ts'

const tickMsMax = 1000
const bucketsByClock = new WeakMap<Clock, TimerBuckets>()

/** Runs `fn` at the last tick within `ms`. Intervals that divide a second share the most ticks. */
export function runAtTick(
  clock: Clock,
  ms: number,
  fn: () => void,
  options?: TimerOptions,
): CancelTimer {
  const tickMs = Math.max(1, Math.min(Math.floor(ms), tickMsMax))
  const time = Math.floor((clock.now() + ms) / tickMs) * tickMs
  const buckets = bucketsByClock.getOrInsertComputed(clock, () => new TimerBuckets(clock))
  return buckets.at(time, fn, options)
}

/** Like `sleepUnless`, until the last tick within `ms`. */
export function sleepUntilTick(
  clock: Clock,
  ms: number,
  ...signals: readonly AbortSignal[]
): Promise<void> {
  return new Promise(resolve => {
    const cancel = runAtTick(clock, ms, () => {
      unsubscribe()
      resolve()
    })
    const unsubscribe = onFirstAbort(signals, () => {
      cancel()
      resolve()
    })
  })
}

/** Like `setInterval`, on the shared ticks, so the first call may come sooner. */
export function runEvery(
  clock: Clock,
  ms: number,
  fn: () => void,
  options?: TimerOptions,
): CancelTimer {
  const tick = (): void => {
    cancel = runAtTick(clock, ms, tick, options)
    fn()
  }
  let cancel = runAtTick(clock, ms, tick, options)
  return () => cancel()
}
