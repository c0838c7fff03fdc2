// Callback timers on a `Clock`. On the system clock they are Node's timers, which need no promise or abort signal and
// can be unreferenced. On any other clock they use `sleep`, so that an implementation needs no further methods.

import { nodeClock } from './node-clock.ts'
import type { Clock } from './ports.ts'

/** Idempotent. The callback is not called afterwards. */
export type CancelTimer = () => void

export interface TimerOptions {
  /** The timer does not keep the process alive. */
  readonly unref?: boolean
}

/** Like `setTimeout`. */
export function runAfter(
  clock: Clock,
  ms: number,
  fn: () => void,
  options?: TimerOptions,
): CancelTimer {
  if (clock === nodeClock) return toCancel(setTimeout(fn, ms), options)
  const cancellation = new AbortController()
  const { signal } = cancellation
  void clock.sleep(Math.max(0, ms), signal).then(
    () => {
      if (!signal.aborted) fn()
    },
    error => {
      if (!signal.aborted) throw error
    },
  )
  return () => cancellation.abort('canceled')
}

/** Calls a function every `ms`, but only from a `wake` until the function returns false. It is unreferenced. */
export class OnDemandInterval {
  private readonly start: () => CancelTimer
  private cancel: CancelTimer | undefined

  constructor(clock: Clock, ms: number, fn: () => boolean) {
    const tick = (): void => {
      this.cancel = fn() ? this.start() : undefined
    }
    this.start = () => runAfter(clock, ms, tick, { unref: true })
  }

  wake(): void {
    this.cancel ??= this.start()
  }

  /** Later calls of `wake` have no effect. */
  close(): void {
    this.cancel?.()
    this.cancel = () => {}
  }
}

/** Like `setImmediate`. */
export function runSoon(clock: Clock, fn: () => void): void {
  if (clock === nodeClock) setImmediate(fn)
  else void clock.sleep(0).then(fn)
}

/** Like `clock.sleep`, but does not keep the process alive. */
export function sleepUnref(clock: Clock, ms: number): Promise<void> {
  return new Promise(resolve => runAfter(clock, ms, resolve, { unref: true }))
}

function toCancel(timer: NodeJS.Timeout, options: TimerOptions | undefined): CancelTimer {
  if (options?.unref === true) timer.unref()
  return () => clearTimeout(timer)
}
