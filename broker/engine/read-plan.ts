// Chooses the batches for one read of many partitions, within a byte limit.
//
//   log    a b c a c b a b c │ a b c …       uncached batches are taken in log order up to a cut, so that a replay
//          ─── this read ────┘               of many partitions reads the log once, sequentially
//
// Cached batches cost no I/O, so they are taken first, in the order of the partitions. The first few partitions also
// get one batch wherever it is in the log. A caller that moves served partitions to the end therefore starves none.

import { wrapperBytes } from '../../wire/kafka/kafka-batch.ts'
import type { Steps } from '../state/steps.ts'
import type { TopicRegistry } from '../state/topic-registry.ts'
import { type IndexEntry, lastStableOffset, type PartitionState } from '../state/topics.ts'
import type { AbortedRange, TransactionHistory } from '../state/transactions/history.ts'
import { byLocation, type Location } from './batch-reads.ts'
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

export interface PlannedBatch extends Location {
  readonly entry: IndexEntry
  readonly state: PartitionState
  /** The aborted transactions that the batch may belong to. */
  readonly aborted: readonly AbortedRange[]
  /** Its bytes once they are read from the log, or the error of that read. A `gap` has no readable records. */
  content: Uint8Array | Error | 'pending' | 'cached' | 'gap'
}

/** The part of a plan for one partition: offsets `[from, next)`. Offsets outside the batches are holes. */
export interface PlannedRead {
  readonly from: number
  readonly next: number
  readonly batches: readonly PlannedBatch[]
}

export interface ReadPlan {
  /** In the order of the wanted reads. */
  readonly reads: readonly PlannedRead[]
  /** The batches to read from the log, in log order. */
  readonly uncached: readonly PlannedBatch[]
}

export interface PlanSources {
  readonly topics: TopicRegistry
  readonly history: TransactionHistory
  readonly cache: TailCache
}

/**
 * The batches in a plan: enough to amortize the cost of each partition, but no more, because the objects of a large
 * plan survive minor GCs and are copied by them.
 */
const planBatches = { perPartition: 16, min: 2048, max: 16_384 }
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
  const { max, min, perPartition } = planBatches
  const batchesMax = Math.min(max, Math.max(min, perPartition * wanted.length))
  // Somewhat more than an equal share, so that most partitions need one index lookup.
  const share = 1.25 / wanted.length
  const page = { entries: batchesMax * share, bytes: maxBytes * share }
  const scans = wanted.map(read => new IndexScan(sources, read, uncommitted, page))
  const uncached: PlannedBatch[] = []
  let bytes = 0
  let count = 0
  const fitsPartition = (scan: IndexScan, batch: PlannedBatch): boolean =>
    count === 0 || sizeOf(batch) <= scan.bytesLeft
  const fitsPlan = (batch: PlannedBatch): boolean =>
    count === 0 || (bytes + sizeOf(batch) <= maxBytes && count < batchesMax)
  const take = (scan: IndexScan, batch: PlannedBatch): void => {
    if (batch.content === 'pending') uncached.push(batch)
    bytes += sizeOf(batch)
    count++
    scan.take(batch)
  }

  const heap: IndexScan[] = []
  for (let i = 0; i < scans.length; i++) {
    if (count > 0 && (bytes >= maxBytes || count >= batchesMax)) break
    const scan = scans[i] as IndexScan
    for (scan.advance(); scan.head !== undefined; ) {
      const { head } = scan
      if (!fitsPartition(scan, head) || !fitsPlan(head)) break
      if (head.content === 'pending') {
        if (isCachedOnly) break
        if (count > 0 && (i >= leadingPartitions || scan.batches.length > 0)) {
          heap.push(scan)
          break
        }
      }
      take(scan, head)
      if (count % batchesPerStep === 0) yield
    }
    yield
  }

  // A sorted array is a valid min-heap.
  heap.sort(byHead)
  for (let scan = heap[0]; scan !== undefined; scan = heap[0]) {
    const head = scan.head as PlannedBatch
    if (!fitsPlan(head)) break
    take(scan, head)
    const hasMore = scan.head !== undefined && fitsPartition(scan, scan.head)
    const top = hasMore ? scan : (heap.pop() as IndexScan)
    if (heap.length > 0) replaceTop(heap, top)
    if (count % batchesPerStep === 0) yield
  }
  const reads = scans.map(({ batches, from, next }) => ({ from, next, batches }))
  return { reads, uncached: uncached.sort(byLocation) }
}

