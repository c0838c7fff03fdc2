// Limits a sender's bytes in flight to what is delivered in a short time, so that a seal has little to wait for, and
// acks stay frequent on a full link or disk (docs/internals/design/log.md, "Flow control").
//
// As in BBR, the window follows the highest recent delivery rate and the base latency. A long round trip or a slow sync
// is no queue, so the window covers a multiple of that latency. A sender with a full window cannot see the base latency
// change, so it probes now and then: it drops to the minimum window for one round trip. Probes begin at multiples of
// their period on the wall clock, so that the senders to one link or disk do not measure each other's queues.

import type { Clock } from './ports/ports.ts'

/** A full batch of the SDK's producer. */
export const windowBytesMin = 64 << 10
const targetMsMin = 150
/** A write may wait for a sync before its own, and the rest lets the window grow. */
const latencyGain = 2.5
/** A burst can pass faster than the sustained rate. */
const growthMax = 8
/** A group commit acks several writes at once, and would take more. Until an ack is late, that grows the window. */
const groupGrowth = 4
/** The window shrinks at most once in this time, so that one late ack does not shrink it. */
const intervalMsMin = 1000
/** Probes are frequent while the base latency or the window has changed by `changeFactor`. */
const probePeriodMs = { changing: 4000, stable: 32_000 }
const changeFactor = 2
/** No probe is needed below this share of the window or of the target latency. */
const fullShare = 0.6
/** If probes do include the queues of other senders, these limits keep them from raising each other's windows. */
const shared = { targetMsMax: 1000, totalBytesMin: 768 << 10 }

export interface Transmission {
  readonly sentAt: number
  readonly bytes: number
  /** Its bytes, and those that were in flight before it. */
  readonly inFlightBytes: number
  /** The window when it was sent. */
  readonly windowBytes: number
}

/** What all senders to the same receiver have delivered during a transmission. */
export interface SharedDelivery {
  readonly bytes: number
  readonly senders: number
}

export class CongestionWindow {
  private readonly clock: Pick<Clock, 'now' | 'wall'>
  private limit = windowBytesMin
  private baseLatencyMs = 0
  private isProbing = true
  private isChanging = true
  private isStarting = true
  private ackedAt = Number.NEGATIVE_INFINITY
  /** The largest window since the last probe. */
  private peakBytes = 0
  /** When a probe was last considered, by the wall clock. */
  private checkedAt = 0
  /** Begins with an ack that is later than the target. `bytes` is the largest window that an ack has justified. */
  private interval: { readonly since: number; bytes: number } | undefined

  constructor(clock: Pick<Clock, 'now' | 'wall'>) {
    this.clock = clock
  }

  /** The sender may send while less than this is in flight. */
  get bytes(): number {
    return this.isProbing ? windowBytesMin : this.limit
  }

  /** The window between probes. */
  get usualBytes(): number {
    return this.limit
  }

  /** The latency at which the window neither grows nor shrinks. */
  get targetMs(): number {
    return Math.max(targetMsMin, latencyGain * this.baseLatencyMs)
  }

  /** Senders get equal shares of the `total` rate, where their own rates would preserve an unfair division. */
  onAck(sent: Transmission, total: SharedDelivery = { bytes: 0, senders: 1 }): void {
    const now = this.clock.now()
    const latencyMs = Math.max(1, now - sent.sentAt)
    this.updateBaseLatency(sent, latencyMs)
    const bytes = this.justifiedBytes(sent.inFlightBytes, total, latencyMs)
    this.limit = Math.max(this.limit, Math.min(bytes, growthMax * sent.inFlightBytes))
    this.isStarting &&= latencyMs <= this.targetMs
    if (this.isStarting && now - this.ackedAt < 1 && latencyMs <= latencyGain * this.baseLatencyMs)
      this.limit = Math.max(this.limit, groupGrowth * sent.inFlightBytes)
    this.ackedAt = now
    this.peakBytes = Math.max(this.peakBytes, this.limit)
    if (latencyMs > this.targetMs) this.interval ??= { since: now, bytes }
    const { interval } = this
    if (interval === undefined) return
    interval.bytes = Math.max(interval.bytes, bytes)
    if (now - interval.since < intervalMsMin) return
    this.limit = Math.max(windowBytesMin, Math.min(this.limit, interval.bytes))
    this.interval = undefined
  }

  private updateBaseLatency(sent: Transmission, latencyMs: number): void {
    const wall = this.clock.wall()
    if (Math.max(sent.windowBytes, this.bytes) <= Math.max(windowBytesMin, sent.bytes)) {
      const before = this.targetMs
      this.baseLatencyMs = latencyMs
      this.isChanging = this.targetMs > changeFactor * before
      this.isStarting ||= this.limit === windowBytesMin
      this.isProbing = false
      this.peakBytes = 0
    } else {
      this.baseLatencyMs = Math.min(this.baseLatencyMs, latencyMs)
      if (
        sent.inFlightBytes < fullShare * sent.windowBytes ||
        latencyMs < fullShare * this.targetMs
      )
        return
      const isChanging = this.isChanging || this.peakBytes > changeFactor * this.limit
      const periodMs = isChanging ? probePeriodMs.changing : probePeriodMs.stable
      this.isProbing ||= Math.floor(wall / periodMs) !== Math.floor(this.checkedAt / periodMs)
    }
    this.checkedAt = wall
  }

  private justifiedBytes(ownBytes: number, total: SharedDelivery, latencyMs: number): number {
    const bytesPerMs = ownBytes / latencyMs
    const bytesMax =
      total.bytes > 2 * ownBytes
        ? Math.max(shared.totalBytesMin / total.senders, bytesPerMs * shared.targetMsMax)
        : Infinity
    return Math.max(
      (total.bytes / total.senders / latencyMs) * targetMsMin,
      Math.min(bytesMax, bytesPerMs * this.targetMs),
    )
  }
}
