// Measures how late a periodic timer fires, which distinguishes a stall of this process from a fault of a peer.

import { tickMs } from './peer-limits.ts'

/** If two ticks are further apart than this, the process itself was stalled. */
const lateTickMs = 4 * tickMs
const windowMs = 2000

export class TickDelay {
  private tickedAt: number
  /** A sliding maximum: the ticks in the window that were later than all their successors, oldest first. */
  private maxima: { readonly at: number; readonly delayMs: number }[] = []

  constructor(now: number) {
    this.tickedAt = now
  }

  /** Records a tick, and returns how long the process was stalled before it, or 0. */
  tick(now: number): number {
    const elapsedMs = now - this.tickedAt
    const delayMs = elapsedMs - tickMs
    this.tickedAt = now
    this.maxima = this.maxima.filter(each => each.delayMs > delayMs && now - each.at < windowMs)
    this.maxima.push({ at: now, delayMs })
    return elapsedMs > lateTickMs ? elapsedMs : 0
  }

  /** The longest delay in the window, including that of a tick that is overdue. */
  longestMs(now: number): number {
    return Math.max(0, this.maxima[0]?.delayMs ?? 0, now - this.tickedAt - tickMs)
  }
}
