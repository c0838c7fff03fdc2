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

/** The requests and the written bytes that control connections may send per second beyond a quota. */
export const controlRateMax = 200
export const controlByteRateMax = 256 << 10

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
  private readonly controlBuckets: Partial<Record<'request' | 'produce', TokenBucket>> = {}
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
   * Like {@link charge}, for a renewal or an ack. It uses up the quota as usual. While that is exceeded, it counts
   * toward a fixed rate instead, so that it neither waits for the debt nor adds to it.
   */
  chargeControl(kind: 'request' | 'produce', amount: number, now: number): void {
    this.parent?.chargeControl(kind, amount, now)
    const bucket = this.buckets[kind]
    if (bucket === undefined || bucket.debtMs(now) === 0) {
      bucket?.take(amount, now)
      return
    }
    const rate = kind === 'request' ? controlRateMax : controlByteRateMax
    this.controlBuckets[kind] ??= new TokenBucket(rate, now)
    this.controlBuckets[kind].take(amount, now)
  }

  /** The time until either the quota or the fixed rate allows the next renewal or ack. */
  controlDebtMs(kind: 'request' | 'produce', now: number): number {
    const [quota, control] = [this.buckets[kind], this.controlBuckets[kind]]
    const ownMs = Math.min(quota?.debtMs(now) ?? 0, control?.debtMs(now) ?? 0)
    return Math.max(ownMs, this.parent?.controlDebtMs(kind, now) ?? 0)
  }

  debtMs(kind: ThrottleKind, now: number): number {
    return Math.max(this.buckets[kind]?.debtMs(now) ?? 0, this.parent?.debtMs(kind, now) ?? 0)
  }

  /** True if the account is as good as new, whatever its parent's load. */
  isIdle(now: number): boolean {
    return (
      this.connections + this.controlConnections === 0 &&
      Object.values(this.controlBuckets).every(bucket => bucket.isFull(now)) &&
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
