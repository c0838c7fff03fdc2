// Encodes the records of atomic writes as the batches of one request, normally one per partition.
//
// This happens when the request is sent, so that all writes in it share their batches, and use the latest partition
// counts and size limits.

import { allocatePooled } from '#platform'
import { BatchBuilder, LogloomError, type RecordInput } from '../../wire/index.ts'
import { isTooLarge } from '../base/failures.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'
import type { MetadataCache } from '../connection/metadata-cache.ts'
import type { TopicRoute } from './topic-route.ts'

/** A record with its destination. Without `partition`, the route chooses one. */
export interface PublishEntry {
  readonly topic: string
  readonly partition: number | undefined
  readonly record: RecordInput
  /** A batch that has only this record, which then needs no value. */
  readonly batch?: Uint8Array
}

export interface BatchingContext {
  readonly connection: Connection
  readonly metadata: MetadataCache
  route(topic: string): TopicRoute
}

/** The records of one atomic write. */
export interface AtomicRecords {
  readonly context: BatchingContext
  readonly entries: readonly PublishEntry[]
  /** An estimate of their size. */
  readonly bytes: number
  readonly hasExpect: boolean
}

/** A record's batch in the request, and its index in that batch. */
export interface RecordSlot {
  readonly batch: number
  readonly index: number
}

interface OpenBatch extends TopicPartition {
  readonly at: number
  readonly builder: BatchBuilder
  readonly encoded: Uint8Array | undefined
  /** The partition count that the broker must confirm; undefined if no record depends on it. */
  partitions: number | undefined
}

/** An element of the `batches` of a `publish`. */
export interface RequestBatch extends TopicPartition {
  readonly batch: Uint8Array
  readonly partitions?: number
}

/** Allowance for the frame's other fields. Per-batch fields and topic names are counted separately. */
const frameOverheadBytes = 1024

export class AtomicBatches {
  /** One for each record, in order. */
  readonly slots: RecordSlot[] = []
  readonly #context: BatchingContext
  readonly #now: number
  readonly #batches: OpenBatch[] = []
  /** The last batch of each topic, by partition. */
  readonly #last = new Map<string, Map<number, OpenBatch>>()
  /** The last partition of each topic's keyless records. */
  readonly #sticky = new Map<string, number>()

  constructor(context: BatchingContext) {
    this.#context = context
    this.#now = context.connection.clock.wallMs()
  }

  /** @throws MESSAGE_TOO_LARGE, INVALID_REQUEST, or the error of the application's partitioner */
  add({ entries, hasExpect }: AtomicRecords): void {
    const { metadata } = this.#context
    let keyless: Map<string, number> | undefined
    for (const entry of entries) {
      const { topic, partition: given, record } = entry
      const partitions = metadata.partitions(topic) ?? 1
      const hasKey = (record.key ?? null) !== null
      // The keyless records of one write and topic share a partition, as the broker would choose.
      const partition =
        given ??
        (hasKey ? undefined : keyless?.get(topic)) ??
        this.#context.route(topic).choose(record, partitions)
      if (given === undefined && !hasKey && partitions > 1) {
        keyless = (keyless ?? new Map()).set(topic, partition)
        this.#sticky.set(topic, partition)
      }
      const batch = this.#append(entry, partition)
      // A keyless record's partition may be gone if the topic was recreated. With `expect`, it could not be moved.
      if (given === undefined && (hasKey || (partition > 0 && !hasExpect)))
        batch.partitions = partitions
      this.slots.push({ batch: batch.at, index: batch.builder.count - 1 })
    }
  }

  /** Makes later records start new batches. */
  closeBatches(): void {
    this.#last.clear()
  }

  /** @throws MESSAGE_TOO_LARGE if they do not fit in one frame */
  build(): readonly RequestBatch[] {
    const { connection, metadata } = this.#context
    for (const [topic, partition] of this.#sticky)
      this.#context.route(topic).advanceSticky(partition, metadata.partitions(topic) ?? 1)
    let bytes = 0
    const batches = this.#batches.map(({ topic, partition, builder, encoded, partitions }) => {
      const batch = encoded ?? builder.build()
      bytes += batch.length + topic.length + 64
      return partitions === undefined
        ? { topic, partition, batch }
        : { topic, partition, batch, partitions }
    })
    const limit = connection.limits?.writeFrameBytesMax
    if (limit === undefined || bytes + frameOverheadBytes <= limit) return batches
    throw new LogloomError(
      'MESSAGE_TOO_LARGE',
      `an atomic batch of ${bytes} bytes exceeds the request size limit of ${limit} bytes (writeFrameBytesMax)`,
      { limit, actual: bytes },
    )
  }

  /**
   * Updates the metadata cache if a topic's batch size limit is lower than expected.
   * @returns whether smaller batches could succeed
   */
  lowerSizeLimits(error: unknown): boolean {
    if (!isTooLarge(error)) return false
    const limit = Number(error.details['limit'])
    const { metadata } = this.#context
    const large = this.#batches.filter(
      ({ topic, builder }) =>
        builder.count > 1 && builder.bytes > limit && metadata.batchBytesMax(topic) > limit,
    )
    for (const { topic } of large) metadata.updateFromError(topic, error)
    return large.length > 0 && large.every(({ topic }) => metadata.batchBytesMax(topic) <= limit)
  }

  #append({ topic, record, batch: encoded }: PublishEntry, partition: number): OpenBatch {
    const { metadata } = this.#context
    const bytesMax = metadata.batchBytesMax(topic)
    const byPartition = this.#last.get(topic) ?? new Map<number, OpenBatch>()
    const last = byPartition.get(partition)
    const mayJoin = last !== undefined && (encoded ?? last.encoded) === undefined
    // A batch ends at the topic's size limit, or when the record is older than the previous ones.
    if (mayJoin && last.builder.bytes < bytesMax && last.builder.tryAppend(record)) return last
    const builder = builderFor(record, this.#now, bytesMax, metadata.anyBatchBytesMax)
    const at = this.#batches.length
    const batch = { topic, partition, at, builder, encoded, partitions: undefined }
    this.#batches.push(batch)
    this.#last.set(topic, byPartition.set(partition, batch))
    return batch
  }
}

/**
 * A new builder containing the record. The topic's limit may have changed, so only the broker rejects a record for
 * exceeding it.
 */
function builderFor(
  record: RecordInput,
  now: number,
  bytesMax: number,
  brokerBytesMax: number,
): BatchBuilder {
  const builder = new BatchBuilder({ bytesMax, now, memory: allocatePooled(4096) })
  try {
    builder.tryAppend(record)
    return builder
  } catch (error) {
    if (!isTooLarge(error) || bytesMax >= brokerBytesMax) throw error
    return builderFor(record, now, brokerBytesMax, brokerBytesMax)
  }
}
