// One principal's current load on this broker, and its quota. With authentication off, each connection counts as its
// own principal.
//
// Rate quotas are enforced after the fact (token-bucket.ts) by delaying the principal's next request on any connection.
// Without a quota, the hot path only updates two counters. Quotas apply per broker, as in Kafka.
//
// Each subject has an account too. Its load also counts toward a parent, which all subjects of the minter share.

import type { Quota, QuotaKind } from '../security/quota.ts'
import { type ReadQuota, readQuota } from './read-quota.ts'
import { TokenBucket } from './token-bucket.ts'

export const throttleKinds = ['produce', 'consume', 'request'] as const
export type ThrottleKind = (typeof throttleKinds)[number]

export const rateOf = {
  produce: 'producerByteRate',
  consume: 'consumerByteRate',
  request: 'requestRate',
} as const satisfies Record<ThrottleKind, QuotaKind>

/** The requests per second that control connections may send while their principal is throttled. */
export const controlRateMax = 200
/** A request also counts once for each of these. */
const controlBytesPerRequest = 1024

export class Account {
  readonly name: string
  /** For a subject, the total of its minter's subjects. */
  readonly parent: Account | undefined
  connections = 0
  controlConnections = 0
  /** Size of the admitted writes that are still in flight, including overhead. */
  admittedBytes = 0
  /** Open subscriptions across all of the principal's connections. */
  subscriptions = 0
  /** Size of all in-flight requests. */
  inFlightBytes = 0
  /** Version of the quotas that `quota` was read from. */
  version = -1
  private limits: Quota = {}
  private buckets: Partial<Record<ThrottleKind, TokenBucket>> = {}
  private controlBucket: TokenBucket | undefined
  /** Resume callbacks of the connections that are paused on the `inFlightBytes` quota. */
  private waiters: Set<() => void> | undefined

  constructor(name: string, parent?: Account) {
    this.name = name
    this.parent = parent
  }

  get quota(): Quota {
    return this.limits
  }

  get readQuota(): ReadQuota | undefined {
    const own = readQuota(this.limits.consumerByteRate, this.connections)
    const shared = this.parent?.readQuota
    return shared === undefined || (own !== undefined && own.bytesMax <= shared.bytesMax)
      ? own
      : shared
  }

  /** True if no rate quota applies. */
  get isUnthrottled(): boolean {
    const { producerByteRate, consumerByteRate, requestRate } = this.limits
    const hasRate = (producerByteRate ?? consumerByteRate ?? requestRate) !== undefined
    return !hasRate && this.parent?.isUnthrottled !== false
  }

  setQuota(quota: Quota, now: number): void {
    this.limits = quota
    for (const kind of throttleKinds) {
      const rate = quota[rateOf[kind]]
      if (rate === undefined) delete this.buckets[kind]
      else if (this.buckets[kind] === undefined) this.buckets[kind] = new TokenBucket(rate, now)
      else this.buckets[kind].setRate(rate, now)
    }
    this.wake()
  }

  /** Charges for a request that was served. @returns how long to delay the next one, in ms */
  charge(kind: ThrottleKind, amount: number, now: number): number {
    const ownMs = this.buckets[kind]?.take(amount, now) ?? 0
    return Math.max(ownMs, this.parent?.charge(kind, amount, now) ?? 0)
  }

  /**
   * Charges for a renewal or an ack that was served. It uses up the quotas as usual, but they do not throttle it.
   * While they are exceeded, it counts toward {@link controlRateMax} instead, so that it does not add to their debt.
   * @returns how long to delay the next one, in ms
   */
  chargeControl(bytes: number, writtenBytes: number, now: number): number {
    const { request, produce } = this.buckets
    const parentMs = this.parent?.chargeControl(bytes, writtenBytes, now) ?? 0
    const debtMs = (request?.debtMs(now) ?? 0) + (writtenBytes && (produce?.debtMs(now) ?? 0))
    if (debtMs === 0) {
      request?.take(1, now)
      produce?.take(writtenBytes, now)
      return parentMs
    }
    this.controlBucket ??= new TokenBucket(controlRateMax, now)
    return Math.max(parentMs, this.controlBucket.take(1 + bytes / controlBytesPerRequest, now))
  }

  debtMs(kind: ThrottleKind, now: number): number {
    return Math.max(this.buckets[kind]?.debtMs(now) ?? 0, this.parent?.debtMs(kind, now) ?? 0)
  }

  /** True if the account is as good as new, whatever its parent's load. */
  isIdle(now: number): boolean {
    return (
      this.connections + this.controlConnections === 0 &&
      this.controlBucket?.isFull(now) !== false &&
      throttleKinds.every(kind => this.buckets[kind]?.isFull(now) !== false)
    )
  }

  /** True if the principal's connections must be paused. */
  get isFull(): boolean {
    return this.isOverOwnLimit || this.parent?.isFull === true
  }

  private get isOverOwnLimit(): boolean {
    const { inFlightBytes } = this.limits
    return inFlightBytes !== undefined && this.inFlightBytes >= inFlightBytes
  }

  /** Calls `fn` once, when capacity may be available again. */
  onceAvailable(fn: () => void): void {
    const full = this.isOverOwnLimit ? this : (this.parent ?? this)
    full.waiters ??= new Set()
    full.waiters.add(fn)
  }

  /** Call this when requests start. */
  acquire(bytes: number): void {
    this.inFlightBytes += bytes
    this.parent?.acquire(bytes)
  }

  /** Call this when requests complete. */
  release(bytes: number): void {
    this.inFlightBytes -= bytes
    this.parent?.release(bytes)
    if (this.waiters !== undefined && !this.isOverOwnLimit) this.wake()
  }

  private wake(): void {
    const { waiters } = this
    this.waiters = undefined
    if (waiters !== undefined) for (const wake of waiters) wake()
  }
}