/** The size without the header that Kafka clients do not get. */
export function sizeOf({ length }: Location): number {
  return Math.max(0, length - wrapperBytes)
}

/** The end of the records that a reader may see. */
export function visibleEnd(state: PartitionState, uncommitted: boolean): number {
  return uncommitted ? state.next : lastStableOffset(state)
}

const noAborts: readonly AbortedRange[] = []

/** Walks a partition's index in pages, so that no iterator stays open while the state changes. */
class IndexScan {
  readonly from: number
  /** The batches taken so far, which cover the offsets up to `next`. */
  readonly batches: PlannedBatch[] = []
  next: number
  bytesLeft: number
  /** The batch to take next; undefined at the end. */
  head: PlannedBatch | undefined
  private readonly sources: PlanSources
  private readonly state: PartitionState
  private readonly uncommitted: boolean
  private readonly end: number
  private page: IndexEntry[] = []
  private at = 0
  private pageEntries: number
  private pageBytes: number
  private isLastPage = false
  private aborted = noAborts

  constructor(
    sources: PlanSources,
    { from, maxBytes, state }: WantedRead,
    uncommitted: boolean,
    firstPage: { readonly entries: number; readonly bytes: number },
  ) {
    this.sources = sources
    this.state = state
    this.uncommitted = uncommitted
    this.from = from
    this.next = from
    this.end = visibleEnd(state, uncommitted)
    this.bytesLeft = maxBytes
    this.pageEntries = firstPage.entries
    this.pageBytes = firstPage.bytes
  }

  take(head: PlannedBatch): void {
    this.batches.push(head)
    this.next = head.entry.base + head.entry.span
    this.bytesLeft -= sizeOf(head)
    this.advance()
  }

  advance(): void {
    if (this.at === this.page.length && !this.isLastPage) this.loadPage()
    if (this.at === this.page.length) {
      this.head = undefined
      // The partition may end with a hole.
      this.next = Math.max(this.next, this.end)
      return
    }
    const entry = this.page[this.at++] as IndexEntry
    const { length, lsn, start } = entry
    const content = length === 0 ? 'gap' : this.sources.cache.has(lsn) ? 'cached' : 'pending'
    this.head = { lsn, start, length, entry, state: this.state, aborted: this.aborted, content }
  }

  private loadPage(): void {
    const { end, next, sources, state } = this
    const entriesMax = Math.min(this.pageEntries, pageEntriesMax)
    const bytesMax = Math.min(this.pageBytes, this.bytesLeft)
    const page: IndexEntry[] = []
    let bytes = 0
    let to = end
    for (const entry of sources.topics.entriesFrom(state, next)) {
      if (entry.base >= end) break
      page.push(entry)
      bytes += sizeOf(entry)
      if (page.length < entriesMax && bytes <= bytesMax) continue
      to = entry.base + entry.span
      break
    }
    this.page = page
    this.at = 0
    this.isLastPage = to >= end
    this.pageEntries *= 2
    this.pageBytes *= 2
    // Look them up now: the cleaner forgets an abort once it has removed the batches.
    if (!this.uncommitted) this.aborted = sources.history.abortedIn(state, next, to)
  }
}

function byHead(a: IndexScan, b: IndexScan): number {
  return byLocation(a.head as PlannedBatch, b.head as PlannedBatch)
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
