// Decodes batches for filters, and caches the records, so that all subscribers at the tail share one decoding.

import { WeightedSemaphore } from '../../../../wire/async/weighted-semaphore.ts'
import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { decodeStoredSync, readStoredHeader, walkStored } from '../../../batches/stored-batch.ts'
import type { GapItem, ReadItem } from '../../../engine/read/reader.ts'
import type { TopicIdPartition } from '../../../state/topics/topics.ts'
import { GenerationalCache } from './generational-cache.ts'

export interface DecodedBatch {
  /** Undefined if the batch is corrupt. */
  readonly records: readonly BatchRecord[] | undefined
  /** The size of the batch, or of its decompressed records if that is larger. */
  readonly bytes: number
  readonly isCompressed: boolean
}

export type BatchItem = Exclude<ReadItem, GapItem>

/** A batch of a read, which stays valid after the tail cache has changed. */
export interface HeldBatch extends Omit<BatchItem, 'batch'> {
  readonly isCached: boolean
  /** @throws UNSUPPORTED_CODEC */
  readonly decode: () => DecodedBatch | Promise<DecodedBatch>
}

const cacheBytesMax = 16 << 20
/** The heap size of a decoded record or header. */
const elementBytes = 320
/** A larger batch is decoded in time slices. */
const syncBytesMax = 32 << 10
/** A decompressed batch can take 64 MiB. */
const decodingsMax = 2

export class DecodedBatches {
  /** The number of batches that were decoded since the start. */
  decodings = 0
  private readonly cache = new GenerationalCache<DecodedBatch>(cacheBytesMax)
  private readonly inFlight = new Map<string, Promise<DecodedBatch>>()
  private readonly slots = new WeightedSemaphore(decodingsMax)

  /** MUST be called while the items are valid. It copies only the batches that are not decoded yet. */
  hold(
    { topicId, partition }: TopicIdPartition,
    items: readonly ReadItem[],
  ): readonly (HeldBatch | GapItem)[] {
    return items.map(item => {
      if (item.kind === 'gap') return item
      const { kind, offset, span, count, lsn, timestamp, batch } = item
      // The count distinguishes a batch from its version after compaction.
      const key = `${topicId}/${partition}/${offset}/${count}`
      const cached = this.cache.get(key) ?? this.inFlight.get(key)
      const isCached = cached !== undefined
      const decode = isCached ? () => cached : this.decode.bind(this, key, new Uint8Array(batch))
      return { kind, offset, span, count, lsn, timestamp, isCached, decode }
    })
  }

  private decode(key: string, batch: Uint8Array): DecodedBatch | Promise<DecodedBatch> {
    const cached = this.cache.get(key) ?? this.inFlight.get(key)
    if (cached !== undefined) return cached
    this.decodings++
    const store = (decoded: DecodedBatch): DecodedBatch => {
      const elements = decoded.records?.reduce((sum, each) => sum + 1 + each.headers.length, 1)
      this.cache.set(key, decoded, decoded.bytes + (elements ?? 1) * elementBytes)
      return decoded
    }
    try {
      const isCompressed = readStoredHeader(batch).codec !== 'none'
      if (!isCompressed && batch.length <= syncBytesMax)
        return store({ records: decodeStoredSync(batch), bytes: batch.length, isCompressed })
      const decoding = this.slots
        .run(1, () => decodeSliced(batch, isCompressed))
        .catch((error: unknown) => asCorrupt(error, batch))
        .then(store)
        .finally(() => this.inFlight.delete(key))
      this.inFlight.set(key, decoding)
      return decoding
    } catch (error) {
      return store(asCorrupt(error, batch))
    }
  }
}

async function decodeSliced(batch: Uint8Array, isCompressed: boolean): Promise<DecodedBatch> {
  const records: BatchRecord[] = []
  let bytes = 0
  await walkStored(batch, {
    from: 0,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: ({ offsetDelta, timestamp, key, value, headers }, recordBytes) => {
      bytes += recordBytes
      records.push({
        offsetDelta,
        timestamp,
        key: key && Buffer.from(key),
        value: value && Buffer.from(value),
        headers: headers.map(([name, content]) => [name, Buffer.from(content)]),
      })
      return true
    },
  })
  return { records, bytes: Math.max(bytes, batch.length), isCompressed }
}

/** @throws any error but BATCH_CORRUPT */
function asCorrupt(error: unknown, batch: Uint8Array): DecodedBatch {
  if (!(error instanceof LogloomError) || error.code !== 'BATCH_CORRUPT') throw error
  return { records: undefined, bytes: batch.length, isCompressed: false }
}
