// The proposer's wall clock, protected against jumps (architecture.md 5.1).
//
// It follows the system clock while that roughly tracks the monotonic clock. After a large jump, it follows the
// monotonic clock until the two agree again, or until it is set, so no stamp makes log time jump.
//
// In a cluster, it follows a smaller step forward only as far as the clocks of a majority. Log time is the median of
// the live sessions' stamps, so the only live session could otherwise move it by any number of such steps.
//
// It never stops either, because locks and grace periods must keep expiring. If the system clock is set back, this
// clock runs at half speed until the system clock catches up. The same happens when log time is ahead of the system
// clock, for example because a broker with a fast clock was once the only live one.

import type { Clock } from '../../../../loglets/ports/ports.ts'

export class WallClock {
  private readonly clock: Clock
  private readonly jumpMaxMs: number
  private wall: number
  private monotonic: number
  private stamped = 0
  private stampedAt = 0
  /** See {@link limit}. It is relative to the monotonic clock. */
  private limitOffset = Infinity

  constructor(clock: Clock, jumpMaxMs: number) {
    this.clock = clock
    this.jumpMaxMs = jumpMaxMs
    this.wall = clock.wall()
    this.monotonic = clock.now()
  }

  /** Follows a step forward only up to `time`, which advances with the monotonic clock. It never slows this clock. */
  limit(time: number): void {
    this.limitOffset = time - this.clock.now()
  }

  /** Continues from `expected`, or from the system clock if that is close to it. */
  set(expected: number): void {
    this.monotonic = this.clock.now()
    this.wall = this.follow(expected, this.monotonic)
    this.stamped = 0
  }

  /** It MUST be called regularly, so that the drift between the two clocks does not add up to a jump. */
  advance(): void {
    const monotonic = this.clock.now()
    this.wall = this.timeAt(monotonic)
    this.monotonic = monotonic
  }

  /** True while the system clock is distrusted. */
  get distrusted(): boolean {
    const expected = this.wall + this.clock.now() - this.monotonic
    return Math.abs(this.clock.wall() - expected) > this.jumpMaxMs
  }

  /** Whole milliseconds since the epoch. */
  now(): number {
    return Math.floor(this.timeAt(this.clock.now()))
  }

  /** The timestamp for a new entry, given the current log time, in ms since the epoch. */
  stamp(logTime: number): number {
    this.advance()
    this.stamped = Math.max(this.wall, logTime, this.slowStamp(this.monotonic))
    this.stampedAt = this.monotonic
    return Math.floor(this.stamped)
  }

  /** What {@link stamp} would return while log time is ahead. */
  stampAt(logTime: number): number {
    return Math.floor(Math.max(logTime, this.slowStamp(this.clock.now())))
  }

  private slowStamp(monotonic: number): number {
    return this.stamped === 0 ? 0 : this.stamped + (monotonic - this.stampedAt) / 2
  }

  private timeAt(monotonic: number): number {
    const elapsed = monotonic - this.monotonic
    return Math.max(this.follow(this.wall + elapsed, monotonic), this.wall + elapsed / 2)
  }

  private follow(expected: number, monotonic: number): number {
    const actual = this.clock.wall()
    if (Math.abs(actual - expected) > this.jumpMaxMs) return expected
    return Math.min(actual, Math.max(expected, monotonic + this.limitOffset))
  }
}
