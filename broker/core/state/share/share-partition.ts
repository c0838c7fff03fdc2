// One partition's state in a share group (KIP-932): which records are locked, which await redelivery, and where the
// undelivered ones begin.
//
//   start                                              end
//     |  locked  ·  ready  locked  ·  delayed  ·  locked  |  never delivered …
//     below start, and at the dots: finished (acknowledged or archived), for which nothing is stored
//
// A record has one holder at a time, and unfinished records are never lost. Memory is bounded by `recordLocksMax` and
// `delayedRecordsMax`, however far apart the unfinished offsets are. Offsets removed by compaction are acquired like
// any others; the fetching broker finds no record and acknowledges them as gaps.

import { assert } from '../../../../wire/assert.ts'
import { partitionPoint } from '../../../../wire/binary-search.ts'
import { countSkipped } from '../topics/offset-jumps.ts'
import type { Jump } from '../topics/topics.ts'
import {
  type AcquireRequest,
  type AcquireResult,
  Acquisition,
  type BatchSpan,
  type PartitionLog,
} from './acquisition.ts'
import type { Isolation, ShareCounters } from './commands.ts'
import { Delays } from './delays.ts'
import {
  countsOnExpiry,
  type Delivery,
  type DeliveryRules,
  expiredLocksMax,
  type Stage,
  unlockedDelivery,
} from './delivery.ts'

/** Maximum locked records per partition (KIP-932's group.share.partition.max.record.locks). */
export const recordLocksMax = 2000
/** Maximum delayed records per partition. */
export const delayedRecordsMax = 100_000
/** Maximum unfinished records per partition. */
export const unfinishedRecordsMax = recordLocksMax + delayedRecordsMax
/** Offsets per row when a partition has too many records for a single row. */
export const offsetsPerPage = 64
export const pageOf = (offset: number): number => Math.floor(offset / offsetsPerPage)
/**
 * Delays that expire per call. It must cover all the records that older versions could have, when delayed records
 * counted toward the lock limit.
 */
const delaysPerCallMax = 2 * recordLocksMax

/** Unfinished records that were removed from the topic: `count` of the offsets in `[first, next)`. */
export type ExpiredRange = readonly [first: number, next: number, count: number]

const none: ReadonlyMap<number, Delivery> = new Map()
const noOffsets: readonly number[] = []

export class SharePartition {
  readonly topicId: number
  readonly partition: number
  /** First offset that was never delivered. */
  end: number
  /** See `Weighed`. */
  heapBytes = 0
  /** Backs `records`. Undefined while empty, as it is for most partitions. */
  private unfinished: Map<number, Delivery> | undefined
  /** The locked records, allocated on first use. */
  private locks: Map<number, Delivery> | undefined
  /** Offsets that are ready for redelivery, in order. */
  private ready: readonly number[] = noOffsets
  /** The offsets among `ready` that have an expired lock, allocated on first use. */
  private suspects: Set<number> | undefined
  /** Allocated on first use. */
  private delays: Delays | undefined
  /** No lock expires before this log time, ms. */
  private lockDue = Number.POSITIVE_INFINITY
  private touchedPages: Set<number> | undefined
  /** Counters: deliveries, redeliveries, accepted records, and records that were dropped without a dead letter. */
  delivered = 0
  redelivered = 0
  acknowledged = 0
  archived = 0
  /** Dead letters, and records that were trimmed before they were finished. */
  deadLettered = 0
  expired = 0

  constructor(topicId: number, partition: number, end: number) {
    this.topicId = topicId
    this.partition = partition
    this.end = end
  }

  /** The unfinished records, in the order of their offsets. */
  get records(): ReadonlyMap<number, Delivery> {
    return this.unfinished ?? none
  }

  private get locked(): ReadonlyMap<number, Delivery> {
    return this.locks ?? none
  }

  /** The changed pages of `offsetsPerPage` offsets. */
  get changedPages(): Iterable<number> {
    return this.touchedPages ?? []
  }

