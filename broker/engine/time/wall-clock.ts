// The proposer's wall clock, protected against jumps (architecture.md 5.1).
//
// It follows the system clock while that roughly tracks the monotonic clock. After a large jump, it follows the
// monotonic clock until the two agree again, so log time, which drives expiry, never jumps.
//
// It never stops either, because locks and grace periods must keep expiring. If the system clock is set back, this
// clock runs at half speed until the system clock catches up. The same happens when log time is ahead of the system
// clock, for example because a broker with a fast clock was once the only live one.

import type { Clock } from '../../../loglets/ports/ports.ts'

export class WallClock {
  private readonly clock: Clock
  private readonly jumpMaxMs: number
  private wall: number
  private monotonic: number
  private jumped = false
  private stamped = 0
  private stampedAt = 0

  constructor(clock: Clock, jumpMaxMs: number) {
    this.clock = clock
    this.jumpMaxMs = jumpMaxMs
    this.wall = clock.wall()
    this.monotonic = clock.now()
  }

  /** Continues from `expected`, or from the system clock if that is close to it. @returns the new time */
  set(expected: number): number {
    const actual = this.clock.wall()
    this.wall = Math.abs(actual - expected) > this.jumpMaxMs ? expected : actual
    this.monotonic = this.clock.now()
    this.stamped = 0
    return this.now()
  }

  /** True while the system clock is distrusted. */
  get distrusted(): boolean {
    return this.jumped
  }

  /** Whole milliseconds since the epoch. */
  now(): number {
    const monotonic = this.clock.now()
    const elapsed = monotonic - this.monotonic
    const expected = this.wall + elapsed
    const actual = this.clock.wall()
    this.jumped = Math.abs(actual - expected) > this.jumpMaxMs
    this.wall = this.jumped ? expected : Math.max(actual, this.wall + elapsed / 2)
    this.monotonic = monotonic
    return Math.floor(this.wall)
  }

  /** The timestamp for a new entry, given the current log time, in ms since the epoch. */
  stamp(logTime: number): number {
    const wall = this.now()
    const elapsed = this.monotonic - this.stampedAt
    this.stamped = Math.max(wall, logTime, this.stamped + elapsed / 2)
    this.stampedAt = this.monotonic
    return Math.floor(this.stamped)
  }
}
