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
  'openPastSnapshot',
  'readPastBatches',
  'readSnapshot',
  'renewSnapshot',
])
const brokerLocalMs = 60_000

export class BalancedClient {
  state: State
  /** When it last declined a move because it was busy. */
  busyAt = 0
  readonly request: BalanceRequest
  private readonly push: (frame: Frame) => void
  private readonly clock: Pick<Clock, 'now'>
  /** By the target's incarnation, so that a restart resets the backoff. */
  private readonly failures = new Map<string, { readonly count: number; readonly dueAt: number }>()
  private staysUntil = 0
  private slowestWrite = { ms: 0, at: 0 }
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
    return this.state.type === 'settled' && this.clock.now() >= this.staysUntil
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
    this.push({ op: 'move', incarnation, url, clientsMax, writeMs: this.writeMs })
  }

  /** Times one write at a time. @returns a function to call when that request has completed */
  onRequest(op: string, isWrite: boolean): (() => void) | undefined {
    if (brokerLocalOps.has(op)) this.stayFor(brokerLocalMs)
    if (!isWrite || this.writingSince !== undefined) return undefined
    const startedAt = this.clock.now()
    this.writingSince = startedAt
    return () => {
      this.writingSince = undefined
      const at = this.clock.now()
      if (at - startedAt >= this.writeMs) this.slowestWrite = { ms: at - startedAt, at }
    }
  }

  onStay(reason: unknown): void {
    const { state } = this
    if (state.type !== 'asked') return
    this.state = { type: 'settled' }
    if (reason === 'busy') {
      this.busyAt = this.clock.now()
      this.stayFor(settleMs)
    } else if (reason !== 'refused') {
      // A refusal needs no backoff, since the target's next heartbeat corrects the plan.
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

  /** The time of the slowest recent write, which predicts how long a move would pause the client. */
  private get writeMs(): number {
    const now = this.clock.now()
    const { ms, at } = this.slowestWrite
    return Math.ceil(Math.max(now - (this.writingSince ?? now), now - at < settleMs ? ms : 0))
  }

  private stayFor(ms: number): void {
    this.staysUntil = Math.max(this.staysUntil, this.clock.now() + ms)
  }
}
