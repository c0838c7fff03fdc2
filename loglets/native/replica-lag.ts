// Decides when a sequencer waits for a replica outside its quorum (docs/internals/design/log.md, "Flow control"). Pure.
//
// Under full load the quorum runs at its own speed, so a slightly slower replica would fall behind for good. The
// sequencer therefore applies backpressure until that replica has caught up. It does not wait for one that has stopped
// or is far slower, because a quorum exists to mask those. Health reports them.

/** A replica is waited for if it stores at least this share of the highest recent commit rate. */
const rateShareMin = 1 / 3
const intervalMs = 1000
/** On a full link, retransmissions make single intervals slow. */
const slowIntervalsMax = 3
/** The highest rate is halved in this time. The current one is no reference, because waiting lowers it. */
const peakHalfLifeMs = 60_000
/** The share of a lagging replica's rate that reduces its lag. New entries get the rest. */
const catchUpShare = 0.2

/** Totals since the start of the loglet. */
export interface ReplicaProgress {
  readonly committedBytes: number
  /** Without the entries that the replica has skipped. */
  readonly storedBytes: number
}

export class ReplicaLag {
  private interval: ReplicaProgress & { readonly since: number }
  private peakBytesPerMs = 0
  private slowIntervals = 0
  private measuredAt = Number.NEGATIVE_INFINITY
  /** The totals when the replica began to lag. */
  private start: ReplicaProgress | undefined

  constructor(now: number) {
    this.interval = { since: now, committedBytes: 0, storedBytes: 0 }
  }

  /** Returns whether new entries must wait for the replica. */
  update(progress: ReplicaProgress, isLagging: boolean, now: number): boolean {
    if (now - this.interval.since >= intervalMs) this.compareRates(progress, now)
    if (isLagging && now - this.measuredAt >= peakHalfLifeMs) {
      // One interval without backpressure shows the rate of the quorum.
      this.measuredAt = now
      this.interval = { ...progress, since: now }
      this.slowIntervals = slowIntervalsMax
    }
    this.start =
      isLagging && this.slowIntervals < slowIntervalsMax ? (this.start ?? progress) : undefined
    if (this.start === undefined) return false
    const allowedBytes = (1 - catchUpShare) * (progress.storedBytes - this.start.storedBytes)
    return progress.committedBytes - this.start.committedBytes > allowedBytes
  }

  private compareRates(progress: ReplicaProgress, now: number): void {
    const { since, committedBytes, storedBytes } = this.interval
    const ms = now - since
    const decayed = this.peakBytesPerMs * 0.5 ** (ms / peakHalfLifeMs)
    this.peakBytesPerMs = Math.max(decayed, (progress.committedBytes - committedBytes) / ms)
    const isSlow = (progress.storedBytes - storedBytes) / ms < rateShareMin * this.peakBytesPerMs
    this.slowIntervals = isSlow ? this.slowIntervals + 1 : 0
    this.interval = { ...progress, since: now }
  }
}
