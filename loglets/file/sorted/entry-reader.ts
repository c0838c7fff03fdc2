// Reads a sorted file by position (format.ts): finds the table records, and copies the pieces that they list.
//
// A table record is always checked, since a wrong offset could lead to another intact piece. As in a segment file, an
// entry is checked against its CRC, and a slice is not.

import { partitionPoint } from '../../../wire/binary-search.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { getU32 } from '../../../wire/bytes/u64.ts'
import { sortByKeys } from '../../../wire/radix-sort.ts'
import { type LogItem, position, type Slice, type SliceResult } from '../../contract.ts'
import type { DiskFile } from '../../ports/ports.ts'
import { readRanges } from '../../ports/read-ranges.ts'
import { checkSlice } from '../../slices.ts'
import {
  bodyMatches,
  decodeRecordHeader,
  findRecord,
  recordHeaderBytes,
  recordType,
} from '../format.ts'
import type { TableBlock } from './format.ts'

/** The body of a table record. */
type Table = Uint8Array

/** A step is processed without yielding to the event loop. */
const stepBytesMax = 4 << 20
const stepBlocksMax = 8
const stepSlicesMax = 4096
/** Pieces that are closer than this are read with one call. */
const gapBytesMax = 256
const crcBytes = 4
const pieceRowBytes = 8

export class EntryReader {
  private readonly blocks: readonly TableBlock[]
  private readonly first: number
  private readonly salt: number
  private readonly readAhead: ReadAhead | undefined

  /** `isCached`: the file is in the page cache, so reading ahead would only cost CPU. */
  constructor(blocks: readonly TableBlock[], first: number, salt: number, isCached = false) {
    this.blocks = blocks
    this.first = first
    this.salt = salt
    this.readAhead = isCached ? undefined : new ReadAhead()
  }

  /** Items of `[from, to)`: at least one, up to about `maxBytes`. A missing or corrupt entry is a `lost` gap. */
  async read(file: DiskFile, from: number, to: number, maxBytes: number): Promise<LogItem[]> {
    const firstBlock = Math.max(0, this.blockAt(from))
    const endBlock = Math.min(this.blockAt(to - 1) + 1, firstBlock + stepBlocksMax)
    let end = Math.min(to, this.first + (this.blocks[endBlock]?.position ?? Infinity))
    const blocks = this.blocks.slice(firstBlock, endBlock)
    const copy = new PieceCopy()
    const entries: { at: number; start: number; end: number; crc: number }[] = []
    for (const [at, table] of await this.readTables(file, blocks, at => at >= from && at < end)) {
      const [start, length] = [copy.bytes, entryLength(table)]
      if (start > 0 && start + length > Math.min(maxBytes, stepBytesMax)) {
        end = at
        break
      }
      copy.add(table, [{ start: 0, length }])
      entries.push({ at, start, end: copy.bytes, crc: getU32(table, 0) })
    }
    const { bytes } = await copy.run(file, this.readAhead)
    const items: LogItem[] = []
    let next = from
    const addGap = (until: number): void => {
      if (next < until)
        items.push({ kind: 'gap', gap: 'lost', from: position(next), to: position(until) })
    }
    for (const entry of entries) {
      const found = bytes.subarray(entry.start, entry.end)
      if (crc32(found) !== entry.crc) continue
      addGap(entry.at)
      items.push({ kind: 'entry', position: position(entry.at), bytes: found })
      next = entry.at + 1
    }
    addGap(end)
    return items
  }

  /** Reads slices that are sorted by position and start. @throws {RangeError} for a slice outside its entry */
  async readSlices(
    file: DiskFile,
    slices: readonly Slice[],
    lost: (slice: Slice) => SliceResult,
  ): Promise<readonly SliceResult[]> {
    const results: SliceResult[] = []
    while (results.length < slices.length) {
      const { blocks, byPosition } = this.planStep(slices, results.length)
      const tables = await this.readTables(file, blocks, at => byPosition.has(at))
      const copy = new PieceCopy()
      for (const [at, ofEntry] of byPosition) {
        const table = tables.get(at)
        if (table === undefined) continue
        const length = entryLength(table)
        for (const slice of ofEntry) checkSlice(slice, length)
        copy.add(table, ofEntry)
      }
      const { bytes, missing } = await copy.run(file, this.readAhead)
      let next = 0
      for (const [at, ofEntry] of byPosition) {
        for (const slice of ofEntry) {
          const start = next
          if (tables.has(at)) next += slice.length
          const isLost = !tables.has(at) || missing.some(each => each >= start && each < next)
          results.push(isLost ? lost(slice) : bytes.subarray(start, next))
        }
      }
    }
    return results
  }

  /** The next slices from index `from` on, and the blocks with their tables. */
  private planStep(
    slices: readonly Slice[],
    from: number,
  ): { readonly blocks: readonly TableBlock[]; readonly byPosition: Map<number, Slice[]> } {
    const blocks: TableBlock[] = []
    const byPosition = new Map<number, Slice[]>()
    const end = Math.min(slices.length, from + stepSlicesMax)
    let ofEntry: Slice[] = []
    for (let i = from, bytes = 0; i < end && bytes < stepBytesMax; i++) {
      const slice = slices[i] as Slice
      if (slice.position !== ofEntry[0]?.position) {
        const block = this.blocks[this.blockAt(slice.position)]
        if (block !== undefined && block !== blocks.at(-1)) {
          if (blocks.length === stepBlocksMax) break
          blocks.push(block)
        }
        ofEntry = []
        byPosition.set(slice.position, ofEntry)
      }
      ofEntry.push(slice)
      bytes += slice.length
    }
    return { blocks, byPosition }
  }

