// Decodes batches for filters, and caches the records, so that the readers of a batch share one decoding.

import { scaleToMemoryLimit } from '../../../../loglets/ports/node-memory-limit.ts'
import { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { readStoredHeader, walkStored } from '../../../batches/stored-batch.ts'
import type { GapItem, ReadItem } from '../../../engine/read/reader.ts'
import type { TopicIdPartition } from '../../../state/topics/topics.ts'
import { GenerationalCache } from './generational-cache.ts'
import { PackedRecords } from './packed-records.ts'

export type BatchItem = Exclude<ReadItem, GapItem>

export interface DecodedBatch extends Pick<BatchItem, 'offset' | 'span' | 'lsn' | 'timestamp'> {
  /** Undefined if the batch is corrupt. */
  readonly records: PackedRecords | undefined
  /** The size of the batch, or of its decompressed records if that is larger. */
  readonly bytes: number
  /** What a scan of it counts toward the reader's quota. */
  readonly quotaBytes: number
  readonly isCompressed: boolean
}

const cacheBytesMax = (): number => scaleToMemoryLimit(64 << 20)
const entryOverheadBytes = 512
/** A decompressed batch can take 64 MiB. */
const decodingsMax = 2
/** A writer's quota counts compressed bytes. Without this limit, a few of them would use up each reader's quota. */
const chargedRatioMax = 16
/** A header without a name or a value still has two lengths. */
const headerBytesMin = 2

export class DecodedBatches {
  /** The number of batches that were decoded since the start. */
  decodings = 0
  private readonly cache = new GenerationalCache<DecodedBatch>(cacheBytesMax())
  private readonly inFlight = new Map<string, Promise<DecodedBatch>>()
  private readonly slots = new WeightedSemaphore(decodingsMax)

  /** The count distinguishes a batch from its version after compaction. */
  static keyOf({ topicId, partition }: TopicIdPartition, offset: number, count: number): string {
    return `${topicId}/${partition}/${offset}/${count}`
  }

  get(key: string): DecodedBatch | undefined {
    return this.cache.get(key)
  }

  /** The batch MUST stay valid until it is decoded. @throws UNSUPPORTED_CODEC */
  decode(of: TopicIdPartition, item: BatchItem): DecodedBatch | Promise<DecodedBatch> {
    const key = DecodedBatches.keyOf(of, item.offset, item.count)
    const cached = this.cache.get(key) ?? this.inFlight.get(key)
    if (cached !== undefined) return cached
    this.decodings++
    const decoding = this.decodeAndStore(key, item).finally(() => this.inFlight.delete(key))
    this.inFlight.set(key, decoding)
    return decoding
  }

  private async decodeAndStore(key: string, item: BatchItem): Promise<DecodedBatch> {
    const { batch, offset, span, lsn, timestamp } = item
    let records: PackedRecords | undefined
    let [bytes, isCompressed] = [0, false]
    try {
      const { codec, count } = readStoredHeader(batch)
      isCompressed = codec !== 'none'
      const packed = new PackedRecords(Math.min(count, batch.length), batch.length)
      const walk = (): Promise<void> =>
        walkStored(batch, {
          from: 0,
          recordBytesMax: Number.MAX_SAFE_INTEGER,
          visit: (record, recordBytes) => {
            bytes += recordBytes + headerBytesMin * record.headers.length
            packed.add(record, recordBytes)
            return true
          },
        })
      await (isCompressed ? this.slots.run(1, walk) : walk())
      records = packed
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'BATCH_CORRUPT') throw error
    }
    bytes = Math.max(bytes, batch.length)
    const quotaBytes = Math.min(bytes, chargedRatioMax * batch.length)
    const decoded = { offset, span, lsn, timestamp, records, bytes, quotaBytes, isCompressed }
    this.cache.set(key, decoded, (records?.memoryBytes ?? 0) + entryOverheadBytes)
    return decoded
  }
}
