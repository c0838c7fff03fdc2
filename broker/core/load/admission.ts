// Admission control: sheds writes when more arrive than the broker can handle (docs/operate/capacity.md, "Under
// load").
//
//   offered ──► [ admitted and in flight ≤ window ] ──► completed at the broker's rate
//                 └ otherwise THROTTLED { retryAfterMs }, with no side effects
//
// By Little's law, queue time is the bytes in flight divided by the completion rate. The window therefore tracks the
// measured rate: it holds what the broker completes in `queueTimeTargetMs`, or less if the event loop lags. A full
// window is divided evenly among the writing clients (max-min fairness), and a client below its share is admitted. The
// rate is sampled only while the queue is never empty, and the maximum of the recent measurements is used, as in BBR,
// so neither an idle broker nor one slow second shrinks the window. On a loglet with a high latency, even a light load
// keeps the queue from emptying, so there the window also has a minimum that keeps the loglet busy.
// Rejected clients back off, so a window that is too small leaves the broker idle and would never be measured again.
// While writes are being rejected, a shorter busy period therefore counts too, but only to raise the rate.

import { LogloomError } from '../../../wire/errors.ts'
import { withoutStack } from '../host/without-stack.ts'
import type { Account } from './account.ts'
import type { MemoryBudget } from './memory-budget.ts'

export const shedReasons = ['memory', 'queue'] as const
export type ShedReason = (typeof shedReasons)[number]

/** How often `tick` must be called. */
export const loadTickMs = 20
const windowBytesMin = 1 << 20
/** The minimum share of one connection or principal, as long as any capacity is left. */
const shareBytesMin = 64 << 10
/** What small writes may add to a queue that is full. */
const smallWritesBytes = 256 << 10
const sampleMs = 200
/** Samples per rate measurement, and the number of measurements whose maximum is used. */
const samplesPerRate = 5
const ratesKept = 5
const lagsKept = 8
const retryAfterMsMin = 50
const retryAfterMsMax = 5000

export interface AdmissionOptions {
  readonly budget: MemoryBudget
  readonly queueTimeTargetMs: number
  /** Upper bound of the window. */
  readonly windowBytesMax: number
  readonly now: number
}

export class Admission {
  /** Size of the admitted writes that are still in flight, including overhead. */
  admittedBytes = 0
  readonly shed: Record<ShedReason, number> = { memory: 0, queue: 0 }
  /** The bytes in flight that saturate the loglet, if it states them. */
  saturatingBytes: () => number = () => 0
  /** Called for the first write after `tick` has returned false. It must call `resume`, and restart the ticks. */
  onWake: () => void = () => {}
  private isAsleep = true
  private readonly options: AdmissionOptions
  private window: number
  /**
   * Bytes in flight that an earlier, larger window admitted, by which a write exceeds the window, or by which forced
   * writes exceed the limit. They do not count against clients below their share.
   */
  private excess = 0
  /** Number of accounts with writes in flight. */
  private activeAccounts = 0
  private completedBytes = 0
  private rejectedBytes = 0
  private wasIdle = true
  /** The last tick that found the queue empty, and the bytes completed since. */
  private emptyAt: number
  private completedSinceEmpty = 0
  private sampleAt: number
  private readonly samples: { readonly bytes: number; readonly ms: number }[] = []
  private readonly rates: number[] = []
  /** Bytes rejected in each recent sample. */
  private readonly rejectedHistory: number[] = []
  private errors: Partial<Record<ShedReason, LogloomError>> = {}
  private tickAt: number
  private readonly lags: number[] = []

  constructor(options: AdmissionOptions) {
    this.options = options
    this.window = options.windowBytesMax
    this.emptyAt = options.now
    this.sampleAt = options.now
    this.tickAt = options.now
  }

  /** The current limit on bytes in flight. */
  get windowBytes(): number {
    return this.window
  }

  /** Sustained event loop lag in ms: the minimum of the recent measurements. */
  get lagMs(): number {
    return this.lags.length === 0 ? 0 : Math.min(...this.lags)
  }

  /**
   * Admits a write, which must later be passed to `release`, or returns the error to reject it with. `isForced` is for
   * a write that can neither be rejected nor wait any longer.
   */
  admit(account: Account, bytes: number, isForced = false): LogloomError | undefined {
    if (this.isAsleep) this.onWake()
    const reason = isForced ? undefined : this.shedReason(account, bytes)
    if (reason !== undefined) {
      this.shed[reason]++
      this.rejectedBytes += bytes
      // Rejections share one error until the next tick, because shedding a write must be much cheaper than serving it.
      this.errors[reason] ??= withoutStack(() => this.throttledError(reason))
      return this.errors[reason]
    }
    if (account.admittedBytes === 0) this.activeAccounts++
    account.admittedBytes += bytes
    this.admittedBytes += bytes
    this.excess += Math.max(0, bytes - this.window)
    if (isForced) this.excess = Math.max(this.excess, this.admittedBytes - 2 * this.window)
    return undefined
  }

  release(account: Account, bytes: number): void {
    account.admittedBytes -= bytes
    if (account.admittedBytes === 0) this.activeAccounts--
    this.admittedBytes -= bytes
    this.excess = Math.max(0, this.excess - bytes)
    this.completedBytes += bytes
    this.completedSinceEmpty += bytes
    if (this.admittedBytes === 0) this.wasIdle = true
  }

  /** Starts a new sample, so that the time without ticks counts neither as lag nor as a busy period. */
  resume(now: number): void {
    this.isAsleep = false
    this.emptyAt = now
    this.sampleAt = now
    this.tickAt = now
  }

