// The SDK's source of time and randomness.
//
// All code in client/ gets timers, clocks and random numbers through this interface, so that tests can control them and
// the same code runs in Node and in browsers.

import { onFirstAbort } from '../../wire/async/abortable.ts'

/** The SDK's source of time and randomness. Provide your own to control both in tests. */
export interface ClientClock {
  /** Unix time in ms. It may jump, and is used only for record timestamps and to notice that a lease has run out. */
  wallMs(): number
  /** Monotonic time in ms. Only differences are meaningful. */
  nowMs(): number
  /** Calls `run` once after at least `delayMs`. Returns a function that cancels the call. */
  schedule(delayMs: number, run: () => void): () => void
  /** A uniformly distributed number in `[0, 1)`. */
  random(): number
}

/** The longest delay that `setTimeout` accepts, about 24 days. A longer delay would fire immediately. */
export const timerMsMax: number = 2 ** 31 - 1

/** The default clock, for Node and browsers. */
export const systemClock: ClientClock = {
  wallMs: () => Date.now(),
  nowMs: () => performance.now(),
  schedule: (delayMs, run) => {
    let timer: ReturnType<typeof setTimeout>
    const arm = (leftMs: number): void => {
      const next = leftMs > timerMsMax ? () => arm(leftMs - timerMsMax) : run
      timer = setTimeout(next, Math.min(leftMs, timerMsMax))
    }
    arm(delayMs)
    return () => clearTimeout(timer)
  },
  random: () => Math.random(),
}

/** Resolves after `delayMs`, or as soon as a signal aborts. It never rejects, so the caller must check the signals. */
export function sleep(
  clock: ClientClock,
  delayMs: number,
  ...signals: readonly (AbortSignal | undefined)[]
): Promise<void> {
  if (signals.some(signal => signal?.aborted)) return Promise.resolve()
  return new Promise(resolve => {
    const wake = (): void => {
      cancel()
      unsubscribe()
      resolve()
    }
    const cancel = clock.schedule(delayMs, wake)
    const unsubscribe = onFirstAbort(signals, wake)
  })
}
