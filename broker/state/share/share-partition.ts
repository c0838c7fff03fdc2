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

import { upperBound } from '../../../loglets/upper-bound.ts'
import type { KafkaAcquireOptions } from './commands.ts'
import { Delays } from './delays.ts'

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

/** A record that was delivered but is not finished. */
export interface Delivery {
  /** Delivery count. */
  count: number
  /** The member that has locked it. */
  holder: string | undefined
  /** Log time at which the lock expires, or the delay if there is no holder, ms. Undefined if ready for redelivery. */
  until: number | undefined
}

/** The parts of a batch that matter for delivery. */
export interface BatchSpan {
  readonly base: number
  readonly span: number
  /** Size in bytes; 0 if it cannot be read. */
  readonly length: number
}

/** A run of adjacent records with the same delivery count. */
export type Acquired = readonly [first: number, count: number, deliveryCount: number]

/** The parts of the partition that matter for delivery. */
export interface PartitionLog {
  /** The offset up to which records may be delivered. */
  readonly next: number
  /** The batches that end after an offset, in order. */
  readonly batchesFrom: (offset: number) => Iterable<BatchSpan>
}

/** The rules for a record that is released. */
export interface DeliveryRules {
  readonly deliveryCountLimit: number
  readonly keepsDead: boolean
}

/** A member's request for records. */
export interface AcquireRequest {
  readonly memberId: string
  /** Log time, ms. */
  readonly time: number
  readonly lockMs: number
  readonly maxRecords: number
  /** Limit on the total batch size. The first batch always fits, unless `hasOthers` is set. */
  readonly maxBytes: number
  /** Whether a Kafka consumer's request has already acquired records in other partitions. */
  readonly hasOthers?: boolean
  /** Limit on unfinished records. Undefined means `recordLocksMax`, including delayed records. */
  readonly unfinishedMax: number | undefined
  readonly kafka?: KafkaAcquireOptions | undefined
}

/** The records that a member acquired. */
export interface AcquireResult {
  readonly runs: readonly Acquired[]
  readonly records: number
  readonly bytes: number
  /** Whether this is a record that must be delivered alone. */
  readonly isIsolated: boolean
}

class Acquisition implements AcquireResult {
  readonly runs: [first: number, count: number, deliveryCount: number][] = []
  records = 0
  redelivered = 0
  bytes = 0
  isIsolated = false
  readonly until: number
  readonly request: AcquireRequest
  private readonly countMax: number

  constructor(request: AcquireRequest, { deliveryCountLimit }: DeliveryRules) {
    this.request = request
    this.until = request.time + request.lockMs
    this.countMax = deliveryCountLimit + 1
  }

  get isFull(): boolean {
    return this.isIsolated || this.records >= this.request.maxRecords
  }

  get isEmpty(): boolean {
    return this.records === 0 && this.request.hasOthers !== true
  }

  /** Adds the batch's size if it fits in the request. @returns whether it fits */
  tryAddBatch({ length }: BatchSpan): boolean {
    if (!this.isEmpty && this.bytes + length > this.request.maxBytes) return false
    this.bytes += length
    return true
  }

  deliver(offset: number, delivery: Delivery): void {
    delivery.count = Math.min(delivery.count + 1, this.countMax)
    delivery.holder = this.request.memberId
    delivery.until = this.until
    this.records++
    if (delivery.count > 1) this.redelivered++
    const last = this.runs.at(-1)
    if (last !== undefined && last[0] + last[1] === offset && last[2] === delivery.count) last[1]++
    else this.runs.push([offset, 1, delivery.count])
  }
}

const none: ReadonlyMap<number, Delivery> = new Map()
const noOffsets: readonly number[] = []