  /**
   * Samples the rate and the lag. Call it every `loadTickMs`.
   * @returns false if further ticks would change nothing until the next write
   */
  tick(now: number): boolean {
    this.errors = {}
    this.lags.push(Math.max(0, now - this.tickAt - loadTickMs))
    if (this.lags.length > lagsKept) this.lags.shift()
    this.tickAt = now
    if (this.admittedBytes === 0) this.endBusyPeriod(now)
    const ms = now - this.sampleAt
    if (ms < sampleMs) return true
    const bytes = this.admittedBytes + this.completedBytes + this.recentlyRejectedBytes
    this.isAsleep = bytes === 0 && this.lagMs <= this.options.queueTimeTargetMs
    this.rejectedHistory.push(this.rejectedBytes)
    if (this.rejectedHistory.length > samplesPerRate) this.rejectedHistory.shift()
    if (!this.wasIdle) this.addSample(this.completedBytes, ms)
    this.sampleAt = now
    this.completedBytes = 0
    this.rejectedBytes = 0
    this.wasIdle = this.admittedBytes === 0
    this.resize()
    return !this.isAsleep
  }

  private addSample(bytes: number, ms: number): void {
    this.samples.push({ bytes, ms })
    if (this.samples.length > samplesPerRate) this.samples.shift()
    const total = this.samples.reduce((sum, each) => sum + each.bytes, 0)
    this.addRate((total * 1000) / this.samples.reduce((sum, each) => sum + each.ms, 0))
  }

  private endBusyPeriod(now: number): void {
    const rate = (this.completedSinceEmpty * 1000) / Math.max(loadTickMs, now - this.emptyAt)
    this.emptyAt = now
    this.completedSinceEmpty = 0
    if (this.rate === undefined || rate <= this.rate || this.recentlyRejectedBytes === 0) return
    // The earlier samples would lower the next measurements.
    this.samples.length = 0
    this.addRate(rate)
  }

  private addRate(rate: number): void {
    this.rates.push(rate)
    if (this.rates.length > ratesKept) this.rates.shift()
  }

  private get recentlyRejectedBytes(): number {
    return this.rejectedHistory.reduce((sum, bytes) => sum + bytes, this.rejectedBytes)
  }

  /** Bytes per second, or undefined before the first measurement. */
  private get rate(): number | undefined {
    return this.rates.length === 0 ? undefined : Math.max(...this.rates)
  }

  private resize(): void {
    const { queueTimeTargetMs, windowBytesMax } = this.options
    const { rate, lagMs } = this
    if (rate === undefined) return
    const lagging = lagMs > queueTimeTargetMs ? queueTimeTargetMs / lagMs : 1
    const target = Math.max((rate * queueTimeTargetMs) / 1000, this.saturatingBytes() / 2) * lagging
    const window = Math.min(windowBytesMax, Math.max(windowBytesMin, Math.round(target)))
    // The excess grows by at most what the two-window limit shrinks, so a resize never raises the overall limit.
    const excess = this.excess + 2 * (this.window - window)
    this.excess = Math.max(0, Math.min(excess, this.admittedBytes - window))
    this.window = window
  }

  private shedReason(account: Account, bytes: number): ShedReason | undefined {
    const { budget } = this.options
    // Large writes of many clients must not take the last capacity from one that writes little.
    const isSmall = account.admittedBytes + bytes <= shareBytesMin
    if (!budget.hasWriteCapacity(bytes, isSmall)) return 'memory'
    const after = this.admittedBytes + bytes
    if (after <= this.window || this.admittedBytes === 0) return undefined
    // Otherwise, any steady load would starve a write that is too large for the limit below.
    if (bytes > this.window && this.admittedBytes < this.window) return undefined
    const sharers = this.activeAccounts + (account.admittedBytes === 0 ? 1 : 0)
    const share = Math.max(shareBytesMin, this.window / sharers)
    const isBelowShare = account.admittedBytes === 0 || account.admittedBytes + bytes <= share
    const afterMax = 2 * this.window + this.excess + (isSmall ? smallWritesBytes : 0)
    return isBelowShare && after <= afterMax ? undefined : 'queue'
  }

  private throttledError(reason: ShedReason): LogloomError {
    const retryAfterMs = this.retryAfterMs()
    const { budget, queueTimeTargetMs } = this.options
    if (reason === 'memory')
      return new LogloomError(
        'THROTTLED',
        `the broker is holding ${budget.heldBytes} bytes for clients, ${budget.writeBytes} of them for ` +
          `writes, and has no memory for more (memoryBudgetBytes ${budget.hardBytes})`,
        { limit: budget.softBytes, actual: budget.heldBytes, retryAfterMs },
      )
    return new LogloomError(
      'THROTTLED',
      `${this.admittedBytes} bytes of writes are in flight, and the broker can handle ${this.window} ` +
        `in ${queueTimeTargetMs} ms (queueTimeTargetMs)`,
      { limit: this.window, actual: this.admittedBytes, retryAfterMs },
    )
  }

  /** The time needed to complete the writes in flight plus those rejected recently. */
  private retryAfterMs(): number {
    const rate = Math.max(this.rate ?? 0, windowBytesMin, this.saturatingBytes())
    const ms = ((this.admittedBytes + this.recentlyRejectedBytes) * 1000) / rate
    // The first measurements may all fall within one slow sync, so they predict no longer than they took.
    const { length } = this.rates
    const msMax = length > 0 && length < ratesKept ? length * sampleMs : retryAfterMsMax
    return Math.ceil(Math.min(msMax, Math.max(retryAfterMsMin, ms)))
  }
}
