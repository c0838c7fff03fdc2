// The recent measurements of this node's link to one other node. It does no I/O.

import { backoffMs } from '../../../wire/async/backoff.ts'
import type { LinkState, LinkStatus } from '../../../wire/responses/links.ts'
import { median } from '../../../wire/statistics.ts'
import type { PeerStatus } from '../rpc/peer-net.ts'

export interface Ping {
  readonly sentAt: number
  /** Absent while there is no response. */
  latencyMs?: number
  /** Includes the delays of the event loops. */
  roundTripMs?: number
}

/** The number of pings and of heartbeats that are kept. */
export const samplesMax = 8
/** The latency is that of the third slowest ping: packet loss shows in it, and a single retransmission does not. */
const outliersMax = 2
/** Consecutive rounds in which a link must be delayed. After one short outage, its samples are gone before then. */
const delayedRoundsMin = samplesMax + 2
/** A lossy link has good moments, so it stays slow for this many rounds without a delay. */
const recoveryRounds = 20
const checkBackoff = { baseMs: 500, maxMs: 8000 }
const errorLengthMax = 200

export class LinkMeter {
  private pings: readonly Ping[] = []
  private roundTrips: readonly number[] = []
  private bestRoundTripMs = Number.POSITIVE_INFINITY
  private isTwoWay = false
  private failures = 0
  private delayedRounds = 0
  /** The link is slow while this is positive. */
  private slowRoundsLeft = 0
  /** The checks that have found the current delay to be caused by load. */
  private checks = 0
  private nextCheckAt = 0

  get roundTripMs(): number | undefined {
    return this.roundTrips.length === 0 ? undefined : Math.min(...this.roundTrips)
  }

  /** A ping without a response counts with its age. */
  latencyMs(now: number): number | undefined {
    return this.latencies(now)[outliersMax]
  }

  /** How much longer the slowest ping took than the best round trip. */
  worstDelayMs(now: number): number {
    return Math.max(0, (this.latencies(now)[0] ?? 0) - this.bestRoundTripMs)
  }

  /** How much longer the median ping took than the best round trip. */
  queueMs(now: number): number {
    const samples = this.pings.map(({ sentAt, roundTripMs }) => roundTripMs ?? now - sentAt)
    return Math.max(0, Math.round((median(samples) ?? 0) - this.bestRoundTripMs))
  }

  onConnections({ hasIncoming, hasOutgoing }: PeerStatus): void {
    const isTwoWay = hasIncoming && hasOutgoing
    if (this.isTwoWay && !isTwoWay) this.failures++
    this.isTwoWay = isTwoWay
    if (hasOutgoing) return
    this.pings = []
    this.roundTrips = []
  }

  onHeartbeat(roundTripMs: number): void {
    const ms = Math.round(10 * roundTripMs) / 10
    this.roundTrips = [...this.roundTrips, ms].slice(-samplesMax)
    this.bestRoundTripMs = Math.min(this.bestRoundTripMs, ms)
  }

  /** The caller completes the ping when its response arrives. */
  onPing(ping: Ping): void {
    this.pings = [...this.pings, ping].slice(-samplesMax)
  }

  /** Returns true if the delay has lasted, and the caller should check whether load explains it. */
  onRound(isDelayed: boolean, now: number): boolean {
    this.delayedRounds = isDelayed ? this.delayedRounds + 1 : 0
    if (!isDelayed) this.checks = 0
    if (this.slowRoundsLeft === 0)
      return this.delayedRounds >= delayedRoundsMin && now >= this.nextCheckAt
    this.slowRoundsLeft = isDelayed ? recoveryRounds : this.slowRoundsLeft - 1
    return false
  }

  onChecked(isSlow: boolean, now: number): void {
    if (isSlow && this.delayedRounds > 0) this.slowRoundsLeft = recoveryRounds
    this.nextCheckAt = now + backoffMs(checkBackoff, this.checks++)
  }

  describe(peer: PeerStatus, now: number): LinkStatus {
    const { bestRoundTripMs, failures, roundTripMs } = this
    const latencyMs = this.latencyMs(now)
    const error = peer.hasOutgoing
      ? undefined
      : peer.lastError?.replace(`cannot connect to ${peer.url}: `, '').slice(0, errorLengthMax)
    return {
      to: peer.node,
      state: this.stateOf(peer),
      ...(roundTripMs !== undefined && { roundTripMs, bestRoundTripMs }),
      ...(latencyMs !== undefined && { latencyMs: Math.round(latencyMs) }),
      ...(failures > 0 && { failures }),
      ...(error !== undefined && { error }),
    }
  }

  /** Highest first. */
  private latencies(now: number): readonly number[] {
    return this.pings
      .map(({ sentAt, latencyMs }) => latencyMs ?? now - sentAt)
      .sort((a, b) => b - a)
  }

  private stateOf({ hasIncoming, hasOutgoing }: PeerStatus): LinkState {
    if (!hasOutgoing) return hasIncoming ? 'incoming-only' : 'down'
    if (!hasIncoming) return 'outgoing-only'
    return this.slowRoundsLeft > 0 ? 'slow' : 'up'
  }
}