export class SharePartition {
  readonly topicId: number
  readonly partition: number
  /** First offset that was never delivered. */
  end: number
  /** Backs `records`. Undefined while empty, as it is for most partitions. */
  private unfinished: Map<number, Delivery> | undefined
  /** The locked records, allocated on first use. */
  private locks: Map<number, Delivery> | undefined
  /** Offsets that are ready for redelivery, in order. */
  private ready: readonly number[] = noOffsets
  /** Allocated on first use. */
  private delays: Delays | undefined
  /** No lock expires before this log time, ms. */
  private lockDue = Number.POSITIVE_INFINITY
  private touchedPages: Set<number> | undefined
  /** Counters: deliveries, redeliveries, accepted records, and archived (rejected, dead or trimmed) records. */
  delivered = 0
  redelivered = 0
  acknowledged = 0
  archived = 0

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
  available(time: number, next: number, unfinishedMax: number | undefined): number {
    const isDue = this.due <= time
    const locks = unfinishedMax === undefined ? Infinity : recordLocksMax - this.locked.size
    const redeliveries = Math.max(0, Math.min(above(this.ready, next - 1), locks))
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

  /** Whether an unlocked record is kept only for the dead-letter topic. */
  private isDead(offset: number, { deliveryCountLimit, keepsDead }: DeliveryRules): boolean {
    return keepsDead && (this.records.get(offset) as Delivery).count >= deliveryCountLimit
  }

  /**
   * As in Kafka, a record's last delivery contains no other record, unless the limit is 2 or less. Otherwise one that
   * crashes its consumer would have the rest of its batch archived too.
   */
  private isLastAttempt(offset: number, { deliveryCountLimit: limit }: DeliveryRules): boolean {
    return limit > 2 && (this.records.get(offset) as Delivery).count >= limit - 1
  }

  /** Loads one stored record. Must be called in offset order. */
  restore(offset: number, delivery: Delivery): void {
    this.add(offset, delivery)
    const { holder, until } = delivery
    if (until === undefined) this.mutableReady().push(offset)
    else if (holder === undefined) this.delay(until, offset)
    else this.lock(offset, delivery)
    this.clearChanges()
  }

  /** Ends locks and delays that expired by `time`. @returns whether there were any */
  expire(time: number, rules: DeliveryRules): boolean {
    if (this.due > time) return false
    if (this.lockDue <= time) this.expireLocks(time, rules)
    const expired: number[] = []
    while (
      this.delays !== undefined &&
      this.firstDelay <= time &&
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

  private expireLocks(time: number, rules: DeliveryRules): void {
    let due = Number.POSITIVE_INFINITY
    for (const [offset, delivery] of this.locked) {
      const { until = time } = delivery
      if (until > time) due = Math.min(due, until)
      else this.unlock(offset, delivery, 0, time, rules)
    }
    this.lockDue = due
  }

  /** Drops the records below the partition's new start offset. */
  trim(start: number): void {
    for (const offset of this.records.keys()) {
      if (offset >= start) break
      this.remove(offset)
      this.archived++
    }
    if (this.ready.length > 0) this.ready = this.ready.slice(above(this.ready, start - 1))
    this.end = Math.max(this.end, start)
  }

  /** Locks records for a member: redeliveries first, then new records. */
  acquire(request: AcquireRequest, rules: DeliveryRules, log: PartitionLog): AcquireResult {
    const acquisition = new Acquisition(request, rules)
    if (this.acquireReady(acquisition, rules, log)) this.acquireNew(acquisition, log)
    const { records, redelivered } = acquisition
    this.delivered += records
    this.redelivered += redelivered
    return acquisition
  }

  /** @returns whether no record is left that the member could redeliver */
  private acquireReady(acquisition: Acquisition, rules: DeliveryRules, log: PartitionLog): boolean {
    const { kafka, unfinishedMax } = acquisition.request
    // The formerly delayed records alone may exceed the lock limit.
    const locksMax = unfinishedMax === undefined ? Infinity : (kafka?.locksMax ?? recordLocksMax)
    const skipped: number[] = []
    let passed = 0
    let batch: BatchSpan | undefined
    for (const offset of this.ready) {
      if (acquisition.isFull || this.locked.size >= locksMax) break
      // A member that reads uncommitted records has released it, and its transaction is still open.
      if (offset >= log.next) break
      if (kafka !== undefined && this.isDead(offset, rules)) {
        skipped.push(offset)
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
        this.deliver(acquisition, offset, this.records.get(offset) as Delivery)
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
    const mustSplitBatch = kafka?.wholeBatches === true ? isAtCapacity : isFull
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
        const delivery: Delivery = { count: 0, holder: undefined, until: undefined }
        this.add(offset, delivery)
        this.deliver(acquisition, offset, delivery)
        this.end = offset + 1
      }
    }
    this.end = Math.max(this.end, log.next)
  }

  private deliver(acquisition: Acquisition, offset: number, delivery: Delivery): void {
    acquisition.deliver(offset, delivery)
    this.lock(offset, delivery)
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
    this.locks?.delete(offset)
    this.changed(offset)
  }

  /** Marks the record as changed. */
  changed(offset: number): void {
    this.touchedPages ??= new Set()
    this.touchedPages.add(pageOf(offset))
  }

  isHeldBy(offset: number, memberId: string): boolean {
    return this.records.get(offset)?.holder === memberId
  }

  /** Finishes a locked record. */
  finish(offset: number, outcome: 'acknowledged' | 'archived' | 'gap'): void {
    this.remove(offset)
    if (outcome !== 'gap') this[outcome]++
  }

  /** Releases a locked record for redelivery. */
  release(offset: number, delayMs: number, time: number, rules: DeliveryRules): void {
    this.unlock(offset, this.records.get(offset) as Delivery, delayMs, time, rules)
  }

  /** Releases a locked record without counting the delivery. */
  undo(offset: number): void {
    const delivery = this.records.get(offset) as Delivery
    delivery.count--
    this.makeReady(offset, delivery)
  }

  /** Releases a locked record as if it had reached the delivery limit. */
  deadLetter(offset: number, time: number, rules: DeliveryRules): void {
    const delivery = this.records.get(offset) as Delivery
    delivery.count = Math.max(delivery.count, rules.deliveryCountLimit)
    this.unlock(offset, delivery, 0, time, rules)
  }

  /** Extends the lock of a record to `until`. */
  renew(offset: number, until: number): void {
    const delivery = this.records.get(offset) as Delivery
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

  /** Restarts at `offset`. */
  reset(offset: number): void {
    for (const known of this.records.keys()) this.changed(known)
    this.unfinished = undefined
    this.locks = undefined
    this.ready = noOffsets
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
    delivery.until = time + delayMs
    this.locks?.delete(offset)
    this.delay(delivery.until, offset)
    this.changed(offset)
  }

  private makeReady(offset: number, delivery: Delivery): void {
    delivery.holder = undefined
    delivery.until = undefined
    this.locks?.delete(offset)
    this.changed(offset)
    this.mutableReady().splice(above(this.ready, offset), 0, offset)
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
  upperBound(offsets, offset, each => each)

function first<T>(items: Iterable<T>): T | undefined {
  for (const item of items) return item
  return undefined
}
