// Callbacks that are due at the same time share one timer, so that the process wakes once for all of them, and not at
// all while none is due. Callers round their times to get there.

import { nodeClock } from './node-clock.ts'
import type { Clock } from './ports.ts'
import { type CancelTimer, runAfter, type TimerOptions } from './timers.ts'

interface Bucket {
  readonly callbacks: Set<() => void>
  isReferenced: boolean
  cancel: CancelTimer
}

/** Node would fire a longer timer at once. */
const timerMsMax = 2 ** 31 - 1

export class TimerBuckets {
  private readonly clock: Clock
  private readonly buckets = new Map<number, Bucket>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Runs `fn` once `clock.now()` has reached `time`. */
  at(time: number, fn: () => void, options?: TimerOptions): CancelTimer {
    const isReferenced = options?.unref !== true
    let bucket = this.buckets.get(time)
    if (bucket === undefined) {
      bucket = { callbacks: new Set(), isReferenced, cancel: this.arm(time, isReferenced) }
      this.buckets.set(time, bucket)
    } else if (isReferenced && !bucket.isReferenced) {
      bucket.cancel()
      bucket.cancel = this.arm(time, true)
      bucket.isReferenced = true
    }
    const joined = bucket
    joined.callbacks.add(fn)
    return () => {
      // An unreferenced timer stays, because the next request would start it again.
      if (!joined.callbacks.delete(fn) || joined.callbacks.size > 0 || !joined.isReferenced) return
      joined.cancel()
      if (this.buckets.get(time) === joined) this.buckets.delete(time)
    }
  }

  /** Cancels all callbacks. */
  clear(): void {
    for (const { cancel } of this.buckets.values()) cancel()
    this.buckets.clear()
  }

  private arm(time: number, isReferenced: boolean): CancelTimer {
    // Node counts whole milliseconds, and so may fire one too early.
    const ms = Math.ceil(time - this.clock.now()) + (this.clock === nodeClock ? 1 : 0)
    const onTimeout = (): void => {
      const bucket = this.buckets.get(time) as Bucket
      if (ms > timerMsMax) {
        bucket.cancel = this.arm(time, isReferenced)
        return
      }
      this.buckets.delete(time)
      for (const fn of bucket.callbacks) fn()
    }
    return runAfter(this.clock, Math.max(0, Math.min(ms, timerMsMax)), onTimeout, {
      unref: !isReferenced,
    })
  }
}
