// Decodes batches for filters, and caches the records, so that the readers of a batch share one decoding. Of a batch
// with several parts (batch-part.ts), the cache has the first one and the one that was decoded last.

import { ByteCache } from '../../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../../loglets/ports/node-memory-limit.ts'
import { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { walkPart } from '../../../core/batches/batch-part.ts'
import { readStoredHeader } from '../../../core/batches/stored-batch.ts'
import type { GapItem, ReadItem } from '../../../core/engine/read/read-result.ts'
import type { TopicIdPartition } from '../../../core/state/topics/topics.ts'
import { PackedRecords } from './packed-records.ts'

export type BatchItem = Exclude<ReadItem, GapItem>

/** A part of a batch, which is usually all of it. */
export interface DecodedBatch extends Pick<BatchItem, 'offset' | 'lsn' | 'timestamp'> {
  /** The offsets `[from, to)` of the part. Its offset deltas are relative to `offset`. */
  readonly from: number
  readonly to: number
  /** Undefined if the part is corrupt. */
  readonly records: PackedRecords | undefined
  /** The size of the batch, or of its decompressed records if that is larger. */
  readonly bytes: number
  /** What a scan of it counts toward the reader's quota. */
  readonly quotaBytes: number
  readonly isCompressed: boolean
}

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
  private readonly cache: ByteCache<string, DecodedBatch>
  private readonly inFlight = new Map<string, Promise<DecodedBatch>>()
  private readonly slots = new WeightedSemaphore(decodingsMax)

  constructor(pool: CachePool) {
    this.cache = new ByteCache({ pool, name: 'decoded', bytesMax: scaleToMemoryLimit(64 << 20) })
  }

  /** The count distinguishes a batch from its version after compaction. */
  static keyOf({ topicId, partition }: TopicIdPartition, offset: number, count: number): string {
    return `${topicId}/${partition}/${offset}/${count}`
  }

  /** The cached part that has this offset. */
  get(key: string, offset: number): DecodedBatch | undefined {
    const first = this.cache.get(key)
    if (first !== undefined && offset < first.to) return first
    const later = this.cache.get(laterKey(key))
    return later !== undefined && offset >= later.from && offset < later.to ? later : undefined
  }

  /** Decodes a part that has this offset. The batch MUST stay valid until then. @throws UNSUPPORTED_CODEC */
  decode(
    of: TopicIdPartition,
    item: BatchItem,
    offset: number,
  ): DecodedBatch | Promise<DecodedBatch> {
    const key = DecodedBatches.keyOf(of, item.offset, item.count)
    const cached = this.get(key, offset)
    if (cached !== undefined) return cached
    const decodeLater = () => this.decodeOnce(laterKey(key), item, offset)
    if (this.cache.get(key) !== undefined) return decodeLater()
    return this.decodeOnce(key, item, item.offset).then(first =>
      offset < first.to ? first : decodeLater(),
    )
  }

  private decodeOnce(key: string, item: BatchItem, from: number): Promise<DecodedBatch> {
    const flightKey = `${key}/${from}`
    return this.inFlight.getOrInsertComputed(flightKey, () =>
      this.decodeAndStore(key, item, from).finally(() => this.inFlight.delete(flightKey)),
    )
  }

  private async decodeAndStore(key: string, item: BatchItem, from: number): Promise<DecodedBatch> {
    const { batch, offset, span, lsn, timestamp } = item
    let records: PackedRecords | undefined
    let [to, bytes, isCompressed] = [offset + span, 0, false]
    this.decodings++
    try {
      const { codec, count } = readStoredHeader(batch)
      isCompressed = codec !== 'none'
      const expected = Math.min(count, batch.length, wireLimits.batchElementsMax)
      const packed = new PackedRecords(expected, batch.length)
      const walk = () =>
        walkPart(batch, from - offset, (record, recordBytes) => {
          bytes += recordBytes + headerBytesMin * record.headers.length
          packed.add(record, recordBytes)
        })
      const part = await (isCompressed ? this.slots.run(1, walk) : walk())
      to = offset + part.next
      records = part.isUnreadable ? undefined : packed
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'BATCH_CORRUPT') throw error
    }
    bytes = Math.max(bytes, batch.length)
    const quotaBytes = Math.min(bytes, chargedRatioMax * batch.length)
    const decoded = { offset, from, to, lsn, timestamp, records, bytes, quotaBytes, isCompressed }
    this.cache.set(key, decoded, (records?.memoryBytes ?? 0) + entryOverheadBytes)
    return decoded
  }
}

const laterKey = (key: string): string => `${key}/later`
