// Times out requests that wait for the tail of an unavailable log. Thousands may wait concurrently and nearly all
// finish within a millisecond, so they share one timer: a timer and a signal per request would cost more than the wait.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { sleepUnless } from '../../../wire/async/abortable.ts'
import { LogloomError } from '../../../wire/errors.ts'

export interface TailTimeoutOptions {
  readonly clock: Clock
  /** Minimum time before a wait is rejected. */
  readonly timeoutMs: number
  /** Why the log is unavailable. Waits do not time out while this returns undefined. */
  readonly problem: () => string | undefined
  readonly signal: AbortSignal
}

interface Wait {
  /** Monotonic clock, ms. */
  readonly since: number
  readonly reject: (error: Error) => void
}

/** Timeout checks per `timeoutMs`. */
const checksPerTimeout = 6

export class TailTimeout {
  private readonly options: TailTimeoutOptions
  private readonly waiting = new Set<Wait>()
  private isWatching = false

  constructor(options: TailTimeoutOptions) {
    this.options = options
  }

  /** Settles like `promise`. @throws LOG_UNAVAILABLE on timeout */
  wait(promise: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const wait = { since: this.options.clock.now(), reject }
      this.waiting.add(wait)
      promise.then(
        () => {
          this.waiting.delete(wait)
          resolve()
        },
        error => {
          this.waiting.delete(wait)
          reject(error as Error)
        },
      )
      if (!this.isWatching) void this.watch()
    })
  }

  private async watch(): Promise<void> {
    const { clock, problem, signal, timeoutMs } = this.options
    this.isWatching = true
    while (this.waiting.size > 0 && !signal.aborted) {
      await sleepUnless(clock, timeoutMs / checksPerTimeout, signal)
      const cause = problem()
      if (cause === undefined) continue
      const cutoff = clock.now() - timeoutMs
      for (const wait of this.waiting) {
        if (wait.since > cutoff) break
        this.waiting.delete(wait)
        wait.reject(new LogloomError('LOG_UNAVAILABLE', `the log tail is unknown: ${cause}`))
      }
    }
    this.isWatching = false
  }
}
