// Uncommitted changes to rows, as in an LSM tree: puts, and range tombstones that hide the rows of the level below.
//
// Keys and values are Latin-1 strings, one character per byte. They sort bytewise, are immutable, and take much less
// memory than small byte arrays.

import { type Entry, SortedMap } from '../sorted-map.ts'

/** Values from the store are not converted. */
export type Value = string | Uint8Array

/** A row from the store also has its key as bytes. */
export type ScannedRow = readonly [key: string, value: Value, keyBytes?: Uint8Array]

/** A memtable, or the store. */
export interface Level {
  get(key: string): Value | undefined
  /** The rows in `[from, to)`, lazily. */
  scan(from: string, to: string, reverse: boolean): Iterable<ScannedRow>
}

type Tombstone = readonly [from: string, to: string]

/** Sorts after every Latin-1 string. */
const infinity = '\u0100'

export class Memtable implements Level {
  /** Its rows must not change, except by storing its own memtables. */
  below: Level
  private readonly putRows = new SortedMap<string>()
  /** Disjoint ranges, by their start. They do not hide `putRows`. */
  private readonly deletedRanges = new SortedMap<string>()

  constructor(below: Level) {
    this.below = below
  }

  get isEmpty(): boolean {
    return this.putRows.size + this.deletedRanges.size === 0
  }

  puts(): Iterable<Entry<string>> {
    return this.putRows.scan('', infinity)
  }

  /** A read may merge tombstones, so this returns a copy. */
  tombstones(): readonly Tombstone[] {
    return [...this.deletedRanges.scan('', infinity)]
  }

  put(key: string, value: string): void {
    this.putRows.set(key, value)
  }

  deleteRange(from: string, to: string): void {
    this.putRows.deleteRange(from, to)
    this.addTombstone(from, to)
  }

  get(key: string): Value | undefined {
    const put = this.putRows.get(key)
    if (put !== undefined) return put
    return this.tombstoneAt(key) === undefined ? this.below.get(key) : undefined
  }

  scan(from: string, to: string, reverse: boolean): Iterable<ScannedRow> {
    return this.isEmpty ? this.below.scan(from, to, reverse) : this.merge(from, to, reverse)
  }

  private *merge(from: string, to: string, reverse: boolean): Generator<ScannedRow> {
    const puts = this.putRows.scan(from, to, reverse)
    let put = puts.next()
    for (const row of this.visibleBelow(from, to, reverse)) {
      const [key] = row
      for (; !put.done && (reverse ? put.value[0] > key : put.value[0] < key); put = puts.next())
        yield put.value
      if (put.done || put.value[0] !== key) yield row
    }
    for (; !put.done; put = puts.next()) yield put.value
  }

  /**
   * Seeks past each tombstone that hides several rows. Tombstones without a visible row between them are merged, so
   * only the first read pays for a run of deletions.
   */
  private *visibleBelow(start: string, end: string, reverse: boolean): Generator<ScannedRow> {
    let [from, to] = [start, end]
    let previous: Tombstone | undefined
    seek: while (from < to) {
      for (const row of this.below.scan(from, to, reverse)) {
        const tombstone = this.tombstoneAt(row[0])
        if (tombstone === undefined) {
          previous = undefined
          yield row
        } else if (previous === undefined) previous = tombstone
        else if (previous[0] !== tombstone[0])
          previous = reverse
            ? this.addTombstone(tombstone[0], previous[1])
            : this.addTombstone(previous[0], tombstone[1])
        else {
          if (reverse) to = tombstone[0]
          else from = tombstone[1]
          continue seek
        }
      }
      return
    }
  }

  private tombstoneAt(key: string): Tombstone | undefined {
    const tombstone = this.deletedRanges.floor(key)
    return tombstone !== undefined && key < tombstone[1] ? tombstone : undefined
  }

  /** @returns its union with the tombstones that it overlaps */
  private addTombstone(start: string, end: string): Tombstone {
    const from = this.tombstoneAt(start)?.[0] ?? start
    const to = this.tombstoneAt(end)?.[1] ?? end
    this.deletedRanges.deleteRange(from, to)
    this.deletedRanges.set(from, to)
    return [from, to]
  }
}
