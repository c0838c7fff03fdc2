// One producer's records for one partition: an open batch that feeds a lane.
//
// Batches enter the lane in the order in which they were opened, which preserves record order. As in Kafka's producer,
// a batch past its linger time stays open until it is full or can be sent, so a slow link gets larger batches instead
// of a growing queue.

import { BatchBuilder, type Codec, type LogloomError, type RecordInput } from '../../wire/index.ts'
import { asLogloomError, isTooLarge } from '../base/failures.ts'
import type { BatchSlot } from '../base/records.ts'
import type { BufferPool } from './buffer-pool.ts'
import type { Lane } from './lane.ts'
import {
  type BatchConditions,
  type BatchListener,
  type BatchRoute,
  OutgoingBatch,
} from './outgoing-batch.ts'

/** The producer, as seen by its partition lanes. */
export interface PartitionLaneOwner {
  readonly batchSize: number
  readonly codec: Codec
  readonly buffers: BufferPool
  /** The largest batch that may be sent, in bytes. */
  batchBytesMax(topic: string): number
  /**
   * The topic's last known batch size limit in bytes. It is advisory: the limit may have changed, and the broker
   * applies it after compression.
   */
  topicBytesMax(topic: string): number
  deadlineMs(): number
  wallMs(): number
  opened(lane: PartitionLane, batch: OutgoingBatch): void
  /** Called when the open batch is closed, so that the sticky partitioner can switch partitions. */
  closed(lane: PartitionLane): void
  reserve(bytes: number): void
  settled(batch: OutgoingBatch): void
  /** Called when a batch must be repartitioned because the topic's partition count has changed. */
  recalled(batch: OutgoingBatch, error: LogloomError): void
  /** Called when a batch is too large for its topic and will be split. */
  tooLarge(batch: OutgoingBatch, error: LogloomError): void
}

export class PartitionLane {
  readonly route: BatchRoute
  readonly lane: Lane
  /** Batches awaiting repartitioning. */
  recalled: OutgoingBatch[] = []
  #created = 0
  readonly #owner: PartitionLaneOwner
  readonly #listener: BatchListener
  readonly #pump = (): void => this.lane.pump()
  #open: OutgoingBatch | undefined
  /** The most recent batch whose linger time has expired. */
  #due: OutgoingBatch | undefined

