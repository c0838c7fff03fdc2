// Coarse timers for thousands of connections. Timeouts are rounded up to a tick, so no request needs its own timer.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { TimerBuckets } from '../../../loglets/ports/timer-buckets.ts'

const unreferenced = { unref: true }

export class Timers {
  private readonly tickMs: number
  private readonly clock: Clock
  private readonly buckets: TimerBuckets
  private isClosed = false

  constructor(tickMs: number, clock: Clock) {
    this.clock = clock
    this.tickMs = tickMs
    this.buckets = new TimerBuckets(clock)
  }

  /** Runs `fn` once, after `ms` or slightly later, unless the timers are closed. Returns a function that cancels it. */
  after(ms: number, fn: () => void): () => void {
    if (this.isClosed) return () => {}
    const tick = Math.floor((this.clock.now() + Math.max(0, ms)) / this.tickMs) + 1
    return this.buckets.at(tick * this.tickMs, fn, unreferenced)
  }

  close(): void {
    this.isClosed = true
    this.buckets.clear()
  }
}
