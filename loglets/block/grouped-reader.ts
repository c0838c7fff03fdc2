// Reads grouped blocks (format.ts). A reader of a few keys fetches a block's directory, and then exactly its runs. Once
// readers need half of a block, or many separate ranges of it, the block is fetched whole.
//
// A run is served only if it matches its CRC, and an entry only if it matches its own.

import { crc32 } from '../../wire/bytes/crc32.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { setRecent } from '../../wire/lru.ts'
import type { Runs, Slice, SliceResult, SliceTable } from '../contract.ts'
import { compactRuns, noRuns, sliceField, sliceFields } from '../runs.ts'
import { checkSlice, copySlices } from '../slices.ts'
import { type BlockReader, windowBytes } from './block-reader.ts'
import type { ByteRange } from './block-store.ts'
import { Directory } from './directory.ts'
import { crcBytes, groupedLayout } from './format.ts'
import type { Block } from './index-page.ts'
import type { PartCache } from './part-cache.ts'

export interface GroupedReaderOptions {
  readonly reader: BlockReader
  readonly cache: PartCache
  /** Prefix of this loglet's keys in the shared cache. */
  readonly cachePrefix: string
  /** The next block with entries, if known. */
  readonly nextBlock: (block: Block) => Block | undefined
}

/** The entries of a block that is in memory. */
export interface GroupedEntries {
  readonly bounds: (at: number) => readonly [number, number]
  /** A copy of the entry at a position; undefined if it is corrupt. */
  readonly entry: (at: number) => Uint8Array | undefined
}

/** What readers have needed of a block since it was last read whole. */
interface Demand {
  readonly runs: Set<number>
  bytes: number
  requests: number
}

/** Runs that are fetched with one request. */
interface RunRange extends ByteRange {
  readonly runs: readonly number[]
}

/** By run; sparse. */
type RunBytes = readonly (Uint8Array | undefined)[]

/** The result of a slice in a run that is missing or fails its CRC. */
export const unverified: SliceResult = { gap: 'lost' }
/** Range requests for one block, after which it is fetched whole. */
const requestsMax = 8
/** How many blocks and keys are tracked. */
const trackedMax = 256
/** A reader of a key is sequential if it advances by at most this many blocks. */
const strideMax = 4
const readAheadBlocksMax = 32

export class GroupedReader {
  private readonly options: GroupedReaderOptions
  private readonly demands = new Map<number, Demand>()
  /** By a reader's first key: its last block, and how many blocks to read ahead. */
  private readonly streams = new Map<number, { readonly block: number; readonly ahead: number }>()
  /** The verified runs of blocks that were read whole. */
  private readonly verified = new WeakMap<Uint8Array, (Uint8Array | undefined)[]>()

  constructor(options: GroupedReaderOptions) {
    this.options = options
  }

  /** Undefined if the block is missing or its directory is corrupt. `reader` decides how to read ahead. */
  async readEntries(block: Block, reader: BlockReader): Promise<GroupedEntries | undefined> {
    const object = await reader.readGrouped(block, true)
    const directory = object && (await this.readDirectory(block, object))
    if (object === undefined || directory === undefined) return undefined
    const { crcsAt, runsAt } = groupedLayout(block)
    const runs = directory.splitRuns(object.subarray(runsAt))
    const bounds = (at: number): readonly [number, number] => directory.bounds(at - block.first)
    const entry = (at: number): Uint8Array | undefined => {
      const [from, to] = bounds(at)
      const bytes = new Uint8Array(to - from)
      if (!directory.copy(from, bytes, runs)) return undefined
      const crc = viewOf(object).getUint32(crcsAt + crcBytes * (at - block.first))
      return crc32(bytes) === crc ? bytes : undefined
    }
    return { bounds, entry }
  }

  /** Slices of one block. Those that cannot be read are {@link unverified}. @throws {RangeError} */
  async readSlices(block: Block, slices: readonly Slice[]): Promise<readonly SliceResult[]> {
    const bytes = slices.reduce((sum, { length }) => sum + length, 0)
    const offsets: number[] = []
    const found = await this.readNeeded(block, bytes, (directory, needed) => {
      for (const slice of slices) {
        const [from, to] = directory.bounds(slice.position - block.first)
        checkSlice(slice, to - from)
        directory.addRuns(from + slice.start, from + slice.start + slice.length, needed)
        offsets.push(from + slice.start)
      }
    })
    let i = 0
    return copySlices(slices, (_, target) =>
      found?.directory.copy(offsets[i++] as number, target, found.runs) ? target : unverified,
    )
  }

