// Batches joins of the same group that arrive together, for example when many clients start. They are appended as one
// log entry, and their responses are paced.
//
// One rebalance then covers all of them. Otherwise, the first member would be assigned everything, start reading, and
// have most of it revoked. Pacing the responses also spreads out the requests that members send once they have their
// partitions, so that other clients are not starved. A single join is barely delayed.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runAfter, runSoon } from '../../../loglets/ports/timers.ts'

/** How long a group's first join waits for a second one. If many clients are starting, more are already in flight. */
const firstJoinLingerMs = 5
/** How long to wait for further joins after the latest one. */
const lingerMs = 20
/** Maximum delay of a join. A second rebalance, which revokes newly assigned partitions, would cost more. */
const joinGatherMsMax = 1000
/** Upper estimates of the broker time that a member's follow-up requests take: per member, and per partition. */
const memberMs = 1.5
const partitionMs = 0.5
/** Cap on that estimate for one member. */
const memberMsMax = 20
/** Estimated work that may be released at once. */
const burstMs = 20

interface JoinBatch {
  /** When the first pending join arrived. */
  since: number
  /** When the latest one arrived. */
  last: number
  waiting: (() => void)[]
}

export class JoinBatcher {
  /** Groups with recent joins. */
  private readonly groups = new Map<string, JoinBatch>()
  /** Until when the members that already got their responses are expected to keep the broker busy. */
  private busyUntil = 0
  private queue: { readonly ms: number; readonly resolve: () => void }[] = []
  private readonly clock: Clock

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Resolves when a join should be proposed. All joins of a batch resolve in the same event loop iteration. */
  waitForBatch(group: string): Promise<void> {
    const now = this.clock.now()
    const existing = this.groups.get(group)
    const batch = existing ?? { since: now, last: now, waiting: [] }
    if (existing === undefined) {
      this.groups.set(group, batch)
      this.afterPoll(firstJoinLingerMs, () => {
        if (batch.waiting.length === 1) this.flush(batch)
        this.afterPoll(lingerMs, () => this.check(group, batch))
      })
    }
    if (batch.waiting.length === 0) batch.since = now
    batch.last = now
    return new Promise(resolve => batch.waiting.push(resolve))
  }

  /** Resolves when the response to a join with this many partitions may be sent; undefined if immediately. */
  paceResponse(partitions: number): Promise<void> | undefined {
    const ms = Math.min(memberMs + partitions * partitionMs, memberMsMax)
    if (this.queue.length === 0 && this.tryAcquire(ms)) return undefined
    if (this.queue.length === 0) this.scheduleRelease()
    return new Promise(resolve => this.queue.push({ ms, resolve }))
  }

  private tryAcquire(ms: number): boolean {
    const now = this.clock.now()
    if (this.busyUntil > now + burstMs) return false
    this.busyUntil = Math.max(this.busyUntil, now) + ms
    return true
  }

  private scheduleRelease(): void {
    runAfter(this.clock, burstMs / 4, () => {
      let released = 0
      for (const { ms, resolve } of this.queue) {
        if (!this.tryAcquire(ms)) break
        released++
        resolve()
      }
      this.queue = this.queue.slice(released)
      if (this.queue.length > 0) this.scheduleRelease()
    })
  }

  private check(group: string, batch: JoinBatch): void {
    const now = this.clock.now()
    const { since, last, waiting } = batch
    if (waiting.length === 0) {
      this.groups.delete(group)
      return
    }
    const remainingMs = Math.min(last + lingerMs, since + joinGatherMsMax) - now
    if (remainingMs <= 0) this.flush(batch)
    this.afterPoll(remainingMs <= 0 ? lingerMs : remainingMs, () => this.check(group, batch))
  }

  private flush(batch: JoinBatch): void {
    const { waiting } = batch
    batch.waiting = []
    for (const resolve of waiting) resolve()
  }

  /** Calls `fn` after `ms` and one more I/O poll, since joins wait in their sockets while the event loop is busy. */
  private afterPoll(ms: number, fn: () => void): void {
    runAfter(this.clock, ms, () => runSoon(this.clock, fn))
  }
}