  /** Clears the changed pages once they have been persisted. */
  clearChanges(): void {
    this.touchedPages = undefined
  }

  /** All offsets below this are finished. */
  get start(): number {
    for (const offset of this.records.keys()) return offset
    return this.end
  }

  get held(): number {
    return this.locked.size
  }

  /** Number of delayed records. */
  get delayed(): number {
    return this.records.size - this.locked.size - this.ready.length
  }

  /** No lock or delay expires before this log time, ms. */
  get due(): number {
    return Math.min(this.lockDue, this.firstDelay)
  }

  private get firstDelay(): number {
    return this.delays?.first ?? Number.POSITIVE_INFINITY
  }

  /** The holder of each locked record. */
  *holders(): Iterable<string> {
    for (const { holder } of this.locked.values()) if (holder !== undefined) yield holder
  }

  /** Offsets of the records that a member has locked. */
  *heldBy(memberId: string): Iterable<number> {
    for (const [offset, { holder }] of this.locked) if (holder === memberId) yield offset
  }

  /**
   * Estimates how many records an acquire would return at this time, given the partition's end `next`. All records with
   * an expired lock or delay count as one. `unfinishedMax` is as in {@link AcquireRequest}.
   */
  available(
    time: number,
    next: number,
    unfinishedMax: number | undefined,
    isolation?: Isolation,
    suspectLocksMin?: number,
  ): number {
    const isDue = this.due <= time
    const locks = unfinishedMax === undefined ? Infinity : recordLocksMax - this.locked.size
    const skipped = isolation === 'skipSuspects' ? this.readySuspects(suspectLocksMin).length : 0
    const redeliveries = Math.max(0, Math.min(above(this.ready, next - 1) - skipped, locks))
    const undelivered = Math.min(next - this.end, this.capacity(unfinishedMax))
    return redeliveries + Number(isDue) + Math.max(0, undelivered)
  }

  /** Like {@link available}, for a Kafka consumer. */
  availableToKafka(time: number, next: number, locksMax: number, rules: DeliveryRules): number {
    const ready = rules.keepsDead ? this.ready.filter(at => !this.isDead(at, rules)) : this.ready
    const redeliveries = above(ready, next - 1)
    const undelivered = Math.min(next - this.end, this.capacity(unfinishedRecordsMax, locksMax))
    const records = Math.min(redeliveries + Math.max(0, undelivered), locksMax - this.locked.size)
    return Number(this.due <= time) + Math.max(0, records)
  }

  /** How many new records the limits allow now. */
  private capacity(unfinishedMax: number | undefined, locksMax = recordLocksMax): number {
    const { size } = this.records
    if (unfinishedMax === undefined) return recordLocksMax - size
    return Math.min(locksMax - this.locked.size, unfinishedMax - size)
  }

  private readySuspects(locksMin: number | undefined): readonly number[] {
    return [...(this.suspects ?? noOffsets)].filter(offset => this.isSuspect(offset, locksMin))
  }

  private isSuspect(offset: number, locksMin = 1): boolean {
    return (
      this.suspects?.has(offset) === true &&
      (this.records.get(offset) as Delivery).expiredLocks >= locksMin
    )
  }

  /** Whether an unlocked record is kept only for the dead-letter topic. */
  private isDead(offset: number, rules: DeliveryRules): boolean {
    return rules.keepsDead && this.hasNoAttempts(offset, rules)
  }

  private hasNoAttempts(offset: number, { deliveryCountLimit }: DeliveryRules): boolean {
    return (this.records.get(offset) as Delivery).count >= deliveryCountLimit
  }

  /**
   * As in Kafka, a record's last delivery contains no other record, unless the limit is 2 or less. Otherwise one that
   * crashes its consumer would have the rest of its batch archived too.
   */
  private isLastAttempt(offset: number, { deliveryCountLimit: limit }: DeliveryRules): boolean {
    return limit > 2 && (this.records.get(offset) as Delivery).count >= limit - 1
  }

