// One partition's part of a read plan (read-plan.ts). A plan has many thousands of batches and lives until its response
// is sent, so it has no object per batch: neighbors in the log share one extent.

import { IndexEntries } from '../../state/index/index-entries.ts'
import type { PartitionState } from '../../state/topics/topics.ts'
import type { AbortedRange } from '../../state/transactions/history.ts'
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

const noAborts: readonly AbortedRange[] = []

/** The offsets `[from, next)` of a partition. Offsets outside its batches are holes. */
export class PlannedRead {
  readonly state: PartitionState
  readonly from: number
  next: number
  /** The planned batches, followed by candidates that the planner has not taken. */
  readonly entries: IndexEntries
  private sources: (Extent | 'cached' | 'gap')[] = []
  /** For each batch, the aborted transactions that it may belong to. Sparse. */
  private aborts: (readonly AbortedRange[] | undefined)[] = []

  constructor(state: PartitionState, from: number, entries = new IndexEntries()) {
    this.entries = entries
    this.state = state
    this.from = from
    this.next = from
  }

  /** The number of planned batches. */
  get size(): number {
    return this.sources.length
  }

  get bytes(): number {
    let bytes = 0
    for (let i = 0; i < this.size; i++) bytes += this.entries.lengthOf(i)
    return bytes
  }

  /** The size of the batches that come from the log. */
  get loadedBytes(): number {
    let bytes = 0
    for (let i = 0; i < this.size; i++) if (!this.isCached(i)) bytes += this.entries.lengthOf(i)
    return bytes
  }

  /** Whether a batch is still being read from the log. */
  get isLoading(): boolean {
    return this.sources.findLastIndex(isPending) >= 0
  }

  /** Sets the aborted transactions of the candidates from index `from` on. */
  setAborted(from: number, aborted: readonly AbortedRange[]): void {
    if (aborted.length === 0) return
    this.aborts.length = this.entries.size
    this.aborts.fill(aborted, from)
  }

  /** Plans the first candidate. */
  take(source: Extent | 'cached' | 'gap'): void {
    this.next = this.entries.endOf(this.size)
    this.sources.push(source)
  }

  /** The rest of this read after `count` batches, which starts at offset `from`. */
  after(count: number, from: number): PlannedRead {
    const rest = new PlannedRead(this.state, from, this.entries.slice(count, this.size))
    rest.next = this.next
    rest.sources = this.sources.slice(count)
    rest.aborts = this.aborts.slice(count)
    return rest
  }

  abortedOf(i: number): readonly AbortedRange[] {
    return (i < this.aborts.length ? this.aborts[i] : undefined) ?? noAborts
  }

  isCached(i: number): boolean {
    return this.sources[i] === 'cached'
  }

  contentOf(i: number): BatchContent {
    const source = this.sources[i] as Extent | 'cached' | 'gap'
    if (typeof source === 'string') return source
    const { content, recovered } = source
    if (!(content instanceof Uint8Array)) return content
    const start = this.entries.startOf(i)
    const at = start - source.start
    return recovered?.get(start) ?? content.subarray(at, at + this.entries.lengthOf(i))
  }
}

function isPending(source: Extent | 'cached' | 'gap'): boolean {
  return typeof source !== 'string' && source.content === 'pending'
}
