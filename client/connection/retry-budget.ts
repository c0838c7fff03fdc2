// Retry delays with a retry budget, as in Finagle and gRPC.
//
// A retry never comes before the broker's `retryAfterMs`, and jitter keeps clients from retrying in lockstep. Fast
// retries are limited to a tenth of the successful requests. Beyond that, every retry uses the maximum backoff, so that
// retries cannot keep an overloaded broker overloaded.

import { type Backoff, fullJitterMs } from '../../wire/async/backoff.ts'
import type { ClientClock } from '../base/clock.ts'

/** The initial and maximum number of fast retries in the budget. */
const retryBudgetMax = 10
const retriesPerSuccess = 0.1

export class RetryBudget {
  readonly #backoff: Backoff
  readonly #clock: ClientClock
  #balance: number = retryBudgetMax

  constructor(backoff: Backoff, clock: ClientClock) {
    this.#backoff = backoff
    this.#clock = clock
  }

  /** Call this after each successful request. */
  succeeded(): void {
    if (this.#balance < retryBudgetMax) this.#balance += retriesPerSuccess
  }

  /** The delay in ms before retry number `attempt` (from 0). `retryAfterMs` is the broker's requested minimum. */
  delayMs(attempt: number, retryAfterMs = 0): number {
    const isFast = this.#balance >= 1
    if (isFast) this.#balance--
    const { maxMs } = this.#backoff
    const backoffMs = isFast
      ? fullJitterMs(attempt, this.#backoff, this.#clock)
      : this.#clock.random() * maxMs
    if (retryAfterMs === 0) return backoffMs
    return retryAfterMs + Math.max(backoffMs, this.#clock.random() * retryAfterMs)
  }
}