  /** The counters in their stored order. The last ones are left out while they are zero. */
  get counters(): ShareCounters {
    const { delivered, redelivered, acknowledged, archived, deadLettered, expired } = this
    return deadLettered + expired === 0
      ? [delivered, redelivered, acknowledged, archived]
      : [delivered, redelivered, acknowledged, archived, deadLettered, expired]
  }

  restoreCounters(counters: ShareCounters): void {
    const [delivered, redelivered, acknowledged, archived, deadLettered = 0, expired = 0] = counters
    Object.assign(this, { delivered, redelivered, acknowledged, archived, deadLettered, expired })
  }

  /** Loads one stored record. Must be called in offset order. */
  restore(offset: number, delivery: Delivery): void {
    this.add(offset, delivery)
    const { holder, until } = delivery
    if (until === undefined) this.addReady(offset, delivery)
    else if (holder === undefined) this.delay(until, offset)
    else this.lock(offset, delivery)
    this.clearChanges()
  }

  /** Ends the locks that expired by `time`, and the delays that did by `now`. @returns whether there were any */
  expire(time: number, rules: DeliveryRules, now = time): boolean {
    if (this.lockDue > time && this.firstDelay > now) return false
    if (this.lockDue <= time) this.expireLocks(time, rules)
    const expired: number[] = []
    while (
      this.delays !== undefined &&
      this.firstDelay <= now &&
      expired.length < delaysPerCallMax
    ) {
      const until = this.firstDelay
      const offset = this.delays.take()
      const delivery = this.records.get(offset)
      // The record was trimmed or has changed since.
      if (delivery === undefined || delivery.holder !== undefined || delivery.until !== until)
        continue
      delivery.until = undefined
      this.changed(offset)
      expired.push(offset)
    }
    if (expired.length > 0) this.ready = [...this.ready, ...expired].sort((a, b) => a - b)
    return true
  }

  /** Follows a correction of log time. */
  shiftDeadlines(ms: number): void {
    this.lockDue += ms
    this.delays = undefined
    for (const [offset, delivery] of this.records) {
      if (delivery.until === undefined) continue
      delivery.until += ms
      if (delivery.holder === undefined) this.delay(delivery.until, offset)
      this.changed(offset)
    }
  }

  private expireLocks(time: number, rules: DeliveryRules): void {
    let due = Number.POSITIVE_INFINITY
    for (const [offset, delivery] of this.locked) {
      const { until = time } = delivery
      if (until > time) due = Math.min(due, until)
      else if (delivery.stage === undefined) this.unlock(offset, delivery, 0, time, rules)
      else this.makeSuspect(offset, delivery, rules)
    }
    this.lockDue = due
  }

  /** A suspect stays even after its last attempt, so that a member can report it. */
  private makeSuspect(offset: number, delivery: Delivery, rules: DeliveryRules): void {
    if (!countsOnExpiry(delivery, rules)) delivery.count--
    delivery.expiredLocks = Math.min(delivery.expiredLocks + 1, expiredLocksMax)
    this.makeReady(offset, delivery)
  }

  /** Drops the records below the partition's new start offset, for a log without `countsExpired`. */
  trim(start: number): void {
    for (const offset of this.records.keys()) {
      if (offset >= start) break
      this.remove(offset)
      this.archived++
    }
    if (this.ready.length > 0) this.ready = this.ready.slice(above(this.ready, start - 1))
    this.end = Math.max(this.end, start)
  }

  /** Like {@link trim}, but counts the records as expired. Locked ones stay, because their members have them. */
  expireBelow(start: number, jumps: readonly Jump[]): ExpiredRange | undefined {
    const range = this.expiredBelow(start, jumps)
    this.end = Math.max(this.end, start)
    if (range === undefined) return undefined
    for (const [offset, { holder }] of this.records) {
      if (offset >= start) break
      if (holder === undefined) this.remove(offset)
    }
    this.ready = this.ready.slice(above(this.ready, start - 1))
    const [, , count] = range
    this.expired += count
    return range
  }

