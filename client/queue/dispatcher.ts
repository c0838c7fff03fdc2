// Buffers a member's records, and hands them to handlers as slots become free. A `for await` loop has one slot.
//
// Unless `maxRecords` is set, it asks only for the records that will start soon, and releases those that wait too long.

import type { LogloomError } from '../../wire/errors.ts'
import { Notifier } from '../base/notifier.ts'
import { originalOf } from '../consumer/replayed-record.ts'
import { ackOf } from './ack-requests.ts'
import type { HeldRecord } from './held-record.ts'
import type { HeldRecords, HeldRecordsOptions } from './held-records.ts'
import { Prefetch } from './prefetch.ts'

export interface DispatcherOptions extends Omit<HeldRecordsOptions, 'onRemoved'> {
  /** Undefined for a `for await` loop, whose slot stays occupied after a timeout. */
  readonly concurrency: number | undefined
  readonly records: HeldRecords
  /** Aborts when the queue starts to close. */
  readonly signal: AbortSignal
  readonly onSlotFreed: () => void
}

export class Dispatcher {
  readonly prefetch: Prefetch
  readonly slots: number
  /** Notified when {@link poll} may have a new result. */
  readonly changed = new Notifier()
  readonly #options: DispatcherOptions
  readonly #idle = new Notifier()
  /** The records whose handler is running and has not timed out. */
  readonly #running = new Set<HeldRecord>()
  #buffer: HeldRecord[] = []
  #occupied = 0
  #failure: LogloomError | undefined
  /** The suspect that a crash counts against. It may start while all other records are blocked. */
  #alone: HeldRecord | undefined

  constructor(options: DispatcherOptions) {
    this.#options = options
    this.slots = options.concurrency ?? 1
    this.prefetch = new Prefetch(this.slots)
  }

  get buffered(): number {
    return this.#buffer.length
  }

  /** The free slots that have no buffered record. Negative if records are waiting for a slot. */
  get unfilledSlots(): number {
    return this.slots - this.#occupied - this.#buffer.length
  }

  get running(): ReadonlySet<HeldRecord> {
    return this.#running
  }

  get failure(): LogloomError | undefined {
    return this.#failure
  }

  push(held: HeldRecord): void {
    this.#buffer.push(held)
    this.changed.notify()
  }

