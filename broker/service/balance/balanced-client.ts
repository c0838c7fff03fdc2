// What a broker knows about one client that takes part in balancing: where it wants to be, which brokers it could not
// move to, and whether a move would disturb it now (protocol.md 1.9).

import type { Clock } from '../../../loglets/ports/ports.ts'
import { backoffMs } from '../../../wire/async/backoff.ts'
import type { Frame } from '../../../wire/frames/frame.ts'

/** The `balance` field of a hello. */
export interface BalanceRequest {
  readonly rack?: string | undefined
  /** The client has failed over to a URL that it was not given. */
  readonly isDiscovered?: boolean
  /** Set if the client still uses another connection. It repeats the `move` push. */
  readonly move?: { readonly incarnation: string; readonly clientsMax: number } | undefined
}

/**
 *   reserved ── arrive ──► settled ── move ──► asked ── leave ──► leaving
 *                             ▲─────── stay ─────┘
 */
type State =
  | { readonly type: 'reserved' | 'settled' | 'leaving' }
  | { readonly type: 'asked'; readonly target: string; readonly at: number }

/** Short programs finish on their first broker, and a busy client lets others go first. */
const settleMs = 2000
const targetBackoff = { baseMs: 1000, maxMs: 300_000 }
/** A client that has not reacted by then counts as staying. It is not asked again until it does. */
const reactionMsMax = 10_000
/** Their results, such as connection ids, are valid only on one broker. */
const brokerLocalOps = new Set([
  'describeBroker',
  'describeLoad',
  'listConnections',
  'closeConnection',
  'openSnapshot',
  'readSnapshot',
  'renewSnapshot',
])
const brokerLocalMs = 60_000
/** They show that the client holds something that expires. */
const expiringOps = new Set([
  'grantLease',
  'renewLease',
  'joinGroup',
  'shareFetch',
  'shareAcknowledge',
  'heartbeatStreams',
])
/** A moving client sends nothing, not even a renewal, until its last writes are complete. */
const pauseMsMax = { expiring: 250, other: 5000 }

export class BalancedClient {
  state: State
  readonly request: BalanceRequest
  private readonly push: (frame: Frame) => void
  private readonly clock: Pick<Clock, 'now'>
  /** By the target's incarnation, so that a restart resets the backoff. */
  private readonly failures = new Map<string, { readonly count: number; readonly dueAt: number }>()
  private staysUntil = 0
  private pauseMsMax = pauseMsMax.other
  /** When the write that is being timed began. */
  private writingSince: number | undefined

  constructor(request: BalanceRequest, push: (frame: Frame) => void, clock: Pick<Clock, 'now'>) {
    this.request = request
    this.push = push
    this.clock = clock
    this.state = { type: request.move === undefined ? 'settled' : 'reserved' }
    this.stayFor(settleMs)
  }

  get isMovable(): boolean {
    return this.state.type === 'settled' && this.clock.now() >= this.staysUntil && !this.isWriteSlow
  }

  /** The incarnation of the broker that it is expected to move to. */
  get target(): string | undefined {
    const { state, clock } = this
    const isExpected = state.type === 'asked' && clock.now() - state.at < reactionMsMax
    return isExpected ? state.target : undefined
  }

  /** Whether it uses this broker, and is not expected to leave. */
  get isStaying(): boolean {
    const { type } = this.state
    return type === 'settled' || (type === 'asked' && this.target === undefined)
  }

  mayTry(incarnation: string): boolean {
    return this.clock.now() >= (this.failures.get(incarnation)?.dueAt ?? Number.NEGATIVE_INFINITY)
  }

  requestMove(incarnation: string, url: string, clientsMax: number): void {
    const now = this.clock.now()
    for (const [target, { dueAt }] of this.failures) {
      if (now - dueAt > targetBackoff.maxMs) this.failures.delete(target)
    }
    this.state = { type: 'asked', target: incarnation, at: now }
    this.push({ op: 'move', incarnation, url, clientsMax, timeoutMs: this.pauseMsMax })
  }

  /** Times one write at a time. @returns a function to call when that request has completed */
  onRequest(op: string, isWrite: boolean): (() => void) | undefined {
    if (brokerLocalOps.has(op)) this.stayFor(brokerLocalMs)
    if (expiringOps.has(op)) this.pauseMsMax = pauseMsMax.expiring
    if (!isWrite || this.writingSince !== undefined) return undefined
    this.writingSince = this.clock.now()
    return () => {
      if (this.isWriteSlow) this.stayFor(settleMs)
      this.writingSince = undefined
    }
  }

  onStay(reason: unknown): void {
    const { state } = this
    if (state.type !== 'asked') return
    this.state = { type: 'settled' }
    if (reason === 'busy') this.stayFor(settleMs)
    // After a refusal, the target's next heartbeat corrects the plan.
    else if (reason !== 'refused') {
      const count = this.failures.get(state.target)?.count ?? 0
      const dueAt = this.clock.now() + backoffMs(targetBackoff, count)
      this.failures.set(state.target, { count: count + 1, dueAt })
    }
  }

  onArrive(): void {
    this.state = { type: 'settled' }
    this.stayFor(settleMs)
  }

  onLeave(): void {
    this.state = { type: 'leaving' }
  }

  private get isWriteSlow(): boolean {
    return this.writingSince !== undefined && this.clock.now() - this.writingSince > this.pauseMsMax
  }

  private stayFor(ms: number): void {
    this.staysUntil = Math.max(this.staysUntil, this.clock.now() + ms)
  }
}
