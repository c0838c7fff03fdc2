// Throttles a recurring log message: the first occurrence is logged at once, and later ones at growing intervals.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'

const intervals = { baseMs: 1000, maxMs: 30_000 }

export class LogThrottle {
  private readonly clock: Clock
  private dueAt = Number.NEGATIVE_INFINITY
  private logged = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Whether to log the message now. Reading it as true starts the next interval. */
  get isDue(): boolean {
    const now = this.clock.now()
    if (now < this.dueAt) return false
    this.dueAt = now + backoffMs(intervals, this.logged++)
    return true
  }

  /** Call when the problem is resolved, so that its next occurrence is logged at once. */
  reset(): void {
    this.dueAt = Number.NEGATIVE_INFINITY
    this.logged = 0
  }
}
