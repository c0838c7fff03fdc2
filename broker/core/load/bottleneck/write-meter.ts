// Tells producers that wait for acks (a closed loop) from producers with a rate of their own (an open loop). Both keep
// a slow disk or backend busy, but only the first would send more to a faster one.
//
//   closed loop   ack ▲▲▲▲············ ack ▲▲▲▲············ ack      ▲: a write arrives    ·: a wait
//   open loop     ack  ▲   ▲   ▲   ▲·· ack ▲   ▲   ▲   ▲··· ack
//
// A wait is a time without arrivals that an ack ends. A producer with a limit on its requests waits in an open loop
// too, but its batches then vary with the wait, whereas a closed loop returns to the same bytes in flight.

/** Totals since the start. */
export type WriteTotals = {
  readonly writes: number
  readonly writeBytes: number
  readonly writeMs: number
  /** Writes that admission control has rejected. */
  readonly shedWrites: number
  readonly waitMs: number
  /** The waits that had the same bytes in flight as the previous one. */
  readonly steadyWaitMs: number
}

/** Shorter gaps are those between the acks of one entry. */
const waitMsMin = 0.5
const steadyTolerance = 0.01

/** Its methods are on the hot path: they neither allocate nor read a clock. */
export class WriteMeter {
  readonly totals = {
    writes: 0,
    writeBytes: 0,
    writeMs: 0,
    shedWrites: 0,
    waitMs: 0,
    steadyWaitMs: 0,
  }
  private inFlightBytes = 0
  private lastWaitBytes = 0
  private lastWaitMs = 0
  private lastEventAt = 0

  onStarted(bytes: number, now: number): void {
    this.inFlightBytes += bytes
    this.lastEventAt = Math.max(this.lastEventAt, now)
  }

  onEnded(bytes: number, latencyMs: number, now: number, hasFailed = false): void {
    const { totals } = this
    if (now - this.lastEventAt >= waitMsMin) this.onWait(now - this.lastEventAt)
    this.inFlightBytes -= bytes
    this.lastEventAt = now
    if (hasFailed) return
    totals.writes++
    totals.writeBytes += bytes
    totals.writeMs += latencyMs
  }

  private onWait(ms: number): void {
    const { totals, inFlightBytes } = this
    totals.waitMs += ms
    if (Math.abs(inFlightBytes - this.lastWaitBytes) <= steadyTolerance * inFlightBytes)
      totals.steadyWaitMs += ms
    // In a much shorter wait, the producers may not have responded to the last acks yet.
    if (ms >= this.lastWaitMs / 4) this.lastWaitBytes = inFlightBytes
    this.lastWaitMs = Math.max(ms, 0.8 * this.lastWaitMs)
  }
}
