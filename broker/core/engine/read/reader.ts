// Reads one partition's batches: from the index to the tail cache, or to scattered log slices on a cache miss
// (architecture.md 5.2). Uncached reads that start together are joined (joined-reads.ts).
//
// Batches read from the log are verified against their CRC. A corrupt batch is reported as a `lost` gap, never skipped
// silently.

import { lastSegment } from '../../../../loglets/chain.ts'
import { lsn } from '../../../../loglets/contract.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import { shiftOffset } from '../../state/topics/offset-jumps.ts'
import { type PastRange, pastRange } from '../../state/topics/past.ts'
import {
  type IndexEntry,
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../state/topics/topics.ts'
import { isMissing, type MissingBatch } from './batch-reads.ts'
import { JoinedReads } from './joined-reads.ts'
import { PlannedReads } from './planned-reads.ts'
import type { PlanSources } from './read-plan.ts'
import {
  addLoss,
  allocate,
  batchesPerReadMax,
  type GapItem,
  type MissingCause,
  type ReadResult,
  ResultBuilder,
} from './read-result.ts'
import { readWithRefresh } from './read-with-refresh.ts'
import { type FoundRecord, type RecordLocation, readRecords } from './record-reads.ts'
import { isInRun, readRunBatches } from './run-reads.ts'
import { type TimedOffset, TimeSearch } from './time-search.ts'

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

/** The result of an uncached read. */
type ColdRead = Map<IndexEntry, Uint8Array | MissingCause>

/** A reader at the tail seldom gets this many batches, and gains nothing if fewer are merged. */
const mergedBatchesMin = 8
/** How many times a read follows a relocated batch. The cleaner cannot relocate it more often during one read. */
const relocationsMax = 10
/** A read of so many sorted batches is taken for a part of a replay. */
const replayBatchesMin = 32

export interface ReadOptions {
  /** Merge small batches (merge.ts). */
  readonly merges?: boolean | undefined
  /** Include records of open and aborted transactions. */
  readonly uncommitted?: boolean | undefined
  /** Stop after this many records. */
  readonly recordsMax?: number | undefined
  /** Stop after this many uncached batches, which are slow to read. */
  readonly coldMax?: number | undefined
  /** Return nothing instead of a first batch that exceeds `maxBytes`. */
  readonly isStrict?: boolean | undefined
  /** Returns what the caller has of a batch, which then counts as cached. */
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
      recover: async (state, entry) =>
        (await this.readLocated(state, [entry])).get(entry) ?? 'lost',
    })
    this.times = new TimeSearch({
      ...options,
      cached: entry => this.cached(entry),
      load: async (state, entry) => {
        const cached = this.cached(entry)
        if (cached !== undefined) return new Uint8Array(cached)
        const found = (await this.readCold(state, [entry])).get(entry)
        return found instanceof Uint8Array ? found : found === 'lost' ? 'corrupt' : 'gone'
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
      isStrict = false,
      merges = false,
      prefetched,
      recordsMax = Number.POSITIVE_INFINITY,
      uncommitted = false,
    }: ReadOptions = {},
  ): ReadResult | Promise<ReadResult> {
    const state = this.partition(topicId, partition)
    const endNow = (): number => until ?? (uncommitted ? state.next : lastStableOffset(state))
    const end = endNow()
    // An offset above the last stable offset is valid: the reader waits for the transaction to end.
    checkRange({ start: state.start, end: until ?? state.next }, from)
    const entries: IndexEntry[] = []
    let bytes = 0
    let records = 0
    let uncached = 0
    // The end of a possible trailing hole, which no later batch would reveal.
    let holeTo: number | undefined = end
    if (from < end)
      for (const entry of this.options.topics.entriesFrom(state, from)) {
        if (entry.base >= end) break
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
        if (entry.base + entry.span >= end) break
      }
    const last = entries.at(-1)
    const aborted =
      uncommitted || last === undefined
        ? []
        : this.options.history.abortedIn(state, from, last.base + last.span)
    const slices = entries.map(e => prefetched?.(e) ?? this.cached(e))
    const cold = entries.filter((e, i) => slices[i] === undefined && e.length > 0)
    const build = (found?: ColdRead): ReadResult => {
      const isMerging = merges && entries.length >= mergedBatchesMin
      const result = new ResultBuilder(this.options, state, from, isMerging ? allocate : undefined)
      entries.forEach((entry, i) => result.add(entry, slices[i] ?? found?.get(entry), aborted))
      return result.finish(holeTo, endNow())
    }
    if (cold.length === 0) return build()
    // Copy the cached slices, because views into the cache do not survive an await.
    slices.forEach((slice, i) => {
      slices[i] = slice?.slice()
    })
    return this.readCold(state, cold).then(build)
  }

  /** See {@link readRecords}. */
  readRecords(
    state: PartitionState,
    locations: readonly RecordLocation[],
  ): Promise<readonly FoundRecord[]> {
    return readRecords(this.options, state, locations)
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
    return (await this.readCold(state, [entry])).get(entry) === 'lost'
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
          found.set(entry, batch)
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
    const found: ColdRead = new Map()
    let pending = entries.map(entry => ({ requested: entry, current: entry }))
    for (let moves = 0; pending.length > 0; moves++) {
      const slices = await this.joined.read(pending.map(({ current }) => current))
      // The broker that trimmed the log has applied the command that freed it, but this broker may be lagging.
      if (slices.some(slice => isMissing(slice) && slice.trimmed)) await sync()
      pending = pending.flatMap(({ requested, current }, i) => {
        const slice = slices[i] as Uint8Array | MissingBatch
        if (!isMissing(slice)) {
          found.set(requested, slice)
          if (current.timestamp > (cachesAfter?.() ?? Infinity)) cache.putBatch(current, slice)
          return []
        }
        const { topicId, start } = state
        const isTrimmed =
          !this.options.topics.byId.has(topicId) || requested.base + requested.span <= start
        const indexed = isTrimmed ? undefined : this.options.topics.at(state, requested.base)
        found.set(requested, isTrimmed ? 'trimmed' : indexed === undefined ? 'removed' : 'lost')
        if (indexed === undefined) return []
        const hasMoved = indexed.lsn !== current.lsn || indexed.start !== current.start
        if (hasMoved && moves < relocationsMax) return [{ requested, current: indexed }]
        if (slice.trimmed && onTrimmed !== undefined) onTrimmed(current.lsn)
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
  return reading instanceof Promise ? reading : copyBatches(reading)
}

export function copyBatches<R extends ReadResult>(result: R): R {
  const items = result.items.map(item =>
    item.kind === 'gap' ? item : { ...item, batch: new Uint8Array(item.batch) },
  )
  return { ...result, items }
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
