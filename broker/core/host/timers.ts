// A coarse timer wheel for thousands of connections: one interval, with callbacks bucketed by tick. Timeouts are
// approximate, but no request needs its own timer.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { type CancelTimer, runEvery } from '../../../loglets/ports/timers.ts'

/** After a longer pause of the process, it visits only the ticks that have callbacks. */
const catchUpTicksMax = 1000

export class Timers {
  private readonly tickMs: number
  private readonly buckets = new Map<number, Set<() => void>>()
  private readonly stop: CancelTimer
  private lastTick: number
  private readonly clock: Clock

  constructor(tickMs: number, clock: Clock) {
    this.clock = clock
    this.tickMs = tickMs
    this.lastTick = this.tickAt(this.clock.now())
    this.stop = runEvery(clock, tickMs, () => this.tick(), { unref: true })
  }

  /** Runs `fn` once, after `ms` or slightly later. Returns a function that cancels it. */
  after(ms: number, fn: () => void): () => void {
    const at = Math.max(this.lastTick + 1, this.tickAt(this.clock.now() + ms) + 1)
    const bucket = this.buckets.getOrInsertComputed(at, () => new Set())
    bucket.add(fn)
    return () => bucket.delete(fn)
  }

  close(): void {
    this.stop()
    this.buckets.clear()
  }

  private tickAt(ms: number): number {
    return Math.floor(ms / this.tickMs)
  }

  private tick(): void {
    const now = this.tickAt(this.clock.now())
    if (now - this.lastTick > catchUpTicksMax) {
      const due = [...this.buckets.keys()].filter(at => at <= now).sort((a, b) => a - b)
      this.lastTick = now
      for (const at of due) this.fire(at)
    }
    while (this.lastTick < now) this.fire(++this.lastTick)
  }

  private fire(tick: number): void {
    const bucket = this.buckets.get(tick)
    this.buckets.delete(tick)
    if (bucket !== undefined) for (const fn of bucket) fn()
  }
}
