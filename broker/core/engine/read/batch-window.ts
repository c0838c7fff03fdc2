// Selects the oldest or the newest batches in offset ranges of many partitions, by merging their indexes in log order.
// It reads no records.

import { partitionPoint } from '../../../../wire/binary-search.ts'
import type { Steps } from '../../state/steps.ts'
import type { TopicRegistry } from '../../state/topics/topic-registry.ts'
import { endOf, type IndexEntry, type PartitionState } from '../../state/topics/topics.ts'

/** The offsets `[from, to)` of a partition. */
export interface OffsetRange {
  readonly state: PartitionState
  readonly from: number
  readonly to: number
}

/** Only the first batch of a window may exceed `bytesMax`. The record limits are soft. */
export interface WindowOptions {
  readonly isReverse: boolean
  readonly bytesMax: number
  readonly batchesMax: number
  /** A batch counts as at most `rangeRecordsMax` records, so that large ones leave room for the other ranges. */
  readonly recordsMax: number
  readonly rangeRecordsMax: number
}

export interface BatchWindow<R> {
  /** In the requested order. `isLast` marks the last batch of its range. */
  readonly batches: readonly { range: R; entry: IndexEntry; isLast: boolean }[]
  /** The ranges that have no batches at all. */
  readonly empty: readonly R[]
}

interface Head<R> {
  readonly range: R
  readonly rest: Iterator<IndexEntry, void>
  readonly entry: IndexEntry
  readonly records: number
}

const pageEntriesMax = 64

/** The state may change between steps, so the caller MUST recheck the start offsets. */
export function* selectWindow<R extends OffsetRange>(
  topics: TopicRegistry,
  ranges: readonly R[],
  { batchesMax, bytesMax, isReverse, rangeRecordsMax, recordsMax }: WindowOptions,
): Steps<BatchWindow<R>> {
  const batches: BatchWindow<R>['batches'][number][] = []
  const empty: R[] = []
  /** Sorted so that the next batch is last. */
  const heads: Head<R>[] = []
  const direction = isReverse ? 1 : -1
  const insert = (head: Head<R>): void => {
    const at = partitionPoint(
      heads,
      each => direction * compareEffects(each.entry, head.entry) <= 0,
    )
    heads.splice(at, 0, head)
  }

  for (const range of ranges) {
    const rest = (isReverse ? entriesBackward : entriesForward)(topics, range)
    const { value: entry } = rest.next()
    if (entry === undefined) empty.push(range)
    else insert({ range, rest, entry, records: 0 })
    yield
  }
  let bytes = 0
  let records = 0
  for (let head = heads.pop(); head !== undefined; head = heads.pop()) {
    const { entry, range, rest } = head
    bytes += entry.length
    const isFull = bytes > bytesMax || batches.length >= batchesMax || records >= recordsMax
    if (isFull && batches.length > 0) break
    const { value: next } = rest.next()
    batches.push({ range, entry, isLast: next === undefined })
    // A lower bound, because a batch may be aborted or partly outside the range.
    const mayBeAborted = entry.base < (range.state.transactions?.abortedTo ?? 0)
    const outside = Math.max(0, range.from - entry.base) + Math.max(0, endOf(entry) - range.to)
    const count = mayBeAborted ? 0 : Math.max(0, entry.count - outside)
    records += Math.min(count, rangeRecordsMax)
    if (next !== undefined && head.records + count < rangeRecordsMax)
      insert({ range, rest, entry: next, records: head.records + count })
    if (batches.length % 32 === 0) yield
  }
  return { batches, empty }
}

/** Orders batches by the log entry in which they took effect, and then by their byte offset. */
function compareEffects(a: IndexEntry, b: IndexEntry): number {
  return a.effectLsn - b.effectLsn || a.start - b.start
}

function* entriesForward(topics: TopicRegistry, range: OffsetRange): Generator<IndexEntry, void> {
  for (const entry of topics.entriesFrom(range.state, range.from)) {
    if (entry.base >= range.to) return
    yield entry
  }
}

/** Looks entries up in pages, because the index caches one block for all partitions. */
function* entriesBackward(topics: TopicRegistry, range: OffsetRange): Generator<IndexEntry, void> {
  for (let { to } = range, size = 2; ; size = Math.min(2 * size, pageEntriesMax)) {
    const page: IndexEntry[] = []
    while (page.length < size && to > range.from) {
      const entry = topics.floor(range.state, to - 1)
      if (entry === undefined || endOf(entry) <= range.from) break
      page.push(entry)
      to = entry.base
    }
    yield* page
    if (page.length < size) return
  }
}
