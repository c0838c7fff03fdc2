// One partition's part of a read plan (read-plan.ts). A plan has up to 16,384 batches and lives until its response is
// sent. An object per batch would survive several minor GCs, which then took a third of a replay's CPU time. So the
// batches are rows in an array of numbers, and neighbors in the log share one extent.

import type { IndexEntry, PartitionState } from '../state/topics.ts'
import type { AbortedRange } from '../state/transactions/history.ts'
import type { Location } from './batch-reads.ts'

/** A batch's bytes once they are read from the log, or the error of that read. A `gap` has no readable records. */
export type BatchContent = Uint8Array | Error | 'pending' | 'cached' | 'gap'

/** A range of one log entry that holds consecutive uncached batches of a plan. */
export interface Extent extends Location {
  length: number
  /** Its batches are `[from, to)` in the plan's list of uncached batches. */
  readonly from: number
  to: number
  content: Uint8Array | Error | 'pending'
  /** By start, the batches that were missing or corrupt here and had to be read from elsewhere. */
  recovered: Map<number, Uint8Array | 'gap'> | undefined
}

const column = {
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

const noAborts: readonly AbortedRange[] = []

/** The offsets `[from, next)` of a partition. Offsets outside its batches are holes. */
export class PlannedRead {
  readonly state: PartitionState
  readonly from: number
  next: number
  /** The planned batches, followed by candidates that the planner has not taken. */
  private rows: number[] = []
  private sources: (Extent | 'cached' | 'gap')[] = []
  /** For each batch, the aborted transactions that it may belong to. Sparse. */
  private aborts: (readonly AbortedRange[] | undefined)[] = []

  constructor(state: PartitionState, from: number) {
    this.state = state
    this.from = from
    this.next = from
  }

  /** The number of planned batches. */
  get size(): number {
    return this.sources.length
  }

  /** The number of planned batches and candidates. */
  get candidates(): number {
    return this.rows.length / columns
  }

  get bytes(): number {
    let bytes = 0
    for (let i = 0; i < this.size; i++) bytes += this.lengthOf(i)
    return bytes
  }

  /** Whether a batch is still being read from the log. */
  get isLoading(): boolean {
    return this.sources.findLastIndex(isPending) >= 0
  }

  addCandidate(entry: IndexEntry): void {
    const { base, span, count, lsn, start, length, effectLsn, timestamp, maxTimestamp } = entry
    this.rows.push(base, span, count, lsn, start, length, effectLsn, timestamp, maxTimestamp)
  }

  /** Sets the aborted transactions of the candidates from index `from` on. */
  setAborted(from: number, aborted: readonly AbortedRange[]): void {
    if (aborted.length === 0) return
    this.aborts.length = this.candidates
    this.aborts.fill(aborted, from)
  }

  /** Plans the first candidate. */
  take(source: Extent | 'cached' | 'gap'): void {
    this.next = this.endOf(this.size)
    this.sources.push(source)
  }

  /** The rest of this read after `count` batches, which starts at offset `from`. */
  after(count: number, from: number): PlannedRead {
    const rest = new PlannedRead(this.state, from)
    rest.next = this.next
    rest.rows = this.rows.slice(count * columns, this.size * columns)
    rest.sources = this.sources.slice(count)
    rest.aborts = this.aborts.slice(count)
    return rest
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

  abortedOf(i: number): readonly AbortedRange[] {
    return (i < this.aborts.length ? this.aborts[i] : undefined) ?? noAborts
  }

  entryOf(i: number): IndexEntry {
    return {
      base: this.baseOf(i),
      span: this.field(i, column.span),
      count: this.countOf(i),
      lsn: this.lsnOf(i),
      start: this.startOf(i),
      length: this.lengthOf(i),
      effectLsn: this.field(i, column.effectLsn),
      timestamp: this.field(i, column.timestamp),
      maxTimestamp: this.field(i, column.maxTimestamp),
    }
  }

  isCached(i: number): boolean {
    return this.sources[i] === 'cached'
  }

  contentOf(i: number): BatchContent {
    const source = this.sources[i] as Extent | 'cached' | 'gap'
    if (typeof source === 'string') return source
    const { content, recovered } = source
    if (!(content instanceof Uint8Array)) return content
    const start = this.startOf(i)
    const at = start - source.start
    return recovered?.get(start) ?? content.subarray(at, at + this.lengthOf(i))
  }

  private field(i: number, at: number): number {
    return this.rows[i * columns + at] as number
  }
}

function isPending(source: Extent | 'cached' | 'gap'): boolean {
  return typeof source !== 'string' && source.content === 'pending'
}