  /** The records that {@link expireBelow} would drop. */
  expiredBelow(start: number, jumps: readonly Jump[]): ExpiredRange | undefined {
    let count = Math.max(0, start - this.end) - countSkipped(jumps, this.end, start)
    let [first, next] = [this.end, count > 0 ? start : 0]
    for (const [offset, { holder }] of this.records) {
      if (offset >= start) break
      if (holder !== undefined) continue
      first = Math.min(first, offset)
      next = Math.max(next, offset + 1)
      count++
    }
    return count === 0 ? undefined : [first, next, count]
  }

  /** Locks the oldest suspect for a member. @returns undefined if there is none, or no lock is free */
  acquireSuspect(request: AcquireRequest, rules: DeliveryRules, log: PartitionLog) {
    let offset = log.next
    for (const each of this.readySuspects(request.suspectLocksMin)) offset = Math.min(offset, each)
    if (offset === log.next || this.locked.size >= recordLocksMax) return undefined
    const delivery = this.readyRecord(offset)
    const index = above(this.ready, offset) - 1
    assert(this.ready[index] === offset, 'a suspect is ready for redelivery', offset)
    this.mutableReady().splice(index, 1)
    if (log.skip?.(offset) === true) {
      this.remove(offset)
      return undefined
    }
    this.deliver(new Acquisition(request, rules), offset, delivery)
    this.delivered++
    if (delivery.count > 1) this.redelivered++
    return { offset, deliveryCount: delivery.count, expiredLocks: delivery.expiredLocks }
  }

  /** Locks records for a member: redeliveries first, then new records. */
  acquire(request: AcquireRequest, rules: DeliveryRules, log: PartitionLog): AcquireResult {
    const acquisition = new Acquisition(request, rules)
    if (this.acquireReady(acquisition, rules, log)) this.acquireNew(acquisition, log)
    assert(this.delayed >= 0, 'each locked or ready record is counted once', this.end)
    const { records, redelivered } = acquisition
    this.delivered += records
    this.redelivered += redelivered
    return acquisition
  }

  /** @returns whether no record is left that the member could redeliver */
  private acquireReady(acquisition: Acquisition, rules: DeliveryRules, log: PartitionLog): boolean {
    const { isolation, kafka, suspectLocksMin, unfinishedMax } = acquisition.request
    // The formerly delayed records alone may exceed the lock limit.
    const locksMax = unfinishedMax === undefined ? Infinity : (kafka?.locksMax ?? recordLocksMax)
    const skipped: number[] = []
    let passed = 0
    let batch: BatchSpan | undefined
    for (const offset of this.ready) {
      if (acquisition.isFull || this.locked.size >= locksMax) break
      // A member that reads uncommitted records has released it, and its transaction is still open.
      if (offset >= log.next) break
      if (acquisition.trySkip(log, offset)) {
        this.remove(offset)
        passed++
        continue
      }
      const isSuspect = this.isSuspect(offset, suspectLocksMin)
      if (kafka === undefined ? isSuspect && isolation !== undefined : this.isDead(offset, rules)) {
        skipped.push(offset)
        passed++
        continue
      }
      // This member would process the record again, instead of reporting it.
      if (isSuspect && !rules.keepsDead && this.hasNoAttempts(offset, rules)) {
        this.finish(offset, 'archived')
        passed++
        continue
      }
      const isIsolated = kafka !== undefined && this.isLastAttempt(offset, rules)
      if (isIsolated && !acquisition.isEmpty) break
      if (batch === undefined || offset >= batch.base + batch.span) {
        batch = first(log.batchesFrom(offset))
        if (batch !== undefined && batch.base <= offset && !acquisition.tryAddBatch(batch)) break
      }
      passed++
      // The record was removed by compaction.
      if (batch === undefined || offset < batch.base) this.finish(offset, 'archived')
      else {
        this.deliver(acquisition, offset, this.readyRecord(offset))
        acquisition.isIsolated = isIsolated
      }
    }
    if (passed > skipped.length) this.ready = skipped.concat(this.ready.slice(passed))
    return this.ready.length === skipped.length
  }

