// What one broker knows of the mirror's progress, and the waits for it.
//
//   0          tail        copied          needed         the primary's tail
//   |--complete--|--seeding--|---the lag-----|--heartbeats--|

import type { MirrorExtent } from '../../../../loglets/mirror/mirror-extent.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { abortable, sleepUnless } from '../../../../wire/async/abortable.ts'

/** From the broker that ships the log. */
export type ShipperReport = {
  readonly node: string
  /** The bucket has all positions below this one. */
  readonly copied: number
  /** Where a promotion would end the log; absent until the first copy is complete. */
  readonly tail?: number
  readonly isSeeding: boolean
  /** See `MirrorSource.isSynchronous`. */
  readonly isSynchronous: boolean
  /** The time of the entry before `copied`, ms since the epoch; 0 if unknown. */
  readonly stamp: number
  /** Absent until the shipper has read it. */
  readonly extent?: MirrorExtent
}

/** A slower response is an outage, and does not show how distant the bucket is. */
const requestMsMax = 2000

export class MirrorProgress {
  /** Undefined until a broker has compared the mirror with the log. */
  report: ShipperReport | undefined
  /** The positions below this one must be shipped. */
  needed = 0
  /** When `needed` last passed `copied`, ms since the epoch. */
  behindSince = 0
  /** The last error of this broker or of the shipper, until the shipper makes progress. */
  problem: string | undefined
  /** The end of the last missing object that this broker has found in the mirror's history. */
  lostHistoryEnd = 0
  /** Whether the bucket has rejected a write of this broker for lack of space, until history was given up. */
  isBucketFull = false
  /** How many callers wait for the mirror, which then ships without its flush interval. */
  urgentWaits = 0
  /** The duration of the last read of the mirror's metastore. Timeouts add it for each serial request. */
  requestMs = 0
  private neededAtReset = 0
  /** While the mirror is seeded: the time of the oldest entry that a promotion would lose. */
  private seedingSince: number | undefined
  private readonly clock: Clock
  private readonly waiters = new Set<() => void>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  get isBehind(): boolean {
    return this.needed > (this.report?.copied ?? 0)
  }

  /** The age of the oldest entry that must be shipped. */
  get lagMs(): number {
    const since = Math.max(this.behindSince, this.report?.stamp ?? 0)
    return this.isBehind ? Math.max(0, Math.round(this.clock.wall() - since)) : 0
  }

  /** Also counts the time for which the mirror has been seeded, since its new entries are useless until then. */
  get promotionLagMs(): number {
    const now = this.clock.wall()
    return Math.max(this.lagMs, Math.round(now - (this.seedingSince ?? now)))
  }

  /** Forgets another mirror's progress. */
  reset(needed: number): void {
    this.report = undefined
    this.problem = undefined
    this.lostHistoryEnd = 0
    this.isBucketFull = false
    this.seedingSince = undefined
    this.needed = needed
    this.neededAtReset = needed
    this.behindSince = this.clock.wall()
  }

  async timeRequest<T>(request: Promise<T>): Promise<T> {
    const startedAt = this.clock.now()
    const result = await request
    this.requestMs = Math.min(requestMsMax, this.clock.now() - startedAt)
    return result
  }

  need(position: number): void {
    if (position <= this.needed) return
    if (!this.isBehind) this.behindSince = this.clock.wall()
    this.needed = position
    this.notify()
  }

  /** Whether a new report shows that the mirror has grown or caught up. One that can only be read is reported too. */
  isSuccess({ copied }: Pick<ShipperReport, 'copied'>): boolean {
    return copied > (this.report?.copied ?? copied) || copied >= this.needed
  }

  update(report: ShipperReport): void {
    // The mirror may have fallen behind long before this broker started.
    if (this.report === undefined && report.copied < this.neededAtReset && report.stamp > 0)
      this.behindSince = report.stamp
    this.seedingSince = report.isSeeding ? this.clock.wall() - this.promotionLagMs : undefined
    this.report = report
    this.notify()
  }

  /** Resolves once the bucket has the positions below `position`. */
  reach(position: number, signal: AbortSignal): Promise<void> {
    // The report may be that of the caller's successor.
    if (signal.aborted) return Promise.reject(signal.reason as Error)
    this.need(position)
    return this.until(() => (this.report?.copied ?? 0) >= position, signal)
  }

  /** Resolves once the condition holds. It is checked now, and at each {@link notify}. */
  until(condition: () => boolean, signal: AbortSignal): Promise<void> {
    if (condition()) return Promise.resolve()
    let check = (): void => {}
    const met = new Promise<void>(resolve => {
      check = () => (condition() ? resolve() : undefined)
    })
    this.waiters.add(check)
    return abortable(met, signal).finally(() => this.waiters.delete(check))
  }

  /** Like {@link until}, but also resolves after `ms`, or when the signal is aborted. */
  async waitUpTo(ms: number, condition: () => boolean, signal: AbortSignal): Promise<void> {
    if (condition()) return
    const met = new AbortController()
    const check = (): void => (condition() ? met.abort() : undefined)
    this.waiters.add(check)
    await sleepUnless(this.clock, ms, met.signal, signal)
    this.waiters.delete(check)
  }

  notify(): void {
    for (const check of this.waiters) check()
  }
}
