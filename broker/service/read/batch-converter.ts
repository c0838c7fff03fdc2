// Converts batches to the consumer's format, so that native and Kafka clients can read each other's records. An LRU
// cache lets consumers at the same position share one conversion.

import { scaleToMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import { codecOf, supportedCodecs } from '../../../wire/batches/batch.ts'
import { getOrInsert } from '../../../wire/get-or-insert.ts'
import { isKafkaBatch, kafkaCodecOf } from '../../../wire/kafka/kafka-batch.ts'
import { evictOldest } from '../../../wire/lru.ts'
import { toKafka, toNative } from '../../batches/convert.ts'
import type { ReadItem, ReadResult } from '../../engine/read/reader.ts'
import { batchBytesOf, type ReadFormat } from './items.ts'

export const convertedBytesMax = (): number => scaleToMemoryLimit(16 << 20)
/** The memory that a cached batch takes besides its bytes. */
const entryOverheadBytes = 256

const hasZstd = supportedCodecs.includes('zstd')

type BatchItem = ReadItem & { readonly kind: 'batch' }

export class BatchConverter {
  private readonly cache = new Map<string, Uint8Array>()
  private readonly inProgress = new Map<string, Promise<Uint8Array>>()
  private readonly bytesMax = convertedBytesMax()
  private bytes = 0

  /**
   * Converts the Kafka and zstd batches that `format` does not accept to native ones, with gzip or uncompressed. The
   * result is returned unchanged if there are none. Otherwise, views of the tail cache are copied, because they are
   * valid only synchronously. A batch that cannot be converted becomes a `lost` gap.
   */
  asNative(
    topicId: number,
    partition: number,
    result: ReadResult,
    { codecs, kafkaCodecs }: ReadFormat,
  ): ReadResult | Promise<ReadResult> {
    const { items } = result
    // Browsers cannot read zstd, so one writer's choice of codec would end the reads of all pages.
    const convertsZstd = hasZstd && !codecs.has('zstd') && codecs.has('gzip')
    const needsConversion = (batch: Uint8Array): boolean =>
      isKafkaBatch(batch)
        ? !kafkaCodecs.includes(kafkaCodecOf(batch))
        : convertsZstd && codecOf(batch) === 'zstd'
    if (!items.some(item => item.kind === 'batch' && needsConversion(item.batch))) return result
    const partitionKey = `${topicId}/${partition}`
    const converted = items.map(async (item): Promise<ReadItem> => {
      if (item.kind === 'gap') return item
      if (!needsConversion(item.batch)) return { ...item, batch: new Uint8Array(item.batch) }
      return this.convert(partitionKey, item, toNative).then(
        batch => ({ ...item, batch }),
        (): ReadItem => ({
          kind: 'gap',
          gap: 'lost',
          offset: item.offset,
          next: item.offset + item.span,
        }),
      )
    })
    return Promise.all(converted).then(all => ({ ...result, items: all, bytes: batchBytesOf(all) }))
  }

  /** Converts to a Kafka batch with base offset 0 and no Logloom header. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
  asKafka(topicId: number, partition: number, item: BatchItem): Promise<Uint8Array> {
    return this.convert(`${topicId}/${partition}`, item, toKafka)
  }

  private convert(
    partitionKey: string,
    { batch, count, isSlice, lsn, offset }: BatchItem,
    convert: (stored: Uint8Array) => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    if (isSlice) return convert(batch)
    // The length distinguishes a batch from its version after compaction.
    const target = convert === toKafka ? 'kafka' : 'native'
    const key = `${partitionKey}/${offset}/${lsn}/${batch.length}/${count}/${target}`
    const cached = this.cache.get(key)
    if (cached !== undefined) {
      this.cache.delete(key)
      this.cache.set(key, cached)
      return Promise.resolve(cached)
    }
    return getOrInsert(this.inProgress, key, () =>
      convert(batch)
        .then(converted => this.store(key, converted))
        .finally(() => this.inProgress.delete(key)),
    )
  }

  private store(key: string, batch: Uint8Array): Uint8Array {
    this.cache.set(key, batch)
    this.bytes += batch.length + entryOverheadBytes
    while (this.bytes > this.bytesMax) {
      const [, oldest] = evictOldest(this.cache)
      this.bytes -= oldest.length + entryOverheadBytes
    }
    return batch
  }
}
