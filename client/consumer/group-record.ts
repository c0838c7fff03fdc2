// The records and batches that a consumer delivers, and the offsets that commit them.

import { invalidRequest } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import type { Offset, PartitionOffset, TopicPartition } from '../base/positions.ts'
import { headerText } from '../reader/decoder.ts'
import type { ReadRecord, RecordFields } from '../reader/read-record.ts'
import type { OffsetCommit } from './group-member.ts'
import type { HeldPartition } from './held-partition.ts'
import type { AnyBatch } from './partition-reader.ts'
import { originalOf } from './replayed-record.ts'
import type { StoredBatches } from './stored-batches.ts'

/** A record delivered by a {@link Consumer}. */
export interface GroupRecord<V, K = string> extends RecordFields<V, K> {
  /** True if this is a replayed dead letter. It has its original offset, and arrives after later records. */
  readonly replayed?: true
  /**
   * Aborts when the partition is revoked or lost, or the consumer closes. Another member may then process the record
   * again.
   */
  readonly signal: AbortSignal
  /**
   * Commits this record and all earlier records in its partition.
   * @throws STALE_GENERATION if this member no longer owns the partition
   */
  commit(): Promise<void>
}

/** Consecutive records from one partition, as yielded by {@link Consumer.batches}. */
export interface GroupBatch<V, K = string> extends TopicPartition {
  readonly records: readonly GroupRecord<V, K>[]
  /** The first offset after the batch. */
  readonly next: number
  /** Aborts when the partition is revoked or lost, or the consumer closes. */
  readonly signal: AbortSignal
  /** Commits the partition up to the end of the batch. @throws STALE_GENERATION */
  commit(): Promise<void>
}

/** An argument of {@link Consumer.commit}. As in Kafka, `offset` is that of the next record to read. */
export interface OffsetToCommit extends PartitionOffset {
  readonly metadata?: string
}

/** A batch taken from its partition. */
export interface TakenBatch {
  readonly held: HeldPartition
  readonly context: BatchContext
  /** The partition's seek epoch when the batch was taken. */
  readonly seekEpoch: number
  readonly records: readonly GroupRecord<unknown, unknown>[]
  /** The batch as the reader returned it. */
  readonly source: AnyBatch
}

/** What the records of a taken batch share. */
export interface BatchContext {
  /** Defined if `run` has a dead-letter topic. */
  readonly stored: StoredBatches | undefined
  /** The origin of the record or batch that ends before `next`. */
  originAt(next: number, isBatch: boolean): Origin
  commitAt(next: number, isBatch: boolean): Promise<void>
}

/** Without `commitAt`, the record's `commit` does nothing. */
type RecordContext = Pick<BatchContext, 'stored'> & Partial<BatchContext>

const noHeader = (): undefined => undefined

/** The methods are bound properties, so that handlers can destructure them. */
export class ConsumerRecord<V, K> implements GroupRecord<V, K> {
  readonly topic: string
  readonly partition: number
  readonly offset: Offset
  readonly timestamp: number
  readonly key: K | null
  readonly value: V | null
  readonly headers: ReadRecord<V, K>['headers']
  readonly header: (name: string) => string | undefined
  readonly signal: AbortSignal
  readonly commit: () => Promise<void>
  declare readonly replayed?: true
  readonly #context: RecordContext
  readonly #next: number

  constructor(record: ReadRecord<V, K>, signal: AbortSignal, context: RecordContext) {
    const { offset } = record
    const original = originalOf(record)
    const { headers } = original
    this.topic = original.topic
    this.partition = record.partition
    this.offset = original.offset
    this.timestamp = record.timestamp
    this.key = record.key
    this.value = record.value
    this.headers = headers
    this.header = headers.length === 0 ? noHeader : name => headerText(headers, name)
    this.signal = signal
    this.commit = () => context.commitAt?.(offset + 1, false) ?? Promise.resolve()
    this.#context = context
    this.#next = offset + 1
    if (original !== record) this.replayed = true
  }

  /** The offset at which the record was read. For a replayed record, it is that in the replay topic. */
  static storedOffset(this: void, record: GroupRecord<unknown, unknown>): number {
    return (record as ConsumerRecord<unknown, unknown>).#next - 1
  }

  static storedOf(record: object): StoredBatches | undefined {
    return #context in record ? record.#context.stored : undefined
  }

  static originOf(consumed: object): Origin | undefined {
    return #context in consumed ? consumed.#context.originAt?.(consumed.#next, false) : undefined
  }
}

/** A batch to yield. `commit` is a bound property, as in a record. */
export class ConsumerBatch<V, K> implements GroupBatch<V, K> {
  readonly topic: string
  readonly partition: number
  readonly records: readonly GroupRecord<V, K>[]
  readonly next: number
  readonly signal: AbortSignal
  readonly commit: () => Promise<void>
  readonly #context: BatchContext
  readonly #end: number
  readonly #isWhole: boolean

  /** With `isWhole`, its commit also covers the gap after its records. */
  constructor(
    { context, held }: TakenBatch,
    records: readonly GroupRecord<V, K>[],
    next: number,
    isWhole: boolean,
  ) {
    const last = records.at(-1) as GroupRecord<V, K>
    const end = isWhole ? next : ConsumerRecord.storedOffset(last) + 1
    this.topic = last.topic
    this.partition = last.partition
    this.records = records
    this.next = last.replayed ? last.offset + 1 : next
    this.signal = held.abort.signal
    this.commit = () => context.commitAt(end, isWhole)
    this.#context = context
    this.#end = end
    this.#isWhole = isWhole
  }

  static originOf(consumed: object): Origin | undefined {
    return #end in consumed
      ? consumed.#context.originAt(consumed.#end, consumed.#isWhole)
      : undefined
  }
}

/** A consumer, as seen by a transaction. */
export interface OffsetSource {
  transact<R>(offsets: readonly OffsetCommit[], send: (commit: Frame) => Promise<R>): Promise<R>
}

/** The consumer that delivered a record or batch, and the offset that commits it. */
export interface Origin {
  readonly consumer: OffsetSource
  readonly commit: OffsetCommit
  /** @throws INVALID_REQUEST if earlier records are still in flight */
  readonly check: () => void
}

/** Undefined unless `consumed` is a record or batch that a consumer has delivered. */
export function originOf(consumed: unknown): Origin | undefined {
  if (typeof consumed !== 'object' || consumed === null) return undefined
  return ConsumerRecord.originOf(consumed) ?? ConsumerBatch.originOf(consumed)
}

/** @throws INVALID_REQUEST */
export function checkedOffset(given: OffsetToCommit): OffsetToCommit {
  const isObject = typeof given === 'object' && given !== null
  if (isObject && (originOf(given) !== undefined || Number.isSafeInteger(given.offset)))
    return given
  throw invalidRequest(
    'commit expects a record or batch from this consumer, or { topic, partition, offset }',
  )
}
