// Reads byte ranges of blocks in 1 MiB parts, several in parallel, with read-ahead for sequential readers.
//
// The read-ahead window is measured in bytes, so it spans many small blocks. A reader that stays sequential gets large
// blocks with one request each, and so does one that needs most parts of a block. The disk cache keeps those.
//
// Stores with small blocks are read in whole objects, because most of them do not support range reads. A grouped
// block is one part too, because its entries are not contiguous; grouped-reader.ts reads smaller ranges of it.

import { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import { setRecent } from '../../wire/lru.ts'
import type { BlockStore, ByteRange } from './block-store.ts'
import { headerBytes, isGroupedBlock } from './format.ts'
import type { Block } from './index-page.ts'
import { blockKey } from './keys.ts'
import type { Markers } from './markers.ts'
import { type PartCache, prefetchesMax } from './part-cache.ts'

export interface BlockReaderOptions {
  readonly id: string
  readonly store: BlockStore
  readonly marks: Markers
  readonly cache: PartCache
  /** Prefix of this loglet's keys in the shared cache. */
  readonly cachePrefix: string
  /** The next block with entries, if known. */
  readonly nextBlock: (block: Block) => Block | undefined
}

/** Larger parts speed up sequential reads but slow down small ones. */
export const partBytes = 1 << 20
const wholeBytesMax = 2 << 20
/** Maximum number of sequential readers tracked for read-ahead. */
const streamsMax = 32
/** The read-ahead window of one reader, and the longer one in which large blocks are fetched whole. */
export const windowBytes = 4 << 20
const wholeWindowBytes = 16 << 20
/** Consecutive parts that a reader must have requested before large blocks are fetched whole. */
const wholeRunMin = 4

/** A byte range of an object, held as one or more immutable parts. */
export class ObjectRange {
  private readonly parts: readonly Uint8Array[]
  private readonly start: number

  constructor(parts: readonly Uint8Array[], start: number) {
    this.parts = parts
    this.start = start
  }

  /** Bytes `[from, to)` of the object, copied only if they span several parts. */
  view(from: number, to: number): Uint8Array {
    let { start } = this
    for (const part of this.parts) {
      if (from >= start && to <= start + part.length) return part.subarray(from - start, to - start)
      start += part.length
    }
    return this.copy(from, to)
  }

  /** Copies bytes `[from, to)` of the object into `copy`, and returns it. */
  copy(from: number, to: number, copy: Uint8Array = new Uint8Array(to - from)): Uint8Array {
    let { start } = this
    for (const part of this.parts) {
      const end = start + part.length
      if (end > from && start < to)
        copy.set(
          part.subarray(Math.max(0, from - start), Math.min(part.length, to - start)),
          Math.max(0, start - from),
        )
      start = end
    }
    return copy
  }
}

export class BlockReader {
  private readonly options: BlockReaderOptions
  private readonly partBytes: number
  /** For each sequential reader: the part it should request next, and how many it has read in a row. */
  private readonly streams = new Map<string, number>()
  /** Even a few slices may need a whole grouped block, so the caller's limits do not bound these downloads. */
  private readonly groupedBytes: WeightedSemaphore

  constructor(options: BlockReaderOptions) {
    this.options = options
    this.groupedBytes = new WeightedSemaphore(options.store.concurrency * options.store.blockBytes)
    this.partBytes =
      options.store.blockBytes <= wholeBytesMax ? Number.POSITIVE_INFINITY : partBytes
  }

  /**
   * Bytes `[from, to)` of a block; undefined if the block is missing or truncated. Read-ahead skips grouped blocks
   * unless the caller reads whole entries.
   */
  read(
    block: Block,
    from: number,
    to: number,
    readsEntries: boolean,
  ): Promise<ObjectRange | undefined> {
    return this.readParts(block, from, to, i => this.readAhead(block, i, readsEntries))
  }

  /** All of a grouped block, which may be truncated; undefined if it is missing. */
  readGrouped(block: Block, readsAhead: boolean): Promise<Uint8Array | undefined> {
    const object = this.options.cache.get(this.cacheKey(block.block, 0), block.bytes, () =>
      this.fetchGrouped(block),
    )
    if (readsAhead) this.readAhead(block, 0, true)
    return object
  }

  /** Bypasses the part cache. Undefined if the block is missing, trimmed or removed. */
  fetchGrouped(block: Block, range?: ByteRange): Promise<Uint8Array | undefined> {
    const bytes = range === undefined ? block.bytes : range.to - range.from
    return this.groupedBytes.run(bytes, () => this.fetch(block.block, range))
  }

  /** Whether all of a grouped block is cached or being loaded. */
  hasGrouped({ block }: Block): boolean {
    return this.options.cache.has(this.cacheKey(block, 0))
  }

  /** The first `length` bytes of a block, which hold its entry table. Does not trigger read-ahead. */
  readTable(block: Block, length: number): Promise<ObjectRange | undefined> {
    return this.readParts(block, 0, length, () => {})
  }

  /** Starts to fetch a block with one request instead of one per part, if the cache has room. */
  preferWhole(block: Block): void {
    if (this.canFetchWhole(block)) this.prefetchWhole(block)
  }

  /** Prefetches the entry tables of the blocks that a reader needs next, as far as the window allows. */
  prefetchTables(blocks: readonly Block[]): void {
    let bytes = 0
    for (const block of blocks) {
      if (bytes >= windowBytes || !this.options.cache.canReadAhead) return
      this.prefetchPart(block, 0)
      bytes += this.sizeOf(block, 0)
    }
  }

  private async readParts(
    block: Block,
    from: number,
    to: number,
    onPart: (i: number) => void,
  ): Promise<ObjectRange | undefined> {
    const first = Math.floor(from / this.partBytes)
    const end = Math.max(first + 1, Math.ceil(to / this.partBytes))
    const requests: Promise<Uint8Array | undefined>[] = []
    for (let i = first; i < end; i++) {
      requests.push(this.readPart(block.block, i, this.sizeOf(block, i)))
      onPart(i)
    }
    const parts = await Promise.all(requests)
    if (!parts.every(part => part !== undefined)) return undefined
    const start = first === 0 ? 0 : first * this.partBytes
    const isComplete = ({ length }: Uint8Array, i: number): boolean =>
      length >= Math.min(this.partBytes, to - start - (i === 0 ? 0 : i * this.partBytes))
    if (parts.every(isComplete)) return new ObjectRange(parts, start)
    // The object is truncated. Without checksums, nothing else would notice the missing bytes.
    await this.invalidate(block.block, block.bytes)
    return undefined
  }

  /** Reads at least the header of a block that may not exist. With `prefetch`, reads and caches its first part. */
  async readHeader(block: number, prefetch: boolean): Promise<Uint8Array | undefined> {
    const { store, id, cache } = this.options
    const key = blockKey(id, block)
    const isWhole = this.partBytes === Number.POSITIVE_INFINITY
    if (!prefetch && !isWhole) return store.get(key, { from: 0, to: headerBytes })
    // Bypass the cache: a reader that shared this request would mistake "not found" for data loss.
    const found = await store.get(key, this.rangeOf(0))
    if (found === undefined) return undefined
    if (found.length < this.partBytes || !isGroupedBlock(found))
      cache.put(this.cacheKey(block, 0), found)
    return found
  }

  /** Drops the cached parts of a corrupt block, so that the next read sees a repaired object. */
  async invalidate(block: number, size = 1): Promise<void> {
    const { cache, store, id } = this.options
    await store.invalidate?.(blockKey(id, block))
    for (let i = 0; i === 0 || i * this.partBytes < size; i++) cache.drop(this.cacheKey(block, i))
  }

  private cacheKey(block: number, i: number): string {
    return `${this.options.cachePrefix}/${block}.${i}`
  }

  private sizeOf({ bytes, directoryBytes }: Block, i: number): number {
    if (directoryBytes > 0) return bytes
    return i === 0
      ? Math.min(bytes, this.partBytes)
      : Math.min(this.partBytes, bytes - i * this.partBytes)
  }

  /** Undefined: the whole object. */
  private rangeOf(i: number): ByteRange | undefined {
    const { partBytes: size } = this
    return size === Number.POSITIVE_INFINITY ? undefined : { from: i * size, to: (i + 1) * size }
  }

  private readPart(block: number, i: number, size: number): Promise<Uint8Array | undefined> {
    return this.options.cache.get(this.cacheKey(block, i), size, () =>
      this.fetch(block, this.rangeOf(i)),
    )
  }

  private prefetchPart(block: Block, i: number): void {
    this.options.cache.prefetch(this.cacheKey(block.block, i), this.sizeOf(block, i), () =>
      block.directoryBytes > 0
        ? this.fetchGrouped(block)
        : this.fetch(block.block, this.rangeOf(i)),
    )
  }

  /** Prefetches all parts of a block with one request. */
  private prefetchWhole(block: Block): void {
    const object = this.fetch(block.block, undefined)
    for (let i = 0; i * partBytes < block.bytes; i++)
      this.options.cache.prefetch(this.cacheKey(block.block, i), this.sizeOf(block, i), async () =>
        (await object)?.subarray(i * partBytes, (i + 1) * partBytes),
      )
  }

  private async fetch(
    block: number,
    range: ByteRange | undefined,
  ): Promise<Uint8Array | undefined> {
    const { marks, store, id } = this.options
    const found = await marks.withFreshMarkers(() => store.get(blockKey(id, block), range))
    const isFreed = marks.isGone || block < (marks.trim?.resumePoint.block ?? 0)
    return isFreed ? undefined : found
  }

  private next(block: Block, i: number): { readonly block: Block; readonly i: number } | undefined {
    if (block.directoryBytes === 0 && (i + 1) * this.partBytes < block.bytes)
      return { block, i: i + 1 }
    const after = this.options.nextBlock(block)
    return after === undefined ? undefined : { block: after, i: 0 }
  }

  /** Doubles the read-ahead window with each consecutive part that a reader requests. */
  private readAhead(block: Block, i: number, withGrouped: boolean): void {
    const { cache } = this.options
    let next = this.next(block, i)
    if (next === undefined) return
    const current = this.cacheKey(block.block, i)
    const expected = this.cacheKey(next.block.block, next.i)
    const known = this.streams.get(expected)
    // The second read of a grouped block counts like the second part of another.
    if (known !== undefined && (known > 1 || block.directoryBytes === 0)) return
    const run = (known ?? this.streams.get(current) ?? 0) + 1
    this.streams.delete(current)
    setRecent(this.streams, expected, run, streamsMax)
    const count = run === 1 ? 0 : Math.min(2 ** (run - 1), prefetchesMax)
    let bytes = 0
    for (let n = 0; n < count && bytes < wholeWindowBytes && next !== undefined; n++) {
      if (!cache.canReadAhead) return
      if (next.block.directoryBytes > 0) {
        if (withGrouped && cache.hasRoomFor(next.block.bytes)) this.prefetchPart(next.block, 0)
      } else if (run >= wholeRunMin && next.i === 0 && this.canFetchWhole(next.block))
        this.prefetchWhole(next.block)
      else if (bytes < windowBytes) this.prefetchPart(next.block, next.i)
      bytes += this.sizeOf(next.block, next.i)
      next = this.next(next.block, next.i)
    }
  }

  /** False once any part but the first was requested. The first may have been read for its entry table alone. */
  private canFetchWhole({ block, bytes }: Block): boolean {
    const { cache } = this.options
    for (let i = 1; i * this.partBytes < bytes; i++)
      if (cache.has(this.cacheKey(block, i))) return false
    return bytes > this.partBytes && cache.hasRoomFor(bytes)
  }
}
