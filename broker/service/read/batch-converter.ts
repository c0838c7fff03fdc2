// Converts batches to the consumer's format, so that native and Kafka clients can read each other's records, and
// divides those that the SDK could not decode at once. An LRU cache lets consumers at the same position share one
// conversion.

import { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import { codecOf } from '../../../wire/batches/batch.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isKafkaBatch, kafkaCodecOf } from '../../../wire/kafka/kafka-batch.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { countElements } from '../../core/batches/batch-part.ts'
import { type NativePart, toKafka, toNative } from '../../core/batches/convert.ts'
import { declaredRawBytes, uncountedBodyBytesMax } from '../../core/batches/large-body.ts'
import type { ReadItem, ReadResult } from '../../core/engine/read/read-result.ts'
import { batchBytesOf, type ReadFormat } from './items.ts'

/** The memory that a cached batch takes besides its bytes. */
const entryOverheadBytes = 256
/**
 * The decompressed bytes that one read converts, unless its first batch has more. gzip may compress much worse than the
 * producer's codec, and the SDK accepts frames of 64 MiB.
 */
const readRawBytesMax = 32 << 20

type BatchItem = ReadItem & { readonly kind: 'batch' }

/** A result in the cache. */
interface Converted {
  readonly batch?: Uint8Array | undefined
}

interface Counted extends Converted {
  readonly isOversized: boolean
}

export class BatchConverter {
  private readonly cache: ByteCache<string, Converted>
  private readonly inProgress = new Map<string, Promise<Converted>>()

  constructor(pool: CachePool) {
    this.cache = new ByteCache({ pool, name: 'converted', bytesMax: scaleToMemoryLimit(16 << 20) })
  }

  /**
   * Converts the Kafka and zstd batches that `format` does not accept to native ones, with gzip or uncompressed. A
   * batch above `batchElementsMax` is reduced to the part that has offset `from`, and the read ends after that part.
   *
   * The result is returned unchanged if there are no such batches. Otherwise, views of the tail cache are copied,
   * because they are valid only synchronously. A batch that cannot be converted becomes a `lost` gap.
   */
  asNative(
    topicId: number,
    partition: number,
    result: ReadResult,
    from: number,
    { codecs, hasSignedTimes, isStored, kafkaCodecs }: ReadFormat,
  ): ReadResult | Promise<ReadResult> {
    // Browsers cannot read zstd, so one writer's choice of codec would end the reads of all pages.
    const convertsZstd = !codecs.has('zstd') && codecs.has('gzip')
    const needsConversion = ({ batch }: BatchItem): boolean =>
      isKafkaBatch(batch)
        ? !kafkaCodecs.includes(kafkaCodecOf(batch))
        : convertsZstd && codecOf(batch) === 'zstd'
    const needsWork = (item: ReadItem): item is BatchItem =>
      item.kind === 'batch' &&
      (needsConversion(item) || (!isStored && this.mayBeOversized(topicId, partition, item)))
    if (!result.items.some(needsWork)) return result
    const converted: Promise<ReadItem>[] = []
    let rawBytes = 0
    for (const item of result.items) {
      if (needsWork(item)) {
        rawBytes += declaredRawBytes(item.batch)
        if (rawBytes > readRawBytesMax && converted.length > 0) break
      }
      const own = item.kind === 'gap' ? item : { ...item, batch: new Uint8Array(item.batch) }
      if (!needsWork(own)) converted.push(Promise.resolve(own))
      else
        converted.push(
          this.nativeItem(keyOf(topicId, partition, own), own, from, {
            needsConversion: needsConversion(own),
            hasSignedTimes,
          }),
        )
    }
    return Promise.all(converted).then(all => {
      const partial = all.findIndex((item, i) => endOf(item) < endOf(result.items[i] as ReadItem))
      const items = partial < 0 ? all : all.slice(0, partial + 1)
      const isWhole = partial < 0 && all.length === result.items.length
      const next = isWhole ? result.next : endOf(items.at(-1) as ReadItem)
      return { ...result, items, next, bytes: batchBytesOf(items) }
    })
  }

  /** Converts to a Kafka batch with base offset 0 and no Logloom header. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
  async asKafka(topicId: number, partition: number, item: BatchItem): Promise<Uint8Array> {
    const convert = async () => ({ batch: await toKafka(item.batch) })
    return (await this.cached(keyOf(topicId, partition, item), 'kafka', convert)).batch
  }

  /** The SDK itself requests the conversion of a Kafka batch that it cannot decode. */
  private mayBeOversized(topicId: number, partition: number, item: BatchItem): boolean {
    const { batch, count } = item
    if (count < 2 || isKafkaBatch(batch) || declaredRawBytes(batch) <= uncountedBodyBytesMax) {
      return false
    }
    const counted = this.cache.peek(`${keyOf(topicId, partition, item)}/count`) as
      | Counted
      | undefined
    return counted?.isOversized !== false
  }

  private async nativeItem(
    key: string | undefined,
    item: BatchItem,
    from: number,
    { needsConversion, hasSignedTimes }: Record<'needsConversion' | 'hasSignedTimes', boolean>,
  ): Promise<ReadItem> {
    const { batch: stored, offset, span } = item
    const partFrom = (delta: number): Promise<NativePart> =>
      this.cached(key, `native/${delta}/${hasSignedTimes}`, () =>
        toNative(stored, delta, hasSignedTimes),
      )
    const count = async (): Promise<Counted> => ({
      isOversized: (await countElements(stored)) > wireLimits.batchElementsMax,
    })
    let part: NativePart
    let start = 0
    try {
      if (!needsConversion && !(await this.cached(key, 'count', count)).isOversized) return item
      part = await partFrom(0)
      if (offset + part.next <= from) {
        start = from - offset
        part = await partFrom(start)
      }
    } catch (error) {
      if (!(error instanceof LogloomError)) throw error
      // The reader reports what is wrong with a batch in its own format.
      return needsConversion ? { kind: 'gap', gap: 'lost', offset, next: offset + span } : item
    }
    const { batch, isUnreadable, next } = part
    if (batch !== undefined) {
      return { ...item, batch, offset: offset + start, span: next - start, count: part.count }
    }
    const gap = isUnreadable ? 'lost' : 'compacted'
    return { kind: 'gap', gap, offset: Math.max(offset, from), next: offset + next }
  }

  /** Each `variant` MUST have one type of result. */
  private cached<T extends Converted>(
    batchKey: string | undefined,
    variant: string,
    convert: () => Promise<T>,
  ): Promise<T> {
    if (batchKey === undefined) return convert()
    const key = `${batchKey}/${variant}`
    const cached = this.cache.get(key)
    if (cached !== undefined) return Promise.resolve(cached as T)
    return this.inProgress.getOrInsertComputed(key, () =>
      convert()
        .then(converted => this.store(key, converted))
        .finally(() => this.inProgress.delete(key)),
    ) as Promise<T>
  }

  private store(key: string, converted: Converted): Converted {
    const bytes = (converted.batch?.length ?? 0) + entryOverheadBytes
    if (bytes <= this.cache.bytesMax) this.cache.set(key, converted, bytes)
    return converted
  }
}

/** Undefined for a slice, which is not cached. The length distinguishes a batch from its version after compaction. */
function keyOf(topicId: number, partition: number, item: BatchItem): string | undefined {
  const { batch, count, isSlice, lsn, offset } = item
  return isSlice ? undefined : `${topicId}/${partition}/${offset}/${lsn}/${batch.length}/${count}`
}

const endOf = (item: ReadItem): number =>
  item.kind === 'gap' ? item.next : item.offset + item.span