  /** See the contract's `readRuns`. The slices are in one block. Each run's part is copied with one call. */
  async readRuns(block: Block, slices: SliceTable): Promise<Runs> {
    const { offsets } = noRuns(slices)
    const runOf = offsets.slice()
    const lengthAt = (i: number): number => slices[i * sliceFields + sliceField.length] as number
    const parts = new Map<number, { from: number; to: number; shift: number }>()
    const wantedBytes = offsets.reduce((sum, _, i) => sum + lengthAt(i), 0)
    const found = await this.readNeeded(block, wantedBytes, (directory, needed) => {
      for (let i = 0, at = 0; i < offsets.length; i++, at += sliceFields) {
        const [entry, length] = [
          (slices[at + sliceField.position] as number) - block.first,
          lengthAt(i),
        ]
        const piece = directory.findPiece(entry, slices[at + sliceField.start] as number, length)
        const run = piece < 0 ? -1 : directory.runOf(piece)
        if (run < 0 || directory.keyOf(run) !== slices[at + sliceField.key]) continue
        const to = directory.endInRun(piece)
        const part = parts.getOrInsertComputed(run, () => ({ from: to, to, shift: 0 }))
        part.from = Math.min(part.from, to - length)
        part.to = Math.max(part.to, to)
        runOf[i] = run
        offsets[i] = to - length
      }
      for (const run of parts.keys()) needed.add(run)
    })
    const bytes = Buffer.allocUnsafeSlow(
      [...parts.values()].reduce((sum, part) => sum + lengthOf(part), 0),
    )
    let used = 0
    for (const [run, part] of parts) {
      const source = found?.runs[run]?.subarray(part.from, part.to)
      if (source === undefined) {
        parts.delete(run)
        continue
      }
      bytes.set(source, used)
      part.shift = used - part.from
      used += source.length
    }
    runOf.forEach((run, i) => {
      const part = parts.get(run)
      offsets[i] = part === undefined ? -1 : (offsets[i] as number) + part.shift
    })
    return compactRuns(slices, { bytes: bytes.subarray(0, used), offsets })
  }

  /** Reads the runs that `select` adds, for slices of so many bytes. Undefined without an intact directory. */
  private async readNeeded(
    block: Block,
    bytes: number,
    select: (directory: Directory, needed: Set<number>) => void,
  ): Promise<{ readonly directory: Directory; readonly runs: RunBytes } | undefined> {
    const { reader } = this.options
    const isDense = isMostOf(block, bytes)
    let object =
      isDense || reader.hasGrouped(block) ? await reader.readGrouped(block, isDense) : undefined
    const directory = await this.readDirectory(block, object)
    if (directory === undefined) return undefined
    const needed = new Set<number>()
    select(directory, needed)
    const wanted = [...needed].sort((a, b) => a - b)
    const isReplay = !isDense && this.addDemand(block, directory, wanted)
    const ranges =
      isReplay || object !== undefined || reader.hasGrouped(block)
        ? undefined
        : this.planRanges(block, directory, wanted)
    if (ranges !== undefined)
      return { directory, runs: await this.readRanges(block, directory, wanted, ranges) }
    if (object === undefined || isReplay) object = await reader.readGrouped(block, isReplay)
    return {
      directory,
      runs: object === undefined ? [] : this.verify(block, directory, wanted, object),
    }
  }

  /** Takes it from `object` if the whole block is at hand. */
  private async readDirectory(block: Block, object?: Uint8Array): Promise<Directory | undefined> {
    const { cache, reader } = this.options
    const { directoryAt: from, crcsAt: to } = groupedLayout(block)
    const table = await cache.get(this.cacheKey(block, 'directory'), to - from, async () => {
      const encoded = object?.subarray(from, to) ?? (await reader.fetchGrouped(block, { from, to }))
      return encoded && Directory.decode(encoded, block.count)?.table
    })
    return table && new Directory(table)
  }

  /** Records that the runs are needed. True once those add up to half of the block. */
  private addDemand(block: Block, directory: Directory, runs: readonly number[]): boolean {
    const demand = this.demandOf(block)
    for (const run of runs) {
      if (!demand.runs.has(run)) demand.bytes += lengthOf(directory.rangeOf(run))
      demand.runs.add(run)
    }
    return isMostOf(block, demand.bytes) && this.demands.delete(block.block)
  }

  private demandOf({ block }: Block): Demand {
    const demand = this.demands.get(block) ?? { runs: new Set<number>(), bytes: 0, requests: 0 }
    setRecent(this.demands, block, demand, trackedMax)
    return demand
  }

  /** The requests for those of the sorted runs that are not cached; undefined if the whole block is cheaper. */
  private planRanges(
    block: Block,
    directory: Directory,
    runs: readonly number[],
  ): readonly RunRange[] | undefined {
    const missing = runs.filter(run => !this.options.cache.has(this.cacheKey(block, run)))
    const ranges = coalesce(directory, missing)
    const demand = this.demandOf(block)
    const bytes = ranges.reduce((sum, range) => sum + lengthOf(range), 0)
    if (isMostOf(block, bytes) || demand.requests + ranges.length > requestsMax) return undefined
    demand.requests += ranges.length
    return ranges
  }