  /** Runs the record alone; see isolation.ts. */
  pushSuspect(held: HeldRecord, expiredLocks: number): void {
    held.needsStartReport = false
    const { reporter } = this.#options
    reporter.report(
      'crashed',
      originalOf(held.raw),
      `has lost its worker ${expiredLocks} times. Such records run one at a time, and may pause the others: see ` +
        '"Poison records" in docs/develop/failures.md',
    )
    // It may crash this process too.
    reporter.flush()
    const removed = new AbortController()
    held.onRemoved = () => removed.abort()
    this.#options.isolation.add({
      expiredLocks,
      isLastAttempt: held.deliveryCount >= this.#options.settings.deliveryCountLimit,
      removed: removed.signal,
      startAlone: () => this.#startAlone(held),
      startShared: () => this.#pushFirst(held),
      endAlone: () => this.#endAlone(held),
    })
  }

  /**
   * Occupies a slot until {@link finish}.
   * @returns the next record that this member still holds; undefined if none can start now
   * @throws the error that stopped the queue
   */
  poll(): HeldRecord | undefined {
    const { clock, isolation, records, signal } = this.#options
    for (;;) {
      // Deliver the records before a loss first. Otherwise no restart would ever reach them.
      const isDeferred = this.#failure?.code === 'LOG_LOST' && this.#buffer.length > 0
      if (this.#failure !== undefined && !isDeferred) throw this.#failure
      const held = this.#buffer[0]
      if (held === undefined || this.#occupied >= this.slots || signal.aborted) return undefined
      if (isolation.isBlocked && held !== this.#alone) return undefined
      this.#buffer.shift()
      if (held.isSettled) continue
      const nowMs = clock.nowMs()
      if (!this.beginAttempt(held, nowMs)) continue
      records.activate(held)
      isolation.enter()
      this.#running.add(held)
      this.#occupied++
      // Synchronous handlers keep timers from running.
      this.releaseStale(nowMs)
      return held
    }
  }

  /** @returns false if the lock may have expired, in which case the record is released */
  beginAttempt(held: HeldRecord, nowMs = this.#options.clock.nowMs()): boolean {
    const { records, settings } = this.#options
    if (held.lockedUntilMs <= nowMs) {
      records.abandon(held)
      return false
    }
    held.deliveredMs = nowMs
    held.deadlineMs = nowMs + settings.maxProcessingMs
    return true
  }

  /** Call this when the record's handler has ended. */
  finish(held: HeldRecord): void {
    const { clock, concurrency, onSlotFreed } = this.#options
    if (!this.#stopRunning(held) && concurrency !== undefined) return
    const nowMs = clock.nowMs()
    this.prefetch.onHandled(nowMs - (held.deliveredMs ?? nowMs))
    this.#occupied--
    onSlotFreed()
  }

  /** Stops waiting for the record's handler, which may never return. */
  detach(held: HeldRecord): void {
    if (this.#options.concurrency === undefined) this.#stopRunning(held)
    else this.finish(held)
    this.changed.notify()
  }

  async whenIdle(): Promise<void> {
    while (this.#running.size > 0) await this.#idle.wait()
  }

  /** Releases the buffered records if the handlers have become too slow for them. */
  releaseStale(nowMs: number): void {
    // Records that have a slot would only be fetched again.
    const freeSlots = this.#options.isolation.isBlocked ? 0 : this.slots - this.#occupied
    const kept = Math.max(freeSlots, Number(this.#buffer[0] === this.#alone))
    const oldest = this.#buffer[kept]
    if (oldest === undefined || nowMs - oldest.bufferedMs <= this.prefetch.waitMsMax) return
    if (this.#options.settings.maxRecords !== undefined || this.#failure !== undefined) return
    this.prefetch.reset()
    for (const held of this.#buffer.splice(kept)) this.#options.records.abandon(held)
  }

  /** Stops the queue. The first error is kept. */
  fail(error: LogloomError): void {
    this.#failure ??= error
    this.changed.notify()
  }

  /** Call this when the queue starts to close. It abandons all records that have not started. */
  close(): void {
    const { records } = this.#options
    this.#buffer = []
    for (const held of records)
      if (held.deliveredMs === undefined && !held.isSettled) records.abandon(held)
    this.changed.notify()
  }

  /** @returns false if the handler was detached before */
  #stopRunning(held: HeldRecord): boolean {
    if (!this.#running.delete(held)) return false
    this.#options.isolation.leave()
    if (this.#running.size === 0) this.#idle.notify()
    return true
  }

  #pushFirst(held: HeldRecord): void {
    held.bufferedMs = this.#options.clock.nowMs()
    this.#buffer.unshift(held)
    this.changed.notify()
  }

  async #startAlone(held: HeldRecord): Promise<void> {
    const { records } = this.#options
    if (!(await this.#reportStage(held, 'startAlone'))) records.abandon(held)
    if (held.isSettled) return
    records.activate(held)
    this.#alone = held
    this.#pushFirst(held)
  }

  async #endAlone(held: HeldRecord): Promise<void> {
    this.#alone = undefined
    // Until the broker knows, another record's crash would count against this one.
    if (held.isActive) await this.#reportStage(held, 'start')
    else await this.#options.acks.flush()
  }

  /** @returns whether the broker has confirmed it */
  #reportStage(held: HeldRecord, type: 'start' | 'startAlone'): Promise<boolean> {
    return new Promise(resolve => {
      this.#options.acks.enqueue(ackOf(held, type), true, error => resolve(error === undefined))
    })
  }
}
