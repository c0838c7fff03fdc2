// Scattered reads in one segment file. The entry table gives each slice's file offset, neighbors are coalesced into one
// read, and the results are views of a shared buffer.
//
// Slices are not checked against their entry's CRC, since that would mean reading the whole entry. Data inside an entry
// needs its own CRC if it must be checked, as record batches have. A record header is checked when its entry is added
// to the table, and again whenever a read includes it.

import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import type { Slice, SliceResult } from '../contract.ts'
import { readRanges } from '../ports/read-ranges.ts'
import { checkSlice, emptyResults } from '../slices.ts'
import { type Chunk, EntrySearch, runSearches, type SegmentSource } from './entry-search.ts'
import type { EntryExtent } from './entry-table.ts'
import { isHeaderOf, recordHeaderBytes } from './format.ts'

/** The slices of a group share a buffer and are processed in one step: a push of 1 MiB, plus a margin. */
const groupBytesMax = 1152 << 10
const groupSlicesMax = 4096
const groupsInFlightMax = 2
/**
 * A gap before a slice is read too if it is no longer than the slice, within these limits. The lower one covers a
 * record header and the framing between batches. Above the upper one, a separate read is cheaper.
 */
const gapBytesMin = 128
const gapBytesMax = 32 << 10

/** Slices `[from, to)`, and the searches for those of their entries that are not in the table. */
interface Group {
  readonly from: number
  readonly to: number
  readonly searches: readonly EntrySearch[]
}

/**
 * Reads slices that are sorted by position and start. `lost` provides the result for an unreadable one.
 * @throws {RangeError} for a slice outside its entry
 */
export async function readSlicesOf(
  source: SegmentSource,
  slices: readonly Slice[],
  lost: (slice: Slice) => SliceResult,
): Promise<readonly SliceResult[]> {
  const results = emptyResults(slices.length)
  await forEachConcurrentDrained(groupsOf(source, slices), groupsInFlightMax, async group => {
    const chunks = group.searches.length > 0 ? await runSearches(source.file, group.searches) : []
    const plan = new ReadPlan(slices, group, results, lost)
    plan.build(source, chunks)
    plan.deliver(await readRanges(source.file, plan.ranges))
  })
  return results
}

function groupsOf(source: SegmentSource, slices: readonly Slice[]): readonly Group[] {
  const groups: Group[] = []
  for (let i = 0; i < slices.length; ) {
    const from = i
    const searches: EntrySearch[] = []
    let search: EntrySearch | undefined
    let known = -1
    let bytes = 0
    for (; i < slices.length && i - from < groupSlicesMax; i++) {
      const { position, length } = slices[i] as Slice
      // A search may read its whole range, so the slices in it stay together, even past the byte limit.
      if (search !== undefined && position < search.endPosition) search.request(position, length)
      else if (bytes >= groupBytesMax) break
      else if (position === known || source.index.entries.get(position) !== undefined)
        known = position
      else {
        search = new EntrySearch(source, position)
        if (search.readsWhole) bytes += search.end - search.at
        search.request(position, length)
        searches.push(search)
      }
      bytes += length
    }
    groups.push({ from, to: i, searches })
  }
  return groups
}

/** The reads for one group, and where its slices and record headers are in their concatenated bytes. */
class ReadPlan {
  readonly ranges: { readonly at: number; length: number }[] = []
  private bytes = 0
  /** Triples, for each slice to be read: its index, its offset, and the offset of its record header or -1. */
  private readonly pending: number[] = []
  private readonly slices: readonly Slice[]
  private readonly group: Group
  private readonly results: SliceResult[]
  private readonly lost: (slice: Slice) => SliceResult

  constructor(
    slices: readonly Slice[],
    group: Group,
    results: SliceResult[],
    lost: (slice: Slice) => SliceResult,
  ) {
    this.slices = slices
    this.group = group
    this.results = results
    this.lost = lost
  }

  /** Resolves the slices that are lost or lie in `chunks`, and plans reads for the others. */
  build({ index }: SegmentSource, chunks: readonly Chunk[]): void {
    const { slices, group, results } = this
    const cut = chunkCutter(chunks, slices, group)
    let position = -1
    let entry: EntryExtent | undefined
    for (let i = group.from; i < group.to; i++) {
      const slice = slices[i] as Slice
      const isNewEntry = slice.position !== position
      position = slice.position
      if (isNewEntry) entry = index.entries.get(position)
      if (entry === undefined) {
        results[i] = this.lost(slice)
        continue
      }
      checkSlice(slice, entry.length)
      const at = entry.at + recordHeaderBytes + slice.start
      const found = cut?.(at, slice.length)
      if (found !== undefined) results[i] = found
      else this.add(i, at, slice.length, isNewEntry ? entry.at : -1)
    }
  }

  /** Resolves the remaining slices. `bytes` is short if the file was truncated. */
  deliver(bytes: Uint8Array): void {
    const { slices, pending, results } = this
    const { buffer, byteOffset, length } = bytes
    let corrupt = -1
    for (let n = 0; n < pending.length; n += 3) {
      const i = pending[n] as number
      const offset = pending[n + 1] as number
      const header = pending[n + 2] as number
      const slice = slices[i] as Slice
      if (header >= 0 && !isHeaderOf(bytes, header, slice.position)) corrupt = slice.position
      results[i] =
        slice.position === corrupt || offset + slice.length > length
          ? this.lost(slice)
          : new Uint8Array(buffer, byteOffset + offset, slice.length)
    }
  }

  /** Plans slice `i` at file offset `at`. The header at `headerAt` (-1: none) is included if it is near enough. */
  private add(i: number, at: number, length: number, headerAt: number): void {
    const gapBytes = Math.max(gapBytesMin, Math.min(length, gapBytesMax))
    let range = this.ranges[this.ranges.length - 1]
    if (range === undefined || at < range.at || at - (range.at + range.length) > gapBytes) {
      range = { at: headerAt >= 0 && at - headerAt <= gapBytes ? headerAt : at, length: 0 }
      this.ranges.push(range)
    }
    const shift = this.bytes - range.length - range.at
    const growth = Math.max(0, at + length - (range.at + range.length))
    range.length += growth
    this.bytes += growth
    this.pending.push(i, at + shift, headerAt >= range.at ? headerAt + shift : -1)
  }
}

/**
 * Returns a function that takes file ranges, in ascending order, out of `chunks`. They are copied if less than half of
 * the bytes are requested, so that they do not keep a large buffer alive.
 */
function chunkCutter(
  chunks: readonly Chunk[],
  slices: readonly Slice[],
  { from, to }: Group,
): ((at: number, length: number) => Uint8Array | undefined) | undefined {
  if (chunks.length === 0) return undefined
  let requestedBytes = 0
  for (let i = from; i < to; i++) requestedBytes += (slices[i] as Slice).length
  const isDense = 2 * requestedBytes >= chunks.reduce((sum, { bytes }) => sum + bytes.length, 0)
  let n = 0
  return (at, length) => {
    while (n + 1 < chunks.length && (chunks[n + 1] as Chunk).at <= at) n++
    const { at: start, bytes } = chunks[n] as Chunk
    if (at < start || at + length > start + bytes.length) return undefined
    const view = new Uint8Array(bytes.buffer, bytes.byteOffset + at - start, length)
    return isDense ? view : view.slice()
  }
}
