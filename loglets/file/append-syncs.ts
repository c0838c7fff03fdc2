// Tells whether the appends to a disk are queuing. The share of the time in which it syncs does not: with group commit,
// one sync follows another at almost any load. So only the part of a sync beyond the disk's own latency counts.

import type { Clock } from '../ports/ports.ts'

/** A sync may take twice as long as the fastest, plus this, without having queued. */
const jitterMs = 5
/** The disk is busy while syncs queue for more than this share of the time. */
const queuedShareMax = 0.25
const queuedMsMin = 50
/** Bounds how long it counts as busy after the last sync. */
const queuedMsMax = 500

export class AppendSyncs {
  private readonly clock: Clock
  private fastest: number | undefined
  /** A leaky bucket, as of `updatedAt`. */
  private queuedMs = 0
  private updatedAt = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** 0 before the first sync. */
  get fastestMs(): number {
    return this.fastest ?? 0
  }

  get isQueuing(): boolean {
    return this.queuedMsNow > queuedMsMin
  }

  add(ms: number): void {
    this.fastest = Math.min(ms, this.fastest ?? ms)
    const queuedMs = Math.max(0, ms - 2 * this.fastest - jitterMs)
    this.queuedMs = Math.min(queuedMsMax, this.queuedMsNow + queuedMs)
    this.updatedAt = this.clock.now()
  }

  private get queuedMsNow(): number {
    return Math.max(0, this.queuedMs - (this.clock.now() - this.updatedAt) * queuedShareMax)
  }
}