  private acquireNew(acquisition: Acquisition, log: PartitionLog): void {
    const { kafka, unfinishedMax } = acquisition.request
    const isAtCapacity = (): boolean => this.capacity(unfinishedMax, kafka?.locksMax) <= 0
    const isFull = (): boolean => acquisition.isFull || isAtCapacity()
    const mustSplitBatch = kafka?.wholeBatches === true && !log.skip ? isAtCapacity : isFull
    if (isFull()) return
    for (const batch of log.batchesFrom(this.end)) {
      const batchEnd = batch.base + batch.span
      // The batch is lost, so there is nothing to deliver.
      if (batch.length === 0) {
        this.end = batchEnd
        continue
      }
      if (isFull() || !acquisition.tryAddBatch(batch)) return
      for (let offset = Math.max(this.end, batch.base); offset < batchEnd; offset++) {
        if (mustSplitBatch()) return
        this.end = offset + 1
        if (acquisition.trySkip(log, offset)) continue
        const delivery = unlockedDelivery(0)
        this.add(offset, delivery)
        this.deliver(acquisition, offset, delivery)
      }
    }
    this.end = Math.max(this.end, log.next)
  }

  private deliver(acquisition: Acquisition, offset: number, delivery: Delivery): void {
    acquisition.deliver(offset, delivery)
    this.suspects?.delete(offset)
    this.lock(offset, delivery)
  }

  private readyRecord(offset: number): Delivery {
    const delivery = this.records.get(offset)
    assert(delivery !== undefined, 'a finished record is not redelivered', offset)
    assert(!this.locked.has(offset), 'a ready record is not locked', offset)
    assert(delivery.until === undefined, 'a ready record is not delayed', offset)
    return delivery
  }

  private lockedRecord(offset: number): Delivery {
    const delivery = this.locked.get(offset)
    assert(delivery !== undefined, 'only a locked record is released or renewed', offset)
    assert(delivery === this.records.get(offset), 'a locked record is unfinished', offset)
    return delivery
  }

  private add(offset: number, delivery: Delivery): void {
    this.unfinished ??= new Map()
    this.unfinished.set(offset, delivery)
  }

  private lock(offset: number, delivery: Delivery): void {
    this.locks ??= new Map()
    this.locks.set(offset, delivery)
    this.lockDue = Math.min(this.lockDue, delivery.until ?? this.lockDue)
    this.changed(offset)
  }

  private remove(offset: number): void {
    this.unfinished?.delete(offset)
    this.suspects?.delete(offset)
    this.locks?.delete(offset)
    this.changed(offset)
  }

  /** Marks the record as changed. */
  changed(offset: number): void {
    this.touchedPages ??= new Set()
    this.touchedPages.add(pageOf(offset))
  }

  isHeldBy(offset: number, memberId: string, deliveryCountMax = Infinity): boolean {
    const delivery = this.records.get(offset)
    return delivery?.holder === memberId && delivery.count <= deliveryCountMax
  }

  /** Finishes a locked record. */
  finish(offset: number, outcome: 'acknowledged' | 'archived' | 'deadLettered' | 'gap'): void {
    this.remove(offset)
    if (outcome !== 'gap') this[outcome]++
  }

  /** Releases a locked record for redelivery. */
  release(offset: number, delayMs: number, time: number, rules: DeliveryRules): void {
    const delivery = this.lockedRecord(offset)
    // The member has survived the record.
    delivery.expiredLocks = 0
    this.unlock(offset, delivery, delayMs, time, rules)
  }

  /** Like {@link release}, without counting the delivery. */
  defer(
    offset: number,
    delayMs: number,
    time: number,
    { deliveryCountLimit }: DeliveryRules,
  ): void {
    this.lockedRecord(offset).count--
    this.release(offset, delayMs, time, { deliveryCountLimit, keepsDead: true })
  }

