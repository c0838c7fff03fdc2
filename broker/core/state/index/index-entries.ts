// A list of index entries, kept as rows in one array of numbers. Uncommitted entries and read plans hold many thousands
// for seconds. As objects, minor GCs would copy each of them twice, which took up to a third of the CPU time.

/** A batch's log location and when it took effect. A `length` of 0 marks a range of lost offsets. */
export interface IndexEntry {
  readonly base: number
  /** Offsets `[base, base + span)`. */
  readonly span: number
  readonly count: number
  /** The position of the log entry that holds the bytes, and their byte offset in it. */
  readonly lsn: number
  readonly start: number
  readonly length: number
  /** The position at which it took effect; later than `lsn` when the entry was held back. */
  readonly effectLsn: number
  /** Log time of the effect, ms. */
  readonly timestamp: number
  /** The largest record timestamp in this and all earlier batches. It is monotonic, which allows a binary search. */
  readonly maxTimestamp: number
}

/** An entry that is overwritten for each batch. A new one would take 240 bytes, because V8 boxes its numbers. */
export type ReusedEntry = { -readonly [K in keyof IndexEntry]: number }

export function emptyEntry(base = 0): ReusedEntry {
  return {
    base,
    span: 0,
    count: 0,
    lsn: 0,
    start: 0,
    length: 0,
    effectLsn: 0,
    timestamp: 0,
    maxTimestamp: 0,
  }
}

export const column = {
  base: 0,
  span: 1,
  count: 2,
  lsn: 3,
  start: 4,
  length: 5,
  effectLsn: 6,
  timestamp: 7,
  maxTimestamp: 8,
} as const satisfies Record<keyof IndexEntry, number>
const columns = 9

/** A longer list moves off the heap, where no GC copies it. For a shorter one, that allocation would cost more. */
const heapLengthMax = 8 * columns

/** Entries of one partition, in offset order. */
export class IndexEntries {
  private rows: number[] | Float64Array
  /** The used length of `rows`. */
  private length: number

  constructor(rows: number[] | Float64Array = []) {
    this.rows = rows
    this.length = rows.length
  }

  get size(): number {
    return this.length / columns
  }

  /** The base offset of the first entry. */
  get first(): number | undefined {
    return this.length === 0 ? undefined : this.baseOf(0)
  }

  /** Each kind of array has its own code, because V8 would call its runtime for a store that sees both. */
  push(entry: IndexEntry): void {
    const { length: at } = this
    let { rows } = this
    this.length = at + columns
    if (Array.isArray(rows) && at < heapLengthMax) {
      // V8 inlines a push of one value, but boxes the arguments of a longer one.
      rows.push(entry.base)
      rows.push(entry.span)
      rows.push(entry.count)
      rows.push(entry.lsn)
      rows.push(entry.start)
      rows.push(entry.length)
      rows.push(entry.effectLsn)
      rows.push(entry.timestamp)
      rows.push(entry.maxTimestamp)
      return
    }
    if (at === rows.length) {
      rows = new Float64Array(Math.max(2 * at, 4 * heapLengthMax))
      rows.set(this.rows)
      this.rows = rows
    }
    rows[at + column.base] = entry.base
    rows[at + column.span] = entry.span
    rows[at + column.count] = entry.count
    rows[at + column.lsn] = entry.lsn
    rows[at + column.start] = entry.start
    rows[at + column.length] = entry.length
    rows[at + column.effectLsn] = entry.effectLsn
    rows[at + column.timestamp] = entry.timestamp
    rows[at + column.maxTimestamp] = entry.maxTimestamp
  }

  slice(from: number, to = this.size): IndexEntries {
    const end = Math.min(to * columns, this.length)
    return new IndexEntries(from * columns < end ? this.rows.slice(from * columns, end) : [])
  }

  /** Index of the last entry that starts at or before `offset`; -1 if there is none. */
  floor(offset: number): number {
    let [low, high] = [0, this.size]
    while (low < high) {
      const mid = (low + high) >>> 1
      if (this.baseOf(mid) <= offset) low = mid + 1
      else high = mid
    }
    return low - 1
  }

  /** Index of the first entry that ends after `offset`. */
  endingAfter(offset: number): number {
    const i = this.floor(offset)
    return i >= 0 && this.endOf(i) > offset ? i : i + 1
  }

  baseOf(i: number): number {
    return this.field(i, column.base)
  }

  endOf(i: number): number {
    return this.field(i, column.base) + this.field(i, column.span)
  }

  countOf(i: number): number {
    return this.field(i, column.count)
  }

  lsnOf(i: number): number {
    return this.field(i, column.lsn)
  }

  startOf(i: number): number {
    return this.field(i, column.start)
  }

  lengthOf(i: number): number {
    return this.field(i, column.length)
  }

  entryOf(i: number, into = emptyEntry()): IndexEntry {
    const { rows } = this
    const at = i * columns
    into.base = rows[at + column.base] as number
    into.span = rows[at + column.span] as number
    into.count = rows[at + column.count] as number
    into.lsn = rows[at + column.lsn] as number
    into.start = rows[at + column.start] as number
    into.length = rows[at + column.length] as number
    into.effectLsn = rows[at + column.effectLsn] as number
    into.timestamp = rows[at + column.timestamp] as number
    into.maxTimestamp = rows[at + column.maxTimestamp] as number
    return into
  }

  /** The lowest position of a batch; Infinity if there is none. */
  lowestLsn(): number {
    let lowest = Infinity
    for (let i = 0; i < this.size; i++)
      if (this.lengthOf(i) > 0) lowest = Math.min(lowest, this.lsnOf(i))
    return lowest
  }

  /** The entries `[from, to)`. */
  *entries(from = 0, to = this.size): Generator<IndexEntry> {
    for (let i = from; i < to; i++) yield this.entryOf(i)
  }

  private field(i: number, at: number): number {
    return this.rows[i * columns + at] as number
  }
}