  /** The index of the block that has the position if any does; -1 if it is before the first. */
  private blockAt(at: number): number {
    return partitionPoint(this.blocks, block => this.first + block.position <= at) - 1
  }

  /** The intact tables of the wanted positions, in order. */
  private async readTables(
    file: DiskFile,
    blocks: readonly TableBlock[],
    isWanted: (position: number) => boolean,
  ): Promise<Map<number, Table>> {
    const ranges = new RangeList(0)
    for (const { at, length } of blocks) ranges.add(at, length)
    const bytes = await readRanges(file, ranges.ranges)
    const tables = new Map<number, Table>()
    for (let at = 0; at >= 0 && at < bytes.length; ) {
      const header = decodeRecordHeader(bytes, at, this.salt)
      if (header?.type !== recordType.table) {
        at = findRecord(bytes, at + 1, this.salt)
        continue
      }
      const end = at + recordHeaderBytes + header.length
      if (isWanted(header.position) && bodyMatches(bytes, at, header))
        tables.set(header.position, bytes.subarray(at + recordHeaderBytes, end))
      at = end
    }
    return tables
  }
}

function entryLength(table: Table): number {
  let length = 0
  for (let at = crcBytes; at < table.length; at += pieceRowBytes) length += getU32(table, at + 4)
  return length
}

/** File ranges to read into one buffer. A range that follows the previous one closely extends it. */
export class RangeList {
  readonly ranges: { readonly at: number; length: number }[] = []
  bytes = 0
  private readonly gapBytesMax: number

  constructor(gapBytesMax: number) {
    this.gapBytesMax = gapBytesMax
  }

  /** @returns where the range starts in the buffer */
  add(at: number, length: number): number {
    let last = this.ranges.at(-1)
    if (last === undefined || at < last.at || at - last.at - last.length > this.gapBytesMax) {
      last = { at, length: 0 }
      this.ranges.push(last)
    }
    const start = this.bytes - last.length + at - last.at
    const growth = Math.max(0, at + length - last.at - last.length)
    last.length += growth
    this.bytes += growth
    return start
  }
}

/** Copies parts of entries into one buffer, back to back. The file is read in the order of its offsets. */
class PieceCopy {
  bytes = 0
  /** For each fragment, which is a part of one piece. */
  private readonly sources: number[] = []
  private readonly targets: number[] = []

  /** The slices MUST be within the entry, and sorted by their start. */
  add(table: Table, slices: readonly Omit<Slice, 'position'>[]): void {
    let [firstRow, firstStart] = [crcBytes, 0]
    for (const { start, length } of slices) {
      const end = start + length
      for (let row = firstRow, from = firstStart; from < end; row += pieceRowBytes) {
        const to = from + getU32(table, row + 4)
        if (to <= start) [firstRow, firstStart] = [row + pieceRowBytes, to]
        else if (length > 0) {
          const skipped = Math.max(0, start - from)
          this.sources.push(getU32(table, row) + skipped)
          this.targets.push(this.bytes)
          this.bytes += Math.min(to, end) - from - skipped
        }
        from = to
      }
    }
  }

  /** `missing` has an offset in `bytes` for each fragment that is past the end of the file, and is left as zeros. */
  async run(
    file: DiskFile,
    readAhead: ReadAhead | undefined,
  ): Promise<{ readonly bytes: Uint8Array; readonly missing: readonly number[] }> {
    const { sources, targets } = this
    const lengthOf = (i: number): number => (targets[i + 1] ?? this.bytes) - (targets[i] as number)
    const order = sortByKeys(Int32Array.from(sources.keys()), Float64Array.from(sources))
    const list = new RangeList(gapBytesMax)
    const starts = order.map(i => list.add(sources[i] as number, lengthOf(i)))
    await readAhead?.before(file, list.ranges)
    const found = await readRanges(file, list.ranges)
    const { buffer, byteOffset } = found
    const bytes = new Uint8Array(this.bytes)
    const missing: number[] = []
    order.forEach((i, n) => {
      const [start, length, target] = [starts[n] as number, lengthOf(i), targets[i] as number]
      if (start + length > found.length) missing.push(target)
      else bytes.set(new Uint8Array(buffer, byteOffset + start, length), target)
    })
    return { bytes, missing }
  }
}

/** A region is read ahead once its scattered reads have cost about as much as that does. */
const regionBytes = 32 << 20
const regionReadsMin = 512
const readAheadStepBytes = 1 << 20

/**
 * A reader in log order, such as a copy or a repair, takes a little of each run in each call, and would be limited by
 * the disk's IOPS. So the regions that it uses are read into the page cache sequentially.
 */
class ReadAhead {
  private readonly reads: number[] = []

  async before(file: DiskFile, ranges: readonly { readonly at: number }[]): Promise<void> {
    // A point read is no evidence of a scan.
    if (ranges.length < 8) return
    for (const { at } of ranges) {
      const region = Math.floor(at / regionBytes)
      this.reads[region] = (this.reads[region] ?? 0) + 1
      if (this.reads[region] !== regionReadsMin) continue
      for (let n = 0; n < regionBytes; n += readAheadStepBytes) {
        const { length } = await file.read(region * regionBytes + n, readAheadStepBytes)
        if (length < readAheadStepBytes) break
      }
    }
  }
}
