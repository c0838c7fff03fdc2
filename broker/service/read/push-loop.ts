// Runs the pushes of all connections from one time-sliced loop, so that a record with many subscribers neither blocks
// the event loop nor costs a callback for each. Records that arrive meanwhile join the pushes that are still due.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runSoon } from '../../../loglets/ports/timers.ts'
import { sliceClock } from '../../../wire/async/time-slice.ts'
import { sliceMsMax } from '../../core/load/request-scheduler.ts'

export interface Pushable {
  /** Writes the pushes that are due, but holds them back until {@link flush}. Never throws. @returns their size */
  pumpReady(): number
  flush(): void
}

/**
 * Connections are flushed in groups. System calls cost less back to back, and a receiver with many of the
 * connections, such as a proxy, is woken less often.
 */
const groupSizeMax = 128
const groupBytesMax = 256 << 10

export class PushLoop {
  private readonly clock: Clock
  /** The connections of the current round, of which `served` are done. */
  private round: readonly Pushable[] = []
  private served = 0
  private due: Pushable[] = []
  private isScheduled = false

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Calls `pumpReady` once, after the connections that are already due, and not before the end of this iteration. */
  add(connection: Pushable): void {
    this.due.push(connection)
    this.schedule()
  }

  private schedule(): void {
    if (this.isScheduled) return
    this.isScheduled = true
    runSoon(this.clock, this.run)
  }

  private readonly run = (): void => {
    this.isScheduled = false
    if (this.round.length === 0) {
      this.round = this.due
      this.due = []
    }
    const { round } = this
    const deadline = sliceClock.now() + sliceMsMax
    do {
      const first = this.served
      const end = Math.min(round.length, first + groupSizeMax)
      let bytes = 0
      do bytes += round[this.served++]?.pumpReady() ?? 0
      while (this.served < end && bytes < groupBytesMax && sliceClock.now() < deadline)
      for (let i = first; i < this.served; i++) round[i]?.flush()
    } while (this.served < round.length && sliceClock.now() < deadline)
    if (this.served >= round.length) {
      this.round = []
      this.served = 0
    }
    if (this.round.length + this.due.length > 0) this.schedule()
  }
}
