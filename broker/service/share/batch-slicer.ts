// Reduces batches to the records that a share group member has acquired, or that a subscriber wants.
//
// Guarantees: a batch is decoded once while members work through it, and not at all if a fetch takes most of
// it. A batch that does not fit into the cache is sent whole, which costs less than decoding it for each fetch.

import { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import type { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { scaleToMemoryLimit } from '../../../loglets/ports/node-memory-limit.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { readBatchHeader } from '../../../wire/batches/batch.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isKafkaBatch } from '../../../wire/kafka/kafka-batch.ts'
import {
  type DeltaRange,
  type IndexedBatch,
  indexBatch,
  sliceBatch,
} from '../../core/batches/indexed-batch.ts'
import type { RangeSource } from '../../core/engine/read/read-range.ts'
import type { ReadItem } from '../../core/engine/read/read-result.ts'
import { detachFromCache } from '../../core/engine/read/reader.ts'
import type { AcquiredRun } from '../../core/state/share/acquire-records.ts'
import type { IndexEntry } from '../../core/state/topics/topics.ts'
import { batchBytesOf } from '../read/items.ts'

export const indexedBytesMax = (): number => scaleToMemoryLimit(32 << 20)
/** A smaller batch costs little more than the rest of its response. */
const slicedBytesMin = 512
const entryOverheadBytes = 1024
/** Another batch displaces an unfinished one only if that was not used for this long. */
const idleMs = 60_000
/** Eviction has to skip unfinished batches and deleted slots (wire/lru.ts), so it frees more than is needed. */
const extraShare = 1 / 16

interface CacheEntry {
  readonly loaded: Promise<void>
  /** Undefined while it is loading, and if the batch is too large or cannot be decoded. */
  batch: IndexedBatch | undefined
  evictableAt: number
}

/** The acquired part of a batch. */
interface Selection {
  readonly key: string
  readonly stored: IndexEntry
  readonly ranges: readonly DeltaRange[]
  slice?: Uint8Array | undefined
}

export class BatchSlicer {
  private readonly source: RangeSource
  private readonly clock: Clock
  private readonly cache: ByteCache<string, CacheEntry>

  constructor(source: RangeSource, clock: Clock, pool: CachePool) {
    this.cache = new ByteCache({ pool, name: 'queues', bytesMax: indexedBytesMax() })
    this.source = source
    this.clock = clock
  }

  /** Its batches have the records of all these runs, which are of one partition and in order, and may lack others. */
  sourceFor(runs: readonly AcquiredRun[]): RangeSource {
    return {
      read: async (topicId, partition, from, bytesMax, until, options) => {
        const selections = new Map<number, Selection>()
        const prefetched = (stored: IndexEntry): Uint8Array | undefined => {
          const ranges = selectRanges(stored, runs)
          if (ranges === undefined) return undefined
          // Compaction writes a batch to another position.
          const selection: Selection = { key: `${stored.lsn}/${stored.start}`, stored, ranges }
          selections.set(stored.base, selection)
          selection.slice = this.sliceCached(selection)
          return selection.slice
        }
        const read = await detachFromCache(
          this.source.read(topicId, partition, from, bytesMax, until, { ...options, prefetched }),
        )
        if (selections.size === 0) return read
        const items = await Promise.all(
          read.items.map(item => this.slice(item, selections.get(item.offset))),
        )
        return { ...read, items, bytes: batchBytesOf(items) }
      },
    }
  }

  private async slice(item: ReadItem, selection: Selection | undefined): Promise<ReadItem> {
    if (item.kind === 'gap' || selection === undefined) return item
    const { key, slice } = selection
    if (slice === undefined) await (this.cache.peek(key) ?? this.load(key, item.batch))?.loaded
    const batch = slice ?? this.sliceCached(selection)
    return batch === undefined ? item : { ...item, batch, isSlice: true }
  }

  private sliceCached({ key, stored, ranges }: Selection): Uint8Array | undefined {
    const entry = this.cache.get(key)
    if (entry?.batch === undefined) return undefined
    const isFinished = ranges.some(([, to]) => to === stored.span)
    entry.evictableAt = isFinished ? 0 : this.clock.now() + idleMs
    const slice = sliceBatch(entry.batch, ranges)
    // A compressed batch can be smaller than a few of its records.
    return slice.length < stored.length ? slice : undefined
  }

  /** @returns undefined if the cache has no capacity */
  private load(key: string, stored: Uint8Array): CacheEntry | undefined {
    // The header of a Kafka batch does not have the uncompressed size.
    const estimate = isKafkaBatch(stored) ? stored.length : readBatchHeader(stored).rawLength
    if (!this.makeSpace(entryOverheadBytes + estimate)) return undefined
    const store = (batch?: IndexedBatch): void => {
      if (this.cache.peek(key) !== entry) return
      const bytes = batch
        ? batch.records.length + batch.deltas.byteLength + batch.ends.byteLength
        : 0
      this.cache.delete(key)
      const fits = this.makeSpace(entryOverheadBytes + bytes)
      if (fits) entry.batch = batch
      entry.evictableAt = this.clock.now() + idleMs
      this.cache.set(key, entry, entryOverheadBytes + (fits ? bytes : 0))
    }
    const loaded = indexBatch(stored, this.cache.bytesMax).then(store, (error: unknown) => {
      store()
      // The member gets the whole batch, and either decodes it or reports it.
      if (!(error instanceof LogloomError)) throw error
    })
    const entry: CacheEntry = { loaded, batch: undefined, evictableAt: Infinity }
    this.cache.set(key, entry, entryOverheadBytes + estimate)
    return entry
  }

  /** Deletes finished and idle batches if necessary. @returns whether `bytes` more fit */
  private makeSpace(bytes: number): boolean {
    const { cache } = this
    if (bytes > cache.bytesMax) return false
    if (cache.hasCapacity(bytes)) return true
    const now = this.clock.now()
    for (const key of cache.keys()) {
      if ((cache.peek(key) as CacheEntry).evictableAt <= now) cache.delete(key)
      if (cache.hasCapacity(bytes + cache.bytesMax * extraShare)) break
    }
    return cache.hasCapacity(bytes)
  }
}

/** The acquired records of a batch; undefined if it should be sent whole. */
function selectRanges(
  { base, span, count, length }: IndexEntry,
  runs: readonly AcquiredRun[],
): readonly DeltaRange[] | undefined {
  if (count < 2 || length < slicedBytesMin) return undefined
  const ranges: DeltaRange[] = []
  let selected = 0
  for (const [, , first, records] of runs) {
    if (first >= base + span) break
    if (first + records <= base) continue
    const [from, to] = [Math.max(0, first - base), Math.min(span, first + records - base)]
    ranges.push([from, to])
    selected += to - from
  }
  return selected > 0 && 2 * selected <= span ? ranges : undefined
}
