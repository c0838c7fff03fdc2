// Finds entries that are not in a file's entry table yet, and adds them to it. A search covers at most the records
// between two points of the sparse index.
//
// If most of those bytes are requested, or the records are small, they are read in one piece. Otherwise the search
// reads only record headers, each of which gives the offset of the next. Searches advance together, one header a round.

import type { DiskFile } from '../ports/ports.ts'
import { readRanges } from '../ports/read-ranges.ts'
import { decodeRecordHeader, recordHeaderBytes, recordType } from './format.ts'
import { scanRecords } from './scan.ts'
import { pointRecords, type SparseIndex } from './sparse-index.ts'

export interface SegmentSource {
  readonly file: DiskFile
  readonly salt: number
  readonly index: SparseIndex
  /** File offset at which the records end. */
  readonly end: number
}

/** Bytes of a file, from offset `at`. */
export interface Chunk {
  readonly at: number
  readonly bytes: Uint8Array
}

/** Up to this average size, reading whole records is cheaper than one read per header. */
const smallRecordBytes = 512

export class EntrySearch {
  /** The search covers the positions below this one. */
  readonly endPosition: number
  /** File offset of the next record header. */
  at: number
  readonly end: number
  private readonly source: SegmentSource
  /** Records below this position are stray copies. */
  private next: number
  private lastRequested: number
  private requestedBytes = 0

  constructor(source: SegmentSource, position: number) {
    const range = source.index.rangeOf(position)
    this.source = source
    this.endPosition = range.endPosition
    this.at = range.at
    this.end = Math.max(range.at, Math.min(range.end, source.end))
    this.next = range.position
    this.lastRequested = position
  }

  /** Whether to read `[at, end)` in one piece. */
  get readsWhole(): boolean {
    const records = Math.min(this.endPosition - this.next, pointRecords)
    return this.end - this.at <= Math.max(2 * this.requestedBytes, records * smallRecordBytes)
  }

  get isDone(): boolean {
    return this.next > this.lastRequested || this.at >= this.end
  }

  /** Adds a slice. Positions must not decrease. */
  request(position: number, bytes: number): void {
    this.lastRequested = position
    this.requestedBytes += bytes
  }

  /** Follows the headers in `bytes`, which start at the current offset. @returns false if one is corrupt or missing */
  advance(bytes: Uint8Array): boolean {
    const start = this.at
    do {
      const header = decodeRecordHeader(bytes, this.at - start, this.source.salt)
      if (header === undefined) return false
      const end = this.at + recordHeaderBytes + header.length
      if (
        header.type === recordType.data &&
        header.position >= this.next &&
        end <= this.source.end
      ) {
        this.source.index.entries.add(header.position, this.at, header.length)
        this.next = header.position + 1
      }
      this.at = end
    } while (this.at - start < bytes.length)
    return true
  }

  /** Moves to the next data record with an intact header. */
  async skipCorruption(): Promise<void> {
    const { file, salt } = this.source
    const from = this.at + 1
    this.at = this.end
    for await (const item of scanRecords(file, from, this.end, salt))
      if (item.kind === 'record' && item.header.type === recordType.data) {
        this.at = item.at
        return
      }
  }
}

/**
 * Runs searches, which must be in file order. A requested entry that is not in the table afterwards is lost.
 * @returns the pieces that were read whole, in file order
 */
export async function runSearches(
  file: DiskFile,
  searches: readonly EntrySearch[],
): Promise<readonly Chunk[]> {
  const whole = searches.filter(search => search.readsWhole)
  const chunks = await advanceAll(file, whole, search => search.end - search.at)
  for (let open = searches; ; ) {
    open = open.filter(search => !search.isDone)
    if (open.length === 0) return chunks
    await advanceAll(file, open, () => recordHeaderBytes)
  }
}

async function advanceAll(
  file: DiskFile,
  searches: readonly EntrySearch[],
  lengthOf: (search: EntrySearch) => number,
): Promise<readonly Chunk[]> {
  const ranges: { at: number; length: number }[] = []
  for (const search of searches) {
    const last = ranges.at(-1)
    if (last !== undefined && last.at + last.length === search.at) last.length += lengthOf(search)
    else ranges.push({ at: search.at, length: lengthOf(search) })
  }
  const buffer = await readRanges(file, ranges)
  const chunks: Chunk[] = []
  let offset = 0
  for (const search of searches) {
    const end = offset + lengthOf(search)
    const bytes = buffer.subarray(offset, end)
    offset = end
    chunks.push({ at: search.at, bytes })
    if (!search.advance(bytes) && !search.isDone) await search.skipCorruption()
  }
  return chunks
}
