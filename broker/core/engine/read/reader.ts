// Reads one partition's batches: from the index to the tail cache, or to scattered log slices on a cache miss
// (architecture.md 5.2). Uncached reads that start together are joined (joined-reads.ts).
//
// Batches read from the log are verified against their CRC. A corrupt batch is reported as a `lost` gap, never skipped
// silently.

import { type Chain, lastSegment } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { Knob } from '../../../../loglets/knob.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import type { IndexCursor } from '../../state/index/index-cursor.ts'
import { continuesLoss, isPowerCut, isShortJump } from '../../state/topics/lost-ranges.ts'
import { shiftOffset } from '../../state/topics/offset-jumps.ts'
import { type PastRange, pastRange } from '../../state/topics/past.ts'
import { cleanupPolicy } from '../../state/topics/topic-policy.ts'
import type { TopicRegistry } from '../../state/topics/topic-registry.ts'
import {
  compactedEnd,
  type IndexEntry,
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../state/topics/topics.ts'
import type { AbortedRange } from '../../state/transactions/history.ts'
import { isAborted } from './aborted.ts'
import { isMissing, type MissingBatch } from './batch-reads.ts'
import { JoinedReads } from './joined-reads.ts'
import { PlannedReads } from './planned-reads.ts'
import type { PlanSources } from './read-plan.ts'
import { readWithRefresh } from './read-with-refresh.ts'
import { type FoundRecord, type RecordLocation, readRecords } from './record-reads.ts'
import { isInRun, readRunBatches } from './run-reads.ts'
import { type TimedOffset, TimeSearch } from './time-search.ts'

export type ReadItem =
  | {
      readonly kind: 'batch'
      /** Offset of the batch's first record, which may be below the requested offset. */
      readonly offset: number
      readonly span: number
      readonly count: number
      /** The log position at which the batch took effect. */
      readonly lsn: number
      /** Log append time, ms. */
      readonly timestamp: number
      readonly batch: Uint8Array
      /** True if `batch` has only some of the `count` stored records. */
      readonly isSlice?: true
    }
  | GapItem

/** Offsets `[offset, next)` without a readable record. */
export interface GapItem {
  readonly kind: 'gap'
  readonly gap: 'trimmed' | 'compacted' | 'aborted' | 'lost'
  readonly offset: number
  readonly next: number
  /** Only for `lost`. */
  readonly cause?: 'power-cut'
  /** Only for `lost`: a jump of fewer offsets than the default, which a snapshot must tell from unreadable batches. */
  readonly shortJump?: true
}

export interface ReadResult {
  readonly items: readonly ReadItem[]
  /** The offset for the next read. */
  readonly next: number
  readonly start: number
  readonly end: number
  /** Batch bytes in `items`. */
  readonly bytes: number
}

/** A start position (protocol.md 6.1). */
export type OffsetSpec =
  'beginning' | 'end' | number | { readonly timestamp: number } | { readonly last: number }

export interface ReaderOptions extends PlanSources {
  readonly log: VirtualLog
  /** Batches that were appended after this log time are cached when they are read. Default: none. */
  readonly cachesAfter?: (() => number) | undefined
  readonly onCorruption: (lsn: number, detail: string) => void
  /** Called instead of `onCorruption` for a live batch whose position is trimmed. Its error fails the read. */
  readonly onTrimmed?: ((lsn: number) => never) | undefined
  /** Resolves when all writes that any broker has acknowledged so far are applied locally. */
  readonly sync: () => Promise<void>
  /** Runs a function once the reads to be joined have started. Default: in a microtask. */
  readonly defer?: (fn: () => void) => void
}

/** The result of an uncached read. An entry that is in neither map is corrupt. */
interface ColdRead {
  readonly batches: Map<IndexEntry, Uint8Array>
  /** Why the batch no longer exists. */
  readonly gone: Map<IndexEntry, 'trimmed' | 'removed'>
}

const noneGone: RawRead['gone'] = new Map()
/** How many times a read follows a relocated batch. The cleaner cannot relocate it more often during one read. */
const relocationsMax = 10
/** A read of so many sorted batches is taken for a part of a replay. */
const replayBatchesMin = 32
/** Maximum batches per result, regardless of their size. */
const batchesPerReadMax = new Knob('read.batches', 512)

export interface ReadOptions {
  /** Speeds up sequential reads by remembering the index position. */
  readonly cursor?: Pick<IndexCursor, 'from'> | undefined
  /** Include records of open and aborted transactions. */
  readonly uncommitted?: boolean | undefined
  /** Stop after this many records. */
  readonly recordsMax?: number | undefined
  /** Stop after this many uncached batches, which are slow to read. */
  readonly coldMax?: number | undefined
  /** Return nothing instead of a first batch that exceeds `maxBytes`. */
  readonly isStrict?: boolean | undefined
  /** Returns a batch that the caller has read ahead, which then counts as cached. */
  readonly prefetched?: ((entry: IndexEntry) => Uint8Array | undefined) | undefined
}

export class Reader {
  readonly planned: PlannedReads
  private readonly options: ReaderOptions
  private readonly times: TimeSearch
  private readonly joined: JoinedReads

  constructor(options: ReaderOptions) {
    this.options = options
    this.joined = new JoinedReads(options.log, options.defer ?? queueMicrotask)
    this.planned = new PlannedReads({
      ...options,
      runs: options.log.runs,
      recover: async (state, entry) => (await this.readLocated(state, [entry])).batches.get(entry),
    })
    this.times = new TimeSearch({
      ...options,
      cached: entry => this.cached(entry),
      load: async (state, entry) => {
        const cached = this.cached(entry)
        if (cached !== undefined) return new Uint8Array(cached)
        const { batches, gone } = await this.readCold(state, [entry])
        return batches.get(entry) ?? (gone.has(entry) ? 'gone' : 'corrupt')
      },
    })
  }

  /** @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION */
  partition(topicId: number, partition: number): PartitionState {
    const topic = this.options.topics.byId.get(topicId)
    if (topic === undefined)
      throw new LogloomError('UNKNOWN_TOPIC', `topic ${topicId} does not exist`)
    return partitionOf(topic, partition)
  }

  /**
   * Reads about `maxBytes` of batches starting at offset `from`, and at least one item if there is any. The result is
   * synchronous if the tail cache has all batches, and is then valid only in the current event loop iteration. `until`
   * overrides the partition's end, but does not split a batch. Transactional records are visible once committed, or
   * immediately with `uncommitted`.
   * @throws OFFSET_OUT_OF_RANGE, OFFSET_TRIMMED with `start` and `end`
   */
  read(
    topicId: number,
    partition: number,
    from: number,
    maxBytes: number,
    until?: number,
    {
      coldMax = batchesPerReadMax.value,
      cursor,
      isStrict = false,
      prefetched,
      recordsMax = Number.POSITIVE_INFINITY,
      uncommitted = false,
    }: ReadOptions = {},
  ): ReadResult | Promise<ReadResult> {
    const state = this.partition(topicId, partition)
    const endNow = (): number => until ?? (uncommitted ? state.next : lastStableOffset(state))
    const range = { start: state.start, end: endNow() }
    // An offset above the last stable offset is valid: the reader waits for the transaction to end.
    checkRange({ start: state.start, end: until ?? state.next }, from)
    const entries: IndexEntry[] = []
    let bytes = 0
    let records = 0
    let uncached = 0
    // The end of a possible trailing hole, which no later batch would reveal.
    let holeTo: number | undefined = range.end
    if (from < range.end)
      for (const entry of this.entriesFrom(state, from, cursor)) {
        if (entry.base >= range.end) break
        if ((isStrict || entries.length > 0) && bytes + entry.length > maxBytes) {
          holeTo = undefined
          break
        }
        entries.push(entry)
        bytes += entry.length
        // In the first batch, only records at or past `from` count.
        records += Math.min(entry.count, entry.base + entry.span - from)
        if (
          coldMax < batchesPerReadMax.value &&
          entry.length > 0 &&
          this.cached(entry) === undefined
        )
          uncached++
        const isFull = batchesPerReadMax.isReachedBy(entries.length) || uncached >= coldMax
        if (bytes >= maxBytes || records >= recordsMax || isFull) {
          holeTo = undefined
          break
        }
        if (entry.base + entry.span >= range.end) break
      }
    const last = entries.at(-1)
    const aborted =
      uncommitted || last === undefined
        ? []
        : this.options.history.abortedIn(state, from, last.base + last.span)
    const slices = entries.map(e => prefetched?.(e) ?? this.cached(e))
    const cold = entries.filter((e, i) => slices[i] === undefined && e.length > 0)
    const { chain } = this.options.log
    const abortedFrom = this.abortedFrom(state)
    const known = { chain, from, entries, aborted, holeTo, abortedFrom, slices, gone: noneGone }
    if (cold.length === 0) return buildResult(this.options.topics, range, known)
    // Copy the cached slices, because views into the cache do not survive an await.
    slices.forEach((slice, i) => {
      slices[i] = slice?.slice()
    })
    return this.readCold(state, cold).then(({ batches, gone }) =>
      buildResult(
        this.options.topics,
        { start: state.start, end: endNow() },
        {
          ...known,
          slices: entries.map((e, i) => slices[i] ?? batches.get(e)),
          gone,
          // Compaction may have started during the read.
          abortedFrom: this.abortedFrom(state),
        },
      ),
    )
  }

  /** See {@link readRecords}. */
  readRecords(
    state: PartitionState,
    locations: readonly RecordLocation[],
  ): Promise<readonly FoundRecord[]> {
    return readRecords(this.options, state, locations)
  }

  /** The offset from which holes can only come from removed aborted batches, not from compaction. */
  private abortedFrom(state: PartitionState): number {
    const topic = this.options.topics.byId.get(state.topicId)
    // A snapshot omits aborted batches, so a restored partition has their holes without having seen a transaction.
    const mayHaveAborts = state.transactions !== undefined || topic?.restore !== undefined
    return topic !== undefined && mayHaveAborts && !cleanupPolicy(topic).compact
      ? compactedEnd(state)
      : Number.POSITIVE_INFINITY
  }

  /** The indexed lost ranges that overlap `[from, to)`. Corrupt batches are detected only when they are read. */
  lostBetween(topicId: number, partition: number, from: number, to: number): readonly GapItem[] {
    const { log, topics } = this.options
    const state = this.partition(topicId, partition)
    const first = Math.max(from, state.start)
    const gaps: GapItem[] = []
    for (const entry of topics.entriesFrom(state, first)) {
      if (entry.base >= to) break
      if (entry.length === 0) addLoss(gaps, entry, state.start, log.chain)
    }
    return gaps
  }

  /**
   * Whether the log has lost the batch at this offset. A deleted batch is not lost. The cache can outlive a sealed
   * segment, so it is trusted only for the open one. The scope `entry` includes all batches of its log entry.
   * @throws the log's error if the batch is unavailable
   */
  async isLost(state: PartitionState, offset: number, scope: 'batch' | 'entry'): Promise<boolean> {
    const { log, topics } = this.options
    const [entry] = topics.entriesFrom(state, offset)
    if (entry === undefined || entry.base > offset || entry.length === 0) return false
    if (entry.lsn >= lastSegment(log.chain).start && this.cached(entry) !== undefined) return false
    if (scope === 'entry') {
      const read = () => log.readNext(lsn(entry.lsn), lsn(entry.lsn + 1), 1)
      const [item] = await readWithRefresh(log, read)
      return item?.kind === 'gap' && item.gap === 'lost'
    }
    const { batches, gone } = await this.readCold(state, [entry])
    return !batches.has(entry) && !gone.has(entry)
  }

  /** The first batch from this offset on, unless it is in the tail cache. */
  uncachedAt(state: PartitionState, offset: number): IndexEntry | undefined {
    const [first] = this.options.topics.entriesFrom(state, offset)
    return first === undefined || this.options.cache.has(first.lsn, first.start) ? undefined : first
  }

  private entriesFrom(
    state: PartitionState,
    from: number,
    cursor: ReadOptions['cursor'],
  ): Iterable<IndexEntry> {
    const { topics } = this.options
    return cursor === undefined ? topics.entriesFrom(state, from) : cursor.from(topics, state, from)
  }

  /** The partition as of an applied position. @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION if it did not exist then */
  past(topicId: number, partition: number, position: number): PastRange {
    const state = this.partition(topicId, partition)
    const topic = this.options.topics.byId.get(topicId) as TopicState
    return pastRange(this.options, topic, state, position)
  }

  /**
   * Resolves a start position to an offset, in the current partition or as of `past`. With `past`, a symbolic position
   * may resolve to an offset that has since been deleted.
   * @throws OFFSET_OUT_OF_RANGE, OFFSET_TRIMMED for an explicit offset outside the partition
   */
  offsetAt(
    topicId: number,
    partition: number,
    at: OffsetSpec,
    past?: PastRange,
  ): number | Promise<number> {
    const state = this.partition(topicId, partition)
    const { start, end } = past ?? { start: state.start, end: lastStableOffset(state) }
    if (at === 'beginning') return start
    if (at === 'end') return end
    if (typeof at === 'number') {
      checkRange({ start: Math.min(state.start, end), end: past?.end ?? state.next }, at)
      return at
    }
    if ('last' in at)
      return Math.max(start, shiftOffset(this.options.topics.jumpsOf(state), end, -at.last))
    if (past === undefined) return this.offsetAtTime(state, at.timestamp)
    return this.offsetAtTimePast(state, at.timestamp, past)
  }

  private async offsetAtTimePast(
    state: PartitionState,
    timestamp: number,
    { start, end, compacted, open }: PastRange,
  ): Promise<number> {
    const scope = { state, end, uncommitted: false, hidden: open }
    const match = (await this.times.first(scope, timestamp))?.offset ?? end
    // Removed records may have included an earlier match. Start before them, so that the gap is reported.
    const removed = compacted === true ? this.times.firstRemoved(state, timestamp) : undefined
    const found = Math.min(match, removed ?? end)
    return found <= state.start ? start : found
  }

  private async offsetAtTime(state: PartitionState, timestamp: number): Promise<number> {
    const end = lastStableOffset(state)
    return (await this.times.first({ state, end, uncommitted: false }, timestamp))?.offset ?? end
  }

  /**
   * The first remaining record at or after the time, or the one with the largest timestamp; undefined if there is none.
   * Records of open and aborted transactions count only with `uncommitted`.
   */
  recordAtTime(
    state: PartitionState,
    time: number | 'newest',
    uncommitted: boolean,
  ): Promise<TimedOffset | undefined> {
    const scope = { state, end: uncommitted ? state.next : lastStableOffset(state), uncommitted }
    return time === 'newest' ? this.times.newest(scope) : this.times.first(scope, time)
  }

  private cached(entry: IndexEntry): Uint8Array | undefined {
    if (entry.length === 0) return undefined
    return this.options.cache.slice(entry.lsn, entry.start, entry.length)
  }

  /** Reads uncached batches, from runs as far as there are any. */
  private readCold(state: PartitionState, entries: readonly IndexEntry[]): Promise<ColdRead> {
    const { cache, cachesAfter, log } = this.options
    if (!isInRun(log.runs, entries[0] as IndexEntry)) return this.readLocated(state, entries)
    return readWithRefresh(log, () => readRunBatches(log.runs, state, entries)).then(
      async batches => {
        const omitted = entries.filter((_, i) => batches[i] === undefined)
        const found = await this.readLocated(state, omitted)
        if (entries.length >= replayBatchesMin) await yieldIfNeeded('background')
        const after = cachesAfter?.() ?? Infinity
        entries.forEach((entry, i) => {
          const batch = batches[i]
          if (batch === undefined) return
          found.batches.set(entry, batch)
          if (entry.timestamp > after) cache.putBatch(entry, batch)
        })
        return found
      },
    )
  }

  /** Reads uncached batches by their locations. One that is relocated concurrently is read again from its new one. */
  private async readLocated(
    state: PartitionState,
    entries: readonly IndexEntry[],
  ): Promise<ColdRead> {
    const { cache, cachesAfter, onCorruption, onTrimmed, sync } = this.options
    const found: ColdRead = { batches: new Map(), gone: new Map() }
    let pending = entries.map(entry => ({ requested: entry, current: entry }))
    for (let moves = 0; pending.length > 0; moves++) {
      const slices = await this.joined.read(pending.map(({ current }) => current))
      // The broker that trimmed the log has applied the command that freed it, but this broker may be lagging.
      if (slices.some(slice => isMissing(slice) && slice.trimmed)) await sync()
      pending = pending.flatMap(({ requested, current }, i) => {
        const slice = slices[i] as Uint8Array | MissingBatch
        if (!isMissing(slice)) {
          found.batches.set(requested, slice)
          if (current.timestamp > (cachesAfter?.() ?? Infinity)) cache.putBatch(current, slice)
          return []
        }
        const { topicId, start } = state
        const isTrimmed =
          !this.options.topics.byId.has(topicId) || requested.base + requested.span <= start
        const indexed = isTrimmed ? undefined : this.options.topics.at(state, requested.base)
        if (indexed === undefined) found.gone.set(requested, isTrimmed ? 'trimmed' : 'removed')
        else if (
          moves < relocationsMax &&
          (indexed.lsn !== current.lsn || indexed.start !== current.start)
        )
          return [{ requested, current: indexed }]
        else if (slice.trimmed && onTrimmed !== undefined) onTrimmed(current.lsn)
        else onCorruption(current.lsn, slice.detail)
        return []
      })
    }
    return found
  }
}

/** Copies a synchronous result out of the tail cache, so that it can outlive the current event loop iteration. */
export function detachFromCache(
  reading: ReadResult | Promise<ReadResult>,
): ReadResult | Promise<ReadResult> {
  if (reading instanceof Promise) return reading
  const items = reading.items.map(item =>
    item.kind === 'gap' ? item : { ...item, batch: new Uint8Array(item.batch) },
  )
  return { ...reading, items }
}

/** @throws UNKNOWN_PARTITION */
export function partitionOf(topic: TopicState, partition: number): PartitionState {
  const state = topic.partitions[partition]
  if (state === undefined)
    throw new LogloomError(
      'UNKNOWN_PARTITION',
      `partition ${partition} does not exist: ${topic.name} has ${pluralize(topic.partitions.length, 'partition')}`,
      { topic: topic.name, limit: topic.partitions.length, actual: partition },
    )
  return state
}

/** The requested offsets `[start, end)`. */
interface Range {
  readonly start: number
  readonly end: number
}

function checkRange({ start, end }: Range, offset: number): void {
  const details = { start, end, actual: offset }
  if (offset > end)
    throw new LogloomError(
      'OFFSET_OUT_OF_RANGE',
      `offset ${offset} is beyond the end ${end}`,
      details,
    )
  if (offset < start)
    throw new LogloomError(
      'OFFSET_TRIMMED',
      `offset ${offset} is before the start ${start}`,
      details,
    )
}

/** The raw data of a read, from which its result is built. */
interface RawRead {
  readonly chain: Chain
  readonly from: number
  readonly entries: readonly IndexEntry[]
  /** One slice per entry; undefined if there is nothing to read. */
  readonly slices: readonly (Uint8Array | undefined)[]
  readonly gone: ReadonlyMap<IndexEntry, 'trimmed' | 'removed'>
  readonly aborted: readonly AbortedRange[]
  readonly holeTo: number | undefined
  readonly abortedFrom: number
}

function buildResult(topics: TopicRegistry, { start, end }: Range, found: RawRead): ReadResult {
  const { aborted, entries, from, gone, holeTo = from, slices } = found
  const items: ReadItem[] = []
  let next = from
  let bytes = 0
  const addHole = (offset: number, to: number): void => {
    const split = Math.min(Math.max(offset, found.abortedFrom), to)
    if (offset < split) items.push({ kind: 'gap', gap: 'compacted', offset, next: split })
    if (split < to) items.push({ kind: 'gap', gap: 'aborted', offset: split, next: to })
  }
  entries.forEach((entry, i) => {
    const batch = slices[i]
    const { base, span } = entry
    if (base > next) addHole(next, base)
    next = base + span
    if (entry.length === 0) {
      addLoss(items, entry, from, found.chain)
      return
    }
    if (batch === undefined) {
      const gap = gone.get(entry) ?? 'lost'
      const offset = Math.max(base, from)
      if (gap === 'removed') addHole(offset, next)
      else items.push({ kind: 'gap', gap, offset, next })
      return
    }
    if (isAborted(batch, base, aborted)) {
      const before = items.at(-1)
      const extendsGap = before?.kind === 'gap' && before.gap === 'aborted' && before.next === base
      const offset = extendsGap ? before.offset : Math.max(base, from)
      items.splice(extendsGap ? -1 : items.length, 1, { kind: 'gap', gap: 'aborted', offset, next })
      return
    }
    bytes += batch.length
    items.push(batchItem(entry, batch, topics.appendTime(entry)))
  })
  if (next < holeTo) {
    addHole(next, holeTo)
    next = holeTo
  }
  return { items, next, start, end, bytes }
}

export function batchItem(
  entry: IndexEntry,
  batch: Uint8Array,
  timestamp = entry.timestamp,
): Exclude<ReadItem, GapItem> {
  const { base, count, effectLsn, span } = entry
  return { kind: 'batch', offset: base, span, count, lsn: effectLsn, timestamp, batch }
}

/** Adds the gap of an index entry without bytes. */
function addLoss(items: ReadItem[], entry: IndexEntry, from: number, chain: Chain): void {
  const next = entry.base + entry.span
  const last = items.at(-1)
  if (continuesLoss(entry) && last?.kind === 'gap' && last.gap === 'lost') {
    items[items.length - 1] = { ...last, next }
    return
  }
  const cause = isPowerCut(entry, chain) ? ({ cause: 'power-cut' } as const) : {}
  const size = isShortJump(entry) && ({ shortJump: true } as const)
  const offset = Math.max(entry.base, from)
  items.push({ kind: 'gap', gap: 'lost', offset, next, ...cause, ...size })
}
