// The sparse index of one segment file: where to start searching for a position. There is one point per 64 KiB or 64
// records, so 1,000,000 small entries need about 16,000 points, and one 64 KiB read after a point finds any position.
// The points are stored in the file. Entries in `entries` need no search.

import { EntryTable } from './entry-table.ts'
import { fileHeaderBytes } from './format.ts'

/** Most bytes between a point and the records that it covers, except that one record may be larger. */
const pointBytes = 65_536
export const pointRecords = 64

/** The part of a file in which to search for a position. */
export interface SearchRange {
  /** The position and file offset of a record at or before the one sought. */
  readonly position: number
  readonly at: number
  /** The position and file offset of the next point; infinite if there is none. */
  readonly endPosition: number
  readonly end: number
}

export class SparseIndex {
  /** Pairs of position and file offset, in ascending order. */
  readonly points: number[]
  readonly entries = new EntryTable()
  private recordsSincePoint = pointRecords

  constructor(points: readonly number[] = []) {
    this.points = [...points]
  }

  /** Adds the entry of `length` bytes whose record header is at file offset `at`. */
  add(position: number, at: number, length: number): void {
    const lastAt = this.points.at(-1)
    // A stray copy of a record: positions must increase.
    if (position <= (this.points.at(-2) ?? -1)) return
    this.entries.add(position, at, length)
    this.recordsSincePoint++
    if (lastAt !== undefined && this.recordsSincePoint <= pointRecords && at - lastAt < pointBytes)
      return
    this.points.push(position, at)
    this.recordsSincePoint = 1
  }

  /** From the nearest point or known entry at or before the position to the next point. */
  rangeOf(position: number): SearchRange {
    const { points } = this
    let low = 0
    let high = points.length / 2
    while (low < high) {
      const mid = (low + high) >>> 1
      if ((points[mid * 2] as number) <= position) low = mid + 1
      else high = mid
    }
    const first = points[low * 2 - 2] ?? 0
    const endPosition = points[low * 2] ?? Number.POSITIVE_INFINITY
    const end = points[low * 2 + 1] ?? Number.POSITIVE_INFINITY
    for (let near = position; near > Math.max(first, position - pointRecords); near--) {
      const known = this.entries.get(near)
      if (known !== undefined) return { position: near, at: known.at, endPosition, end }
    }
    return { position: first, at: points[low * 2 - 1] ?? fileHeaderBytes, endPosition, end }
  }
}
