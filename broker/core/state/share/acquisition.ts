// One member's request for the records of a partition, and the records that it has acquired so far.

import { deliveryCountLimitMax } from '../share-limits.ts'
import type { Isolation, KafkaAcquireOptions } from './commands.ts'
import { type Delivery, type DeliveryRules, stages } from './delivery.ts'

/** The parts of a batch that matter for delivery. */
export interface BatchSpan {
  readonly base: number
  readonly span: number
  /** Size in bytes; 0 if it cannot be read. */
  readonly length: number
}

/** A run of adjacent records with the same delivery count. */
export type Acquired = readonly [first: number, count: number, deliveryCount: number]

/** Returns true if the group must finish the record without delivering it, which then happens at once. */
export type RecordSkipper = (offset: number) => boolean

/** Per command, so that apply takes bounded time. */
export const skippedRecordsMax = 250

/** The parts of the partition that matter for delivery. */
export interface PartitionLog {
  /** The offset up to which records may be delivered. */
  readonly next: number
  /** The batches that end after an offset, in order. */
  readonly batchesFrom: (offset: number) => Iterable<BatchSpan>
  readonly skip?: RecordSkipper | undefined
}

/** A member's request for records. */
export interface AcquireRequest {
  readonly memberId: string
  /** When the locks start, ms. */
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
  readonly isolation?: Isolation | undefined
  readonly suspectLocksMin?: number | undefined
}

/** The records that a member acquired. */
export interface AcquireResult {
  readonly runs: readonly Acquired[]
  readonly records: number
  readonly bytes: number
  readonly skipped: number
  /** Whether this is a record that must be delivered alone. */
  readonly isIsolated: boolean
}

export class Acquisition implements AcquireResult {
  readonly runs: [first: number, count: number, deliveryCount: number][] = []
  records = 0
  redelivered = 0
  bytes = 0
  skipped = 0
  isIsolated = false
  readonly until: number
  readonly request: AcquireRequest
  private readonly countMax: number

  constructor(request: AcquireRequest, { deliveryCountLimit }: DeliveryRules) {
    this.request = request
    this.until = request.time + request.lockMs
    // A member's own limit may be above the group's, which another member has set. It must still reach it.
    this.countMax =
      (request.isolation === undefined ? deliveryCountLimit : deliveryCountLimitMax) + 1
  }

  get isFull(): boolean {
    return (
      this.isIsolated ||
      this.records >= this.request.maxRecords ||
      this.skipped >= skippedRecordsMax
    )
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

  trySkip({ skip }: PartitionLog, offset: number): boolean {
    const isSkipped = skip?.(offset) === true
    if (isSkipped) this.skipped++
    return isSkipped
  }

  deliver(offset: number, delivery: Delivery): void {
    delivery.count = Math.min(delivery.count + 1, this.countMax)
    delivery.holder = this.request.memberId
    delivery.until = this.until
    if (this.request.isolation !== undefined) delivery.stage = stages.prefetched
    this.records++
    if (delivery.count > 1) this.redelivered++
    const last = this.runs.at(-1)
    if (last !== undefined && last[0] + last[1] === offset && last[2] === delivery.count) last[1]++
    else this.runs.push([offset, 1, delivery.count])
  }
}
