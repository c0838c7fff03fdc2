// Chooses the batches for one read of many partitions, within a byte limit.
//
//   log    a b c a c b a b c │ a b c …       uncached batches are taken in log order up to a cut, so that a replay
//          ─── this read ────┘               of many partitions reads the log once, sequentially
//
// Cached batches cost no I/O, so they are taken first, in the order of the partitions. The first few partitions also
// get one batch wherever it is in the log. A caller that moves served partitions to the end therefore starves none.

import { wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import type { Steps } from '../../state/steps.ts'
import type { TopicRegistry } from '../../state/topics/topic-registry.ts'
import { endOf, lastStableOffset, type PartitionState } from '../../state/topics/topics.ts'
import type { TransactionHistory } from '../../state/transactions/history.ts'
import { byLocation } from './batch-reads.ts'
import { type Extent, PlannedRead } from './planned-read.ts'
import type { TailCache } from './tail-cache.ts'

export interface WantedRead {
  readonly state: PartitionState
  /** An offset within the partition's bounds. */
  readonly from: number
  readonly maxBytes: number
}

export interface PlanOptions {
  /** For all partitions together. Only the first batch of the plan may exceed a limit. */
  readonly maxBytes: number
  /** Include records of open and aborted transactions. */
  readonly uncommitted: boolean
  /** Stop each partition at its first uncached batch. */
  readonly isCachedOnly: boolean
}

export interface ReadPlan {
  /** In the order of the wanted reads. */
  readonly reads: readonly PlannedRead[]
  /** What to read from the log, in log order. */
  readonly extents: readonly Extent[]
  /** The uncached batches: the read that each belongs to, and its index there. */
  readonly uncached: { readonly reads: readonly PlannedRead[]; readonly indexes: readonly number[] }
}

export interface PlanSources {
  readonly topics: TopicRegistry
  readonly history: TransactionHistory
  readonly cache: TailCache
}

/** Bounds the time and memory of a plan. */
const planBatchesMax = 16_384
/** An extent covers the framing between two batches, but not another batch. */
const extentGapBytesMax = 64
const extentBytesMax = 256 << 10
/** How many partitions get a batch out of log order. Each may cost a scattered read. */
const leadingPartitions = 16
const pageEntriesMax = 512
const batchesPerStep = 256

/** Unlike other steps, these allow the state to change in between. The caller MUST recheck the start offsets. */
export function* planReads(
  sources: PlanSources,
  wanted: readonly WantedRead[],
  { isCachedOnly, maxBytes, uncommitted }: PlanOptions,
): Steps<ReadPlan> {
  // Somewhat more than an equal share, so that most partitions need one index lookup.
  const share = 1.25 / wanted.length
  const page = { entries: planBatchesMax * share, bytes: maxBytes * share }
  const scans = wanted.map(read => new IndexScan(sources, read, uncommitted, page))
  const plan = new PlanBuilder(maxBytes)

  const heap: IndexScan[] = []
  for (let i = 0; i < scans.length && !plan.isFull; i++) {
    const scan = scans[i] as IndexScan
    for (scan.advance(); scan.head !== 'none' && plan.fitsPartition(scan) && plan.fits(scan); ) {
      if (scan.head === 'uncached') {
        if (isCachedOnly) break
        if (plan.count > 0 && (i >= leadingPartitions || scan.read.size > 0)) {
          heap.push(scan)
          break
        }
      }
      plan.take(scan)
      if (plan.count % batchesPerStep === 0) yield
    }
    yield
  }

  // A sorted array is a valid min-heap.
  heap.sort(byHead)
  while (mergeSome(heap, plan)) yield
  const { extents, uncached } = plan
  return { reads: scans.map(({ read }) => read), extents: extents.sort(byLocation), uncached }
}

/** Takes batches in log order. @returns whether there may be more */
function mergeSome(heap: IndexScan[], plan: PlanBuilder): boolean {
  for (let i = 0; i < batchesPerStep; i++) {
    const scan = heap[0]
    if (scan === undefined || !plan.fits(scan)) return false
    plan.take(scan)
    const hasMore = scan.head !== 'none' && plan.fitsPartition(scan)
    const top = hasMore ? scan : (heap.pop() as IndexScan)
    if (heap.length > 0) replaceTop(heap, top)
  }
  return true
}

/** A batch's size without the header that Kafka clients do not get. */
export function sizeOf(length: number): number {
  return Math.max(0, length - wrapperBytes)
}

/** The end of the records that a reader may see. */
export function visibleEnd(state: PartitionState, uncommitted: boolean): number {
  return uncommitted ? state.next : lastStableOffset(state)
}

class PlanBuilder {
  readonly extents: Extent[] = []
  readonly uncached = { reads: [] as PlannedRead[], indexes: [] as number[] }
  count = 0
  private bytesLeft: number

  constructor(maxBytes: number) {
    this.bytesLeft = maxBytes
  }

  get isFull(): boolean {
    return this.count > 0 && (this.bytesLeft <= 0 || this.count >= planBatchesMax)
  }

  fits({ length }: IndexScan): boolean {
    return this.count === 0 || (sizeOf(length) <= this.bytesLeft && this.count < planBatchesMax)
  }

  fitsPartition({ bytesLeft, length }: IndexScan): boolean {
    return this.count === 0 || sizeOf(length) <= bytesLeft
  }

  /** Takes the scan's head. */
  take(scan: IndexScan): void {
    this.count++
    this.bytesLeft -= sizeOf(scan.length)
    scan.take(scan.head === 'uncached' ? this.extend(scan) : (scan.head as 'cached' | 'gap'))
  }

  /** Adds the scan's head to the last extent, or to a new one. */
  private extend({ length, lsn, read, start }: IndexScan): Extent {
    const { extents, uncached } = this
    const to = uncached.reads.push(read)
    uncached.indexes.push(read.size)
    const last = extents.at(-1)
    if (last?.lsn === lsn) {
      const gap = start - last.start - last.length
      if (gap >= 0 && gap <= extentGapBytesMax && last.length + length <= extentBytesMax) {
        last.length += gap + length
        last.to = to
        return last
      }
    }
    const from = to - 1
    const extent: Extent = {
      lsn,
      start,
      length,
      from,
      to,
      content: 'pending',
      recovered: undefined,
    }
    extents.push(extent)
    return extent
  }
}

/** Walks a partition's index in pages, so that no iterator stays open while the state changes. */
class IndexScan {
  readonly read: PlannedRead
  bytesLeft: number
  /** The batch to take next, and its location. */
  head: 'cached' | 'uncached' | 'gap' | 'none' = 'none'
  lsn = 0
  start = 0
  length = 0
  private readonly sources: PlanSources
  private readonly uncommitted: boolean
  private readonly end: number
  private pageEntries: number
  private pageBytes: number
  private isLastPage = false

  constructor(
    sources: PlanSources,
    { from, maxBytes, state }: WantedRead,
    uncommitted: boolean,
    firstPage: { readonly entries: number; readonly bytes: number },
  ) {
    this.sources = sources
    this.read = new PlannedRead(state, from)
    this.uncommitted = uncommitted
    this.end = visibleEnd(state, uncommitted)
    this.bytesLeft = maxBytes
    this.pageEntries = firstPage.entries
    this.pageBytes = firstPage.bytes
  }

  take(source: Extent | 'cached' | 'gap'): void {
    this.read.take(source)
    this.bytesLeft -= sizeOf(this.length)
    this.advance()
  }

  advance(): void {
    const { read } = this
    const i = read.size
    if (i === read.entries.size && !this.isLastPage) this.loadPage()
    if (i === read.entries.size) {
      this.head = 'none'
      // The partition may end with a hole.
      read.next = Math.max(read.next, this.end)
      return
    }
    this.lsn = read.entries.lsnOf(i)
    this.start = read.entries.startOf(i)
    this.length = read.entries.lengthOf(i)
    if (this.length === 0) this.head = 'gap'
    else this.head = this.sources.cache.has(this.lsn, this.start) ? 'cached' : 'uncached'
  }

  private loadPage(): void {
    const { end, read, sources } = this
    const { next, size, state } = read
    let entriesLeft = Math.min(this.pageEntries, pageEntriesMax)
    let bytesLeft = Math.min(this.pageBytes, this.bytesLeft)
    let to = end
    sources.topics.scanEntries(state, next, entry => {
      if (entry.base >= end) return false
      read.entries.push(entry)
      bytesLeft -= sizeOf(entry.length)
      if (--entriesLeft > 0 && bytesLeft >= 0) return true
      to = endOf(entry)
      return false
    })
    this.isLastPage = to >= end
    this.pageEntries *= 2
    this.pageBytes *= 2
    // Look them up now: the cleaner forgets an abort once it has removed the batches.
    if (!this.uncommitted) read.setAborted(size, sources.history.abortedIn(state, next, to))
  }
}

function byHead(a: IndexScan, b: IndexScan): number {
  return a.lsn - b.lsn || a.start - b.start
}

/** Replaces the smallest element of a min-heap. */
function replaceTop(heap: IndexScan[], scan: IndexScan): void {
  let at = 0
  for (let child = 1; child < heap.length; child = 2 * at + 1) {
    if (
      child + 1 < heap.length &&
      byHead(heap[child + 1] as IndexScan, heap[child] as IndexScan) < 0
    )
      child++
    if (byHead(scan, heap[child] as IndexScan) <= 0) break
    heap[at] = heap[child] as IndexScan
    at = child
  }
  heap[at] = scan
}
