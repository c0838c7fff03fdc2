// Timestamp lookups: the first remaining record at or after a time, and the record with the largest timestamp.
//
// The index holds a running maximum of the timestamps, so a binary search finds the first batch that may match. That
// maximum is only an upper bound, because the record that raised it may have been trimmed, compacted or aborted. The
// search then scans forward, reading only batch headers until one may match, and yields to the event loop between
// steps.
//
// Batches only ever lose records, so the largest timestamp seen in an offset range remains an upper bound for it. Long
// scans cache these bounds, so that later searches can skip the ranges.

import type { Lsn } from '../../../../loglets/contract.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { partitionPoint } from '../../../../wire/binary-search.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import {
  storedHeaderBytes,
  timestampBound,
  walkStored,
  withoutHeaders,
} from '../../batches/stored-batch.ts'
import type { TopicRegistry } from '../../state/topics/topic-registry.ts'
import type { IndexEntry, PartitionState } from '../../state/topics/topics.ts'
import type { AbortedRange, TransactionHistory } from '../../state/transactions/history.ts'
import { isAborted } from './aborted.ts'
import { readWithRefresh } from './read-with-refresh.ts'

/** A record's offset and its timestamp in ms. */
export interface TimedOffset {
  readonly offset: number
  readonly timestamp: number
}

export interface TimeSearchOptions {
  readonly log: VirtualLog
  readonly topics: TopicRegistry
  readonly history: TransactionHistory
  /** The batch from the tail cache, valid only in the current event loop iteration. */
  readonly cached: (entry: IndexEntry) => Uint8Array | undefined
  /** Reads the whole batch and verifies its CRC. Returns `gone` if it was trimmed or compacted concurrently. */
  readonly load: (
    state: PartitionState,
    entry: IndexEntry,
  ) => Promise<Uint8Array | 'gone' | 'corrupt'>
}

/** The offsets to search, and whether records of aborted transactions count. */
export interface TimeSearchScope {
  readonly state: PartitionState
  /** MUST be a batch boundary. */
  readonly end: number
  readonly uncommitted: boolean
  /** Additional transactions to treat as aborted. */
  readonly hidden?: readonly AbortedRange[] | undefined
}

/** No record at the offsets `[from, to)` has a timestamp above `max`. */
interface Bound {
  readonly from: number
  readonly to: number
  readonly max: number
}

/** A match, or else an upper bound for the timestamps that were searched: -1 if there was no record. */
type Outcome = TimedOffset | number

/** Batch headers read in one step of a scan. The first step is short, because it usually has the match. */
const scanHeadersMax = 256
const firstScanHeaders = 2
/** Cached bounds per partition; beyond that, neighbors are merged. */
const timeBoundsMax = 1024

export class TimeSearch {
  private readonly options: TimeSearchOptions
  /** Sorted and disjoint. */
  private readonly bounds = new WeakMap<PartitionState, Bound[]>()

  constructor(options: TimeSearchOptions) {
    this.options = options
  }

  /** The first record at or after the time. If a candidate batch is corrupt, returns the start of that batch. */
  async first(scope: TimeSearchScope, timestamp: number): Promise<TimedOffset | undefined> {
    const found = await this.scan(scope, this.scanStart(scope.state, timestamp), timestamp)
    return typeof found === 'number' ? undefined : found
  }

  /**
   * The first offset at which compaction may have removed a record of that time or later; undefined if the first batch
   * that reaches the time is intact and follows no hole.
   */
  firstRemoved(state: PartitionState, timestamp: number): number | undefined {
    let next = Math.max(state.start, this.scanStart(state, timestamp))
    for (const { base, count, maxTimestamp, span } of this.options.topics.entriesFrom(
      state,
      next,
    )) {
      if (maxTimestamp >= timestamp) return base > next || count < span ? next : undefined
      next = base + span
    }
    return undefined
  }

  /** The first record with the largest timestamp. */
  async newest(scope: TimeSearchScope): Promise<TimedOffset | undefined> {
    const { state } = scope
    let found: Outcome = (await this.first(scope, state.maxTimestamp)) ?? state.maxTimestamp
    while (typeof found === 'number' && found >= 0)
      found = await this.scan(scope, state.start, found)
    return typeof found === 'number' ? undefined : found
  }

  /**
   * The start of the batch before the first one whose running maximum reaches the time. That batch is included because
   * releases up to 0.2.0 indexed a batch without a maximum timestamp by its first record.
   */
  private scanStart(state: PartitionState, timestamp: number): number {
    let low = state.start
    let high = state.next
    let before = low
    while (low < high) {
      const mid = Math.floor((low + high) / 2)
      const entry = this.options.topics.floor(state, mid)
      if (entry !== undefined && entry.maxTimestamp >= timestamp) high = Math.min(mid, entry.base)
      else {
        // `mid` may lie in a hole after the entry.
        low = Math.max(mid + 1, entry === undefined ? 0 : entry.base + entry.span)
        before = entry?.base ?? before
      }
    }
    return before
  }

