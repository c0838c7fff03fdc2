// Schedules the subscriptions of one connection. Ready subscriptions run at the end of the event loop iteration. Those
// stalled by backpressure or a quota run when it clears, longest-waiting first. Subscriptions at the tail go before
// those that catch up.

import { runSoon } from '../../loglets/ports/timers.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { Account } from '../load/account.ts'
import { type ReadQuota, withinQuota } from '../load/read-quota.ts'
import type { GatewayContext } from '../service/context.ts'
import { Replay } from '../service/replay/replay.ts'
import { chargeQuota } from '../service/request-pipeline.ts'
import { throttleCheckMs } from './inbound.ts'

/** A subscription, to a partition or to something that an application offers. */
export interface PushSource {
  readonly id: number
  /** True if it has caught up, so that it pushes only new data. */
  readonly isAtTail: boolean
  /** Pushes what is available, as far as credit and output allow. */
  pump(): void
  addCredit(bytes: number): void
  /** Ends with an error if the client has lost its permission. */
  reauthorize(): void
  end(): void
}

/** Fraction of `outputBytesMax` that a connection's in-flight log reads may add up to. */
const readingShare = 1 / 2
/** Subscriptions that catch up stop earlier, so that their slow reads do not block those at the tail. */
const catchUpReadingShare = 3 / 8

export class PushScheduler {
  private readonly context: GatewayContext
  private readonly output: { readonly isFull: boolean }
  private readonly account: Account
  private subscriptions: Map<number, PushSource> | undefined
  private sharedReplay: Replay | undefined
  private nextSubscription = 1
  private ready: Set<PushSource> | undefined
  private stalled: Set<PushSource> | undefined
  private cancelRetry: (() => void) | undefined
  /** Expected size of the in-flight log reads. */
  private readingBytes = 0
  private ended = false
  /** When the quota has repaid the last push, and what was charged before it. */
  private resumeAt: number | undefined

  constructor(context: GatewayContext, output: { readonly isFull: boolean }, account: Account) {
    this.context = context
    this.output = output
    this.account = account
  }

  get size(): number {
    return this.subscriptions?.size ?? 0
  }

  get quota(): ReadQuota | undefined {
    return this.account.readQuota
  }

  get replay(): Replay {
    this.sharedReplay ??= new Replay(this.context, () => this.size)
    return this.sharedReplay
  }

  /** @throws LIMIT_EXCEEDED, THROTTLED, CONNECTION_CLOSED */
  add<S extends PushSource>(create: (id: number) => S): S {
    const limit = this.context.settings.subscriptionsMax
    if (this.size >= limit)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `a connection has at most ${limit} subscriptions (subscriptionsMax)`,
        { limit },
      )
    if (this.ended) throw new LogloomError('CONNECTION_CLOSED', 'the connection is closed')
    const limiter = this.context.load.subscriptions
    limiter.add(this.account)
    try {
      const subscription = create(this.nextSubscription++)
      this.subscriptions ??= new Map()
      this.subscriptions.set(subscription.id, subscription)
      return subscription
    } catch (error) {
      limiter.remove(this.account, 1)
      throw error
    }
  }

  find(id: number): PushSource | undefined {
    return this.subscriptions?.get(id)
  }

  remove(id: number): void {
    if (this.subscriptions?.delete(id) === true)
      this.context.load.subscriptions.remove(this.account, 1)
  }

  reauthorize(): void {
    for (const subscription of this.subscriptions?.values() ?? []) subscription.reauthorize()
  }

  mayPush(subscription: PushSource): boolean {
    return (
      !this.isFull(subscription) && !this.context.load.budget.isExhausted && this.throttleMs === 0
    )
  }

  /** In-flight reads count too, so that they cannot overflow the send buffer by completing together. */
  private isFull({ isAtTail }: PushSource): boolean {
    const share = isAtTail ? readingShare : catchUpReadingShare
    return (
      this.output.isFull ||
      this.readingBytes >= withinQuota(this.quota, this.context.settings.outputBytesMax * share)
    )
  }

  /** Awaits a read, counting its expected `bytes` as buffered output in the meantime. */
  async trackRead<T>(bytes: number, reading: Promise<T>): Promise<T> {
    this.readingBytes += bytes
    try {
      return await reading
    } finally {
      this.readingBytes -= bytes
      if (!this.output.isFull) this.pumpStalled()
    }
  }

  /** Charges pushed bytes to the quota. @returns the throttle time in ms */
  charge(bytes: number): number {
    if (this.account.isUnthrottled) return 0
    const ms = chargeQuota(this.context, this.account, 'consume', bytes)
    this.resumeAt = this.context.broker.clock.now() + ms
    return ms
  }

  private get throttleMs(): number {
    if (this.account.isUnthrottled) return 0
    this.context.load.accounts.refresh(this.account)
    const now = this.context.broker.clock.now()
    const debtMs = this.account.debtMs('consume', now)
    // The principal's other connections can keep it in debt forever.
    this.resumeAt ??= now + debtMs
    return Math.max(0, Math.min(debtMs, this.resumeAt - now))
  }

  /** Runs the subscription at the end of this event loop iteration. */
  pumpSoon(subscription: PushSource): void {
    if (this.ready === undefined) {
      this.ready = new Set()
      runSoon(this.context.broker.clock, () => this.pumpReady())
    }
    this.ready.add(subscription)
  }

  /** Runs the subscription once backpressure and throttling have cleared. */
  pumpLater(subscription: PushSource): void {
    this.stalled ??= new Set()
    this.stalled.add(subscription)
    // A draining send buffer or a completed read will wake it.
    if (this.isFull(subscription)) return
    const { load, timers } = this.context
    const waitMs = Math.min(this.throttleMs, throttleCheckMs)
    if (waitMs === 0 && load.budget.isExhausted) load.budget.onceAvailable(this.pumpStalled)
    else this.cancelRetry ??= timers.after(waitMs, this.pumpStalled)
  }

  private pumpReady(): void {
    const { ready } = this
    this.ready = undefined
    if (ready === undefined || this.ended) return
    const served: PushSource[] = []
    const inOrder = [...ready].sort((a, b) => Number(b.isAtTail) - Number(a.isAtTail))
    for (const subscription of inOrder) {
      if (this.isFull(subscription)) this.pumpLater(subscription)
      else {
        subscription.pump()
        served.push(subscription)
      }
    }
    // For fairness, move the subscriptions just served to the back of the queue.
    for (const subscription of served)
      if (this.stalled?.delete(subscription) === true) this.stalled.add(subscription)
  }

  /** Call when capacity is available again. */
  readonly pumpStalled = (): void => {
    this.cancelRetry?.()
    this.cancelRetry = undefined
    const { stalled } = this
    this.stalled = undefined
    if (stalled === undefined || this.ended) return
    for (const subscription of stalled) this.pumpSoon(subscription)
  }

  end(): void {
    if (this.ended) return
    this.ended = true
    this.cancelRetry?.()
    for (const subscription of this.subscriptions?.values() ?? []) subscription.end()
    if (this.size > 0) this.context.load.subscriptions.remove(this.account, this.size)
    this.subscriptions = undefined
    this.stalled = undefined
  }
}