  constructor(route: BatchRoute, lane: Lane, owner: PartitionLaneOwner) {
    this.route = route
    this.lane = lane
    this.#owner = owner
    this.#listener = {
      settled: batch => owner.settled(batch),
      recalled: (batch, error) => {
        this.recalled.push(batch)
        owner.recalled(batch, error)
      },
      tooLarge: (batch, error) => {
        owner.tooLarge(batch, error)
        void this.#split(batch, error)
      },
      recycle: bytes => owner.buffers.release(bytes),
    }
    lane.onProgress = () => {
      if (this.isOverdue && !lane.isBusy) this.closeOpen()
    }
  }

  /** The batch that still accepts records. */
  get open(): OutgoingBatch | undefined {
    return this.#open
  }

  /** True if the open batch is past its linger time and is waiting for the lane. */
  get isOverdue(): boolean {
    return this.#open !== undefined && this.#open === this.#due
  }

  /**
   * Appends a record and returns its batch. All records in a batch have the same conditions.
   * @throws MESSAGE_TOO_LARGE, INVALID_REQUEST
   */
  add(record: RecordInput, conditions: BatchConditions = {}): OutgoingBatch {
    if (this.#open && this.#open.conditions.partitions !== conditions.partitions) this.closeOpen()
    const open = this.#open
    if (open) {
      const before = open.builtBytes
      // Without its own timestamp, the record would inherit the batch's, which may be old by now.
      const isLate = this.isOverdue && record.timestamp === undefined
      if (open.tryAppend(isLate ? withTimestamp(record, this.#owner.wallMs()) : record)) {
        this.#count(open, before)
        if (open.builtBytes >= this.#batchSize) this.closeOpen()
        return open
      }
      this.closeOpen()
    }
    const batch = this.#openFor(record, conditions)
    this.#open = batch
    this.#owner.opened(this, batch)
    this.#count(batch, 0)
    if (batch.builtBytes >= this.#batchSize) this.closeOpen()
    return batch
  }

  /** A batch of this size is sent without waiting. */
  get #batchSize(): number {
    return Math.min(this.#owner.batchSize, this.#owner.topicBytesMax(this.route.topic))
  }

  /** Puts a record into a batch of its own, as `expectOffset` requires. */
  addAlone(record: RecordInput, conditions: BatchConditions): OutgoingBatch {
    this.closeOpen()
    const batch = this.#openFor(record, conditions)
    this.#owner.opened(this, batch)
    this.#count(batch, 0)
    this.#submit(batch)
    return batch
  }

  /** Adds a pre-encoded batch and takes ownership of the bytes. */
  addEncoded(bytes: Uint8Array, count: number): OutgoingBatch {
    this.closeOpen()
    const batch = this.#create({ bytes, count })
    this.#owner.opened(this, batch)
    this.#owner.reserve(batch.countedBytes)
    this.lane.push(batch)
    return batch
  }

  /** Sends the open batch as soon as the lane can take it. */
  sendSoon(): void {
    this.#due = this.#open
    if (!this.lane.isBusy) this.closeOpen()
  }

  /** Closes the open batch, if there is one, and queues it. */
  closeOpen(): void {
    const batch = this.#open
    if (!batch) return
    this.#open = undefined
    this.#submit(batch)
    this.#owner.closed(this)
  }

  /** Moves the open batch to {@link recalled}. */
  recallOpen(): void {
    const batch = this.#open
    if (!batch) return
    this.#open = undefined
    batch.close('none', () => {})
    this.recalled.push(batch)
  }

  #submit(batch: OutgoingBatch): void {
    batch.close(this.#owner.codec, this.#pump)
    this.lane.push(batch)
  }

  /** Creates a batch with its first record, at the normal size or, if the record needs it, the maximum size. */
  #openFor(
    record: RecordInput,
    conditions: BatchConditions,
    batchSize = this.#batchSize,
  ): OutgoingBatch {
    const bytesMax = this.#owner.batchBytesMax(this.route.topic)
    try {
      return this.#fill(record, Math.min(batchSize, bytesMax), conditions)
    } catch (error) {
      if (!isTooLarge(error) || batchSize >= bytesMax) throw error
      return this.#fill(record, bytesMax, conditions)
    }
  }

  #fill(record: RecordInput, bytesMax: number, conditions: BatchConditions): OutgoingBatch {
    const memory = this.#owner.buffers.acquire()
    const builder = new BatchBuilder({ bytesMax, now: this.#owner.wallMs(), memory })
    const batch = this.#create({ builder }, conditions)
    batch.tryAppend(record)
    return batch
  }

  /** Replaces a batch that was rejected as too large with smaller ones. */
  async #split(batch: OutgoingBatch, error: LogloomError): Promise<void> {
    try {
      const records = await batch.records()
      this.lane.replace(batch, () => this.#parts(batch, records, Number(error.details['limit'])))
    } catch (cause) {
      this.lane.recall(item => item === batch)
      batch.fail(asLogloomError(cause))
    }
  }

  #parts(
    batch: OutgoingBatch,
    records: readonly RecordInput[],
    limit: number,
  ): readonly OutgoingBatch[] {
    const { deadlineMs, order } = batch
    const conditions = { ...batch.conditions, deadlineMs }
    // Split in half if the limit is unknown or would not help. Putting all records in one batch again would loop
    // forever.
    const countMax = limit < batch.builtBytes ? records.length - 1 : Math.ceil(records.length / 2)
    const bytesMax = limit > 0 ? limit : this.#owner.batchBytesMax(this.route.topic)
    const parts: OutgoingBatch[] = []
    const slots = records.map((record): BatchSlot => {
      let part = parts.at(-1)
      const isFull = part === undefined || part.count >= countMax || part.builtBytes >= bytesMax
      if (isFull || part?.tryAppend(record) !== true) {
        part = this.#openFor(record, conditions, bytesMax)
        part.order = order
        parts.push(part)
      }
      return { outcome: part.outcome, index: part.count - 1 }
    })
    for (const part of parts) {
      this.#owner.opened(this, part)
      this.#count(part, 0)
      part.close(this.#owner.codec, this.#pump)
    }
    batch.move(slots)
    return parts
  }

  #create(
    content: ConstructorParameters<typeof OutgoingBatch>[3],
    conditions: BatchConditions = {},
  ) {
    const deadlineMs = conditions.deadlineMs ?? this.#owner.deadlineMs()
    const batch = new OutgoingBatch(this.route, deadlineMs, this.#listener, content, conditions)
    batch.order = this.#created++
    return batch
  }

  #count(batch: OutgoingBatch, before: number): void {
    const added = batch.builtBytes - before
    batch.countedBytes += added
    this.#owner.reserve(added)
  }
}

/** Lists the fields, because a spread would cost more than appending the record. */
function withTimestamp(
  { key = null, value = null, headers }: RecordInput,
  timestamp: number,
): RecordInput {
  return headers ? { key, value, headers, timestamp } : { key, value, timestamp }
}
