// The records that are locked to a member. It renews their locks, and tells the broker which ones have started.

import type { LogloomError } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import type { PartitionOffset } from '../base/positions.ts'
import type { Link } from '../connection/link.ts'
import type { AckBatcher } from './ack-batcher.ts'
import { ackOf, isLost, notHeld, type OffsetAck } from './ack-requests.ts'
import type { HeldRecord } from './held-record.ts'
import type { Isolation } from './isolation.ts'
import type { QueueSettings } from './queue-options.ts'
import type { QueueReporter } from './queue-reporter.ts'

/** A record that is settled within this time costs no request to report its start, in ms. */
const reportStartAfterMs = 50
/** A short lock is not given up while its renewal may only be slow, in ms. */
const renewalWaitMsMin = 1000
/** Exceeds the interval between checks, so that the abort precedes the redelivery, in ms. */
const abortAheadMs = 100

export interface HeldRecordsOptions {
  readonly clock: ClientClock
  readonly settings: QueueSettings
  readonly acks: AckBatcher
  readonly isolation: Isolation
  readonly connection: { readonly link: Link | undefined }
  readonly reporter: QueueReporter
  readonly onRemoved: () => void
}

export class HeldRecords {
  readonly #options: HeldRecordsOptions
  readonly #records = new Set<HeldRecord>()
  /** True while the broker may have locked records to this member that are not in the set. */
  needsRelease = false

  constructor(options: HeldRecordsOptions) {
    this.#options = options
  }

  get size(): number {
    return this.#records.size
  }

  [Symbol.iterator](): Iterator<HeldRecord> {
    return this.#records.values()
  }

  has(held: HeldRecord): boolean {
    return this.#records.has(held)
  }

  add(held: HeldRecord): void {
    this.#records.add(held)
  }

  /** Makes suspects wait until the record is removed. */
  activate(held: HeldRecord): void {
    if (held.isActive) return
    held.isActive = true
    this.#options.isolation.enter()
  }

  remove(held: HeldRecord): void {
    this.#records.delete(held)
    if (held.isActive) this.#options.isolation.leave()
    held.isActive = false
    held.onRemoved?.()
    this.#options.onRemoved()
  }

  /** Call this when another member may have acquired the record. Without `error`, the loss is reported. */
  lose(held: HeldRecord, error?: LogloomError): void {
    this.remove(held)
    if (held.isSettled) return
    const { reporter, settings } = this.#options
    const reason = error ?? notHeld(held.raw, settings.group)
    held.lose(reason)
    if (error === undefined && held.deliveredMs !== undefined) reporter.reportLost(held, reason)
  }

  /** Removes a record, and has it released before the next fetch without counting the delivery. */
  abandon(held: HeldRecord): void {
    this.needsRelease = true
    held.isSettled = true
    this.remove(held)
  }

  /** A redelivery means that this member had lost the record without noticing. */
  loseAt({ topic, partition, offset }: PartitionOffset, count: number): void {
    for (const held of this.#records) {
      const { raw } = held
      const isInRange = raw.offset >= offset && raw.offset < offset + count
      if (isInRange && raw.partition === partition && raw.topic === topic) this.lose(held)
    }
  }

  /** Reports the start of records that have been running for a while, so that a crash counts as their attempt. */
  reportStarts(nowMs: number): void {
    for (const held of this.#records) {
      const { deliveredMs = nowMs } = held
      if (!held.needsStartReport || held.isSettled || nowMs - deliveredMs < reportStartAfterMs)
        continue
      held.needsStartReport = false
      this.#options.acks.enqueue(ackOf(held, 'start'), false, error =>
        this.#loseIfNotHeld(held, error),
      )
    }
  }

  /**
   * Renews the locks that have at most this share of their duration left, also those of records whose dead letter or
   * transaction is still being written.
   */
  renewLocks(leftRatioMax = 3 / 4): void {
    const { acks, clock, settings } = this.#options
    const lockMs = settings.recordLockDurationMs
    const nowMs = clock.nowMs()
    for (const held of this.#records) {
      if (held.lockedUntilMs - nowMs > lockMs * leftRatioMax) continue
      held.renewingSinceMs ??= nowMs
      const renewal = this.renewalOf(held, nowMs)
      acks.enqueue(renewal, true, error => {
        if (error !== undefined) return this.#loseIfNotHeld(held, error)
        held.lockedUntilMs = Math.max(held.lockedUntilMs, nowMs + renewal.ms)
        held.renewingSinceMs = undefined
      })
    }
  }

  /** Each renewal repeats what is left of an extension, because a broker forgets it at a disconnect. */
  renewalOf(held: HeldRecord, nowMs: number): OffsetAck {
    const lockMs = this.#options.settings.recordLockDurationMs
    const extendMs = Math.round((held.extendedUntilMs ?? nowMs) - nowMs)
    if (extendMs <= 0) return ackOf(held, 'renew', lockMs)
    return { ...ackOf(held, 'renew', lockMs), extendMs }
  }

  /**
   * Aborts the handlers whose locks expire while no broker responds, because another member may get their records.
   * A handler that does not use its signal cannot stop, so its record is kept: a late acknowledgment may still succeed.
   */
  loseExpired(nowMs: number): void {
    for (const held of this.#records) {
      const { lockedUntilMs, renewingSinceMs = nowMs } = held
      if (lockedUntilMs > nowMs + abortAheadMs || nowMs - renewingSinceMs < renewalWaitMsMin)
        continue
      if (held.isSettled || !held.hasSignal) continue
      // The broker has renewed it, also while the event loop was blocked.
      if (nowMs < (held.extendedUntilMs ?? 0) && this.#options.connection.link) continue
      this.needsRelease = true
      this.lose(held)
    }
  }

  /** Other errors leave the record locked, and the next renewal finds out whether it still is. */
  #loseIfNotHeld(held: HeldRecord, error: LogloomError | undefined): void {
    if (error !== undefined && isLost(error, held.raw)) this.lose(held)
  }
}
