// Leaves the event loop idle between the steps of a restore, while this broker's clients are active. Yielding alone is
// not enough: a write needs several iterations of the loop, and would wait for a step in each.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'

const sliceMs = 0.5
const pausePerWork = 2
/** A longer step has waited for I/O. */
const pauseMsMax = 4
/** Clients count as active for this long after a record. */
const activeMs = 100

export class RestorePacer {
  private readonly clock: Clock
  private readonly countRecords: () => number
  private records: number
  private activeUntil = -Infinity
  private resumedAt: number

  /** `countRecords` is the total that clients have written and read. */
  constructor(clock: Clock, countRecords: () => number) {
    this.clock = clock
    this.countRecords = countRecords
    this.records = countRecords()
    this.resumedAt = clock.now()
  }

  /** Call it after each step, and await the result. */
  readonly pace = (): Promise<void> | undefined => {
    const [now, records] = [this.clock.now(), this.countRecords()]
    if (records !== this.records) this.activeUntil = now + activeMs
    this.records = records
    const workMs = now - this.resumedAt
    if (now >= this.activeUntil || workMs < sliceMs) return yieldIfNeeded('background')
    return this.clock.sleep(Math.min(pausePerWork * workMs, pauseMsMax)).then(() => {
      this.resumedAt = this.clock.now()
    })
  }
}