  private async readRanges(
    block: Block,
    directory: Directory,
    wanted: readonly number[],
    ranges: readonly RunRange[],
  ): Promise<RunBytes> {
    const { cache } = this.options
    this.prefetchRuns(block, directory, ranges)
    const runs: (Uint8Array | undefined)[] = []
    const reads = wanted.map(async run => {
      // Each run is cached or being loaded now.
      runs[run] = await cache.get(this.cacheKey(block, run), 0, async () => undefined)
    })
    this.readAhead(block, directory, wanted)
    await Promise.all(reads)
    return runs
  }

  private prefetchRuns(block: Block, directory: Directory, ranges: readonly RunRange[]): void {
    const { cache, reader } = this.options
    const { runsAt } = groupedLayout(block)
    for (const { from, to, runs } of ranges) {
      const fetching = reader.fetchGrouped(block, { from: runsAt + from, to: runsAt + to })
      for (const run of runs) {
        const range = directory.rangeOf(run)
        cache.prefetch(this.cacheKey(block, run), lengthOf(range), async () => {
          const bytes = (await fetching)?.subarray(range.from - from, range.to - from)
          return bytes !== undefined && directory.isIntact(run, bytes) ? bytes : undefined
        })
      }
    }
  }

  private verify(
    block: Block,
    directory: Directory,
    wanted: readonly number[],
    object: Uint8Array,
  ): RunBytes {
    const { runsAt } = groupedLayout(block)
    const runs = this.verified.get(object) ?? []
    this.verified.set(object, runs)
    for (const run of wanted) {
      if (runs[run] !== undefined) continue
      const { from, to } = directory.rangeOf(run)
      const bytes = object.subarray(runsAt + from, runsAt + to)
      if (directory.isIntact(run, bytes)) runs[run] = bytes
    }
    // The block may be evicted before its next read, which then starts with ranges again.
    const demand = this.demands.get(block.block)
    if (demand !== undefined) demand.requests = 0
    return runs
  }

  /** Prefetches the same keys from the next blocks. Their number doubles with each block that a reader advances. */
  private readAhead(block: Block, directory: Directory, runs: readonly number[]): void {
    const { cache, nextBlock } = this.options
    const keys = runs.map(run => directory.keyOf(run))
    const [key = 0] = keys
    const last = this.streams.get(key)
    const stride = block.block - (last?.block ?? Number.NEGATIVE_INFINITY)
    // The blocks of one call are read concurrently, in any order.
    if (stride <= 0 && stride > -readAheadBlocksMax) return
    const isSequential = last !== undefined && stride > 0 && stride <= strideMax
    const ahead = isSequential ? Math.min(2 * last.ahead + 1, readAheadBlocksMax) : 0
    setRecent(this.streams, key, { block: block.block, ahead }, trackedMax)
    const bytes = runs.reduce((sum, run) => sum + lengthOf(directory.rangeOf(run)), 0)
    let next: Block | undefined = block
    for (let n = 0; n < ahead && n * bytes < windowBytes && cache.canReadAhead; n++) {
      next = nextBlock(next)
      if (next === undefined) return
      // The read of that block reports the error, if it persists.
      if (next.directoryBytes > 0) this.prefetchKeys(next, keys).catch(() => {})
    }
  }

  private async prefetchKeys(block: Block, keys: readonly number[]): Promise<void> {
    const { cache, reader } = this.options
    const directory = reader.hasGrouped(block) ? undefined : await this.readDirectory(block)
    if (directory === undefined || reader.hasGrouped(block)) return
    const runs = keys.flatMap(key => directory.findRun(key) ?? [])
    const bytes = runs.reduce((sum, run) => sum + lengthOf(directory.rangeOf(run)), 0)
    if (cache.hasRoomFor(bytes))
      this.prefetchRuns(block, directory, this.planRanges(block, directory, runs) ?? [])
  }

  private cacheKey({ block }: Block, part: number | 'directory'): string {
    return `${this.options.cachePrefix}/${block}.run.${part}`
  }
}

const lengthOf = ({ from, to }: ByteRange): number => to - from

const isMostOf = (block: Block, bytes: number): boolean => bytes >= block.bytes / 2

/** Covers the sorted runs with at most `requestsMax` ranges, which leave out the largest gaps between them. */
function coalesce(directory: Directory, runs: readonly number[]): readonly RunRange[] {
  const rangeAt = (i: number): ByteRange => directory.rangeOf(runs[i] as number)
  const splits = runs
    .map((_, i) => ({ i, gap: i === 0 ? Infinity : rangeAt(i).from - rangeAt(i - 1).to }))
    .filter(({ gap }) => gap > 0)
    .sort((a, b) => b.gap - a.gap)
    .slice(0, requestsMax)
    .map(({ i }) => i)
    .sort((a, b) => a - b)
  return splits.map((start, n) => {
    const end = splits[n + 1] ?? runs.length
    return { from: rangeAt(start).from, to: rangeAt(end - 1).to, runs: runs.slice(start, end) }
  })
}