  private async scan(scope: TimeSearchScope, start: number, timestamp: number): Promise<Outcome> {
    const { end, state } = scope
    let max = -1
    let limit = firstScanHeaders
    for (let from = Math.max(start, state.start); from < end; from = Math.max(from, state.start)) {
      const known = this.boundAt(state, from)
      if (known !== undefined && known.max < timestamp) {
        max = Math.max(max, known.max)
        from = known.to
        continue
      }
      const entries = this.entries(scope, from, limit)
      const last = entries.at(-1)
      if (last === undefined) break
      const headers = await this.readHeaders(entries)
      const to = last.base + last.span
      const aborted = this.aborted(scope, from, to)
      // Unlike `max`, it includes aborted records: the cache serves both isolation levels.
      let maxOfAll = -1
      for (const [i, entry] of entries.entries()) {
        const header = headers[i]
        let bound = header === undefined ? Number.POSITIVE_INFINITY : timestampBound(header)
        if (header === undefined || !isAborted(header, entry.base, aborted)) {
          const found = bound < timestamp ? bound : await this.searchBatch(scope, entry, timestamp)
          if (typeof found !== 'number') return found
          max = Math.max(max, found)
          if (header !== undefined) bound = found
        }
        maxOfAll = Math.max(maxOfAll, bound)
      }
      if (entries.length === scanHeadersMax) this.cacheBound(state, { from, to, max: maxOfAll })
      from = to
      limit = scanHeadersMax
      await yieldIfNeeded()
    }
    return max
  }

  /** Up to `limit` batches from the one that covers `from`, without lost ranges. */
  private entries({ end, state }: TimeSearchScope, from: number, limit: number): IndexEntry[] {
    const entries: IndexEntry[] = []
    for (const entry of this.options.topics.entriesFrom(state, from)) {
      if (entry.base >= end || (entry.length > 0 && entries.push(entry) === limit)) break
    }
    return entries
  }

  /** The header is undefined for a batch that was relocated or is corrupt. */
  private async readHeaders(entries: readonly IndexEntry[]): Promise<(Uint8Array | undefined)[]> {
    const { cached, log } = this.options
    const headers = entries.map(entry => {
      const batch = cached(entry)
      return batch && new Uint8Array(batch.subarray(0, storedHeaderBytes))
    })
    const slices = entries
      .filter((_, i) => headers[i] === undefined)
      .map(({ length, lsn, start }) => ({
        lsn: lsn as Lsn,
        start,
        length: Math.min(length, storedHeaderBytes),
      }))
    const read = slices.length === 0 ? [] : await readWithRefresh(log, () => log.readSlices(slices))
    let next = 0
    return headers.map(header => {
      const found = header ?? read[next++]
      return found instanceof Uint8Array ? found : undefined
    })
  }

  private async searchBatch(
    scope: TimeSearchScope,
    entry: IndexEntry,
    timestamp: number,
  ): Promise<Outcome> {
    const { state } = scope
    const { base, span } = entry
    await yieldIfNeeded()
    const batch = await this.options.load(state, entry)
    if (batch === 'gone') return -1
    const unreadable =
      entry.maxTimestamp < timestamp
        ? entry.maxTimestamp
        : { offset: Math.max(base, state.start), timestamp }
    if (batch === 'corrupt') return unreadable
    if (isAborted(batch, base, this.aborted(scope, base, base + span))) return -1
    let found: TimedOffset | undefined
    let max = -1
    try {
      await walkStored(batch, {
        from: state.start - base,
        recordBytesMax: -1,
        ...withoutHeaders((record: BatchRecord) => {
          max = Math.max(max, record.timestamp)
          if (max >= timestamp) found = { offset: base + record.offsetDelta, timestamp: max }
          return found === undefined
        }),
      })
    } catch (error) {
      // The client gets the same error when it reads from this offset.
      if (error instanceof LogloomError) return found ?? unreadable
      throw error
    }
    return found ?? max
  }

  private aborted(scope: TimeSearchScope, from: number, to: number): readonly AbortedRange[] {
    const { hidden = [], state, uncommitted } = scope
    return uncommitted ? [] : [...hidden, ...this.options.history.abortedIn(state, from, to)]
  }

  private boundAt(state: PartitionState, offset: number): Bound | undefined {
    const bounds = this.bounds.get(state) ?? []
    const bound = bounds[partitionPoint(bounds, ({ from }) => from <= offset) - 1]
    return bound !== undefined && offset < bound.to ? bound : undefined
  }

  /** Caches a bound, replacing earlier bounds for the same offsets. */
  private cacheBound(state: PartitionState, bound: Bound): void {
    const known = (this.bounds.get(state) ?? []).filter(({ to }) => to > state.start)
    const before = known.filter(({ from }) => from < bound.from)
    const after = known.filter(({ to }) => to > bound.to)
    // Only the neighbors can overlap it.
    const left = before.pop()
    const right = after.shift()
    if (left !== undefined) before.push({ ...left, to: Math.min(left.to, bound.from) })
    if (right !== undefined) after.unshift({ ...right, from: Math.max(right.from, bound.to) })
    const bounds = [...before, bound, ...after]
    this.bounds.set(state, bounds.length > timeBoundsMax ? shrinkBounds(bounds) : bounds)
  }
}

/** Merges the adjacent pair that covers the fewest offsets, or drops the first bound if none are adjacent. */
function shrinkBounds(bounds: readonly Bound[]): Bound[] {
  let best: { readonly index: number; readonly merged: Bound } | undefined
  for (const [index, { from, max, to }] of bounds.entries()) {
    const next = bounds[index + 1]
    if (next?.from !== to) continue
    if (best === undefined || next.to - from < best.merged.to - best.merged.from)
      best = { index, merged: { from, to: next.to, max: Math.max(max, next.max) } }
  }
  return best === undefined ? bounds.slice(1) : bounds.toSpliced(best.index, 2, best.merged)
}