  /** Sets the stage of a locked record, if it was acquired with isolation. */
  setStage(offset: number, stage: Stage): void {
    const delivery = this.lockedRecord(offset)
    if (delivery.stage === undefined) return
    delivery.stage = stage
    this.changed(offset)
  }

  /** Releases a locked record without counting the delivery. */
  undo(offset: number): void {
    const delivery = this.lockedRecord(offset)
    delivery.count--
    this.makeReady(offset, delivery)
  }

  /** Releases a locked record as if it had reached the delivery limit. */
  deadLetter(offset: number, time: number, rules: DeliveryRules): void {
    const delivery = this.lockedRecord(offset)
    delivery.count = Math.max(delivery.count, rules.deliveryCountLimit)
    this.unlock(offset, delivery, 0, time, rules)
  }

  /** Extends the lock of a record to `until`. */
  renew(offset: number, until: number): void {
    const delivery = this.lockedRecord(offset)
    delivery.until = until
    this.lock(offset, delivery)
  }

  /** Releases records that the member never received or will not process. @returns how many */
  releaseAll(memberId: string, isKept: (offset: number) => boolean): number {
    let released = 0
    for (const [offset, delivery] of this.locked) {
      if (delivery.holder !== memberId || isKept(offset)) continue
      this.undo(offset)
      released++
    }
    return released
  }

  /**
   * Finishes the unlocked records below `before`: up to `limit` that were delivered, and all that were not.
   * @returns the number of delivered ones, for each of which it calls `onDelivered`
   */
  skip(before: number, limit: number, onDelivered?: (offset: number) => void): number {
    let [count, last] = [0, -1]
    for (const [offset, { holder }] of this.records) {
      if (offset >= before || count === limit) break
      if (holder !== undefined) continue
      this.remove(offset)
      onDelivered?.(offset)
      last = offset
      count++
    }
    this.ready = this.ready.slice(above(this.ready, last))
    if (this.delayed === 0) this.delays = undefined
    this.end = Math.max(this.end, before)
    return count
  }

  /** Restarts at `offset`. */
  reset(offset: number): void {
    for (const known of this.records.keys()) this.changed(known)
    this.unfinished = undefined
    this.locks = undefined
    this.ready = noOffsets
    this.suspects = undefined
    this.delays = undefined
    this.lockDue = Number.POSITIVE_INFINITY
    this.end = offset
  }

  private unlock(
    offset: number,
    delivery: Delivery,
    delayMs: number,
    time: number,
    { deliveryCountLimit, keepsDead }: DeliveryRules,
  ): void {
    if (delivery.count >= deliveryCountLimit && !keepsDead) {
      this.finish(offset, 'archived')
      return
    }
    if (delayMs === 0) {
      this.makeReady(offset, delivery)
      return
    }
    delivery.holder = undefined
    delivery.stage = undefined
    delivery.until = time + delayMs
    this.locks?.delete(offset)
    this.delay(delivery.until, offset)
    this.changed(offset)
  }

  private makeReady(offset: number, delivery: Delivery): void {
    delivery.holder = undefined
    delivery.stage = undefined
    delivery.until = undefined
    this.locks?.delete(offset)
    this.changed(offset)
    this.addReady(offset, delivery)
  }

  private addReady(offset: number, { expiredLocks }: Delivery): void {
    this.mutableReady().splice(above(this.ready, offset), 0, offset)
    if (expiredLocks === 0) return
    this.suspects ??= new Set()
    this.suspects.add(offset)
  }

  private delay(until: number, offset: number): void {
    this.delays ??= new Delays()
    this.delays.add(until, offset)
  }

  /** Returns `ready` as a mutable array. Most partitions share one empty array. */
  private mutableReady(): number[] {
    if (this.ready === noOffsets) this.ready = []
    return this.ready as number[]
  }
}

const above = (offsets: readonly number[], offset: number): number =>
  partitionPoint(offsets, each => each <= offset)

function first<T>(items: Iterable<T>): T | undefined {
  for (const item of items) return item
  return undefined
}
