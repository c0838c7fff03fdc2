// Topics and tables as they were at one position of the log (docs/develop/sql.md, "Consistency").

import { hash } from 'node:crypto'
import { mapSliced } from '../../../../../wire/async/time-slice.ts'
import { hasCode, LogloomError } from '../../../../../wire/errors.ts'
import type {
  DecodeRequest,
  ParentCalls,
  Relation,
  ScanChunk,
  ScanFilter,
  SpellingRequest,
} from '../messages.ts'
import { decode } from './decode.ts'
import { interleave } from './interleave.ts'
import { type KeyRange, mergeRanges, type Spellings, spellingsOf } from './key-spellings.ts'
import { PartitionReader, type Source } from './partition-reader.ts'
import { findRelations, whyMissing } from './relations.ts'
import type { Requester } from './requester.ts'
import { sweepTopic } from './sweep-topic.ts'
import { TableReader } from './table-reader.ts'

/** The scans of one statement add to it. */
export interface ScanProgress {
  recordsRead: number
  /** What the scans opened so far will read at most. */
  recordsTotal: number
}

export interface ScanContext {
  readonly progress: ScanProgress
  /** A sample skips what it cannot read, and may have a table's current rows. */
  readonly isSample?: boolean | undefined
  /** The scan adds to them. */
  readonly warnings?: Set<string> | undefined
  readonly signal?: AbortSignal | undefined
}

type Chunks = AsyncGenerator<ScanChunk, void>

/** A scan divides this among its fetches. Each may exceed its share by one batch. */
const readAheadBytes = 8 << 20
const fetchesInFlightMax = 64
const fetchBytesMax = 1 << 20
/** Fetches are sized for records of this size. */
const recordBytesEstimate = 256
const sampleFetchesInFlightMax = 8
/** A smaller scan gains little from reading its partitions in log order. */
const sweptRecordsMin = 10_000
/** A request for a range of keys costs about as much as reading this many rows. */
const rangeCostRows = 16

/** The statement may not mean this topic. If it does, its scan fails too. */
const isUnavailable = (error: unknown): error is LogloomError =>
  hasCode(error, ['AUTHORIZATION_FAILED', 'UNKNOWN_TOPIC'])

export class LogView {
  readonly position: number
  private readonly request: Requester
  private readonly isPinned: boolean
  private readonly openedAt = Date.now()
  /** Each partition's start or end at the position. */
  private readonly offsets = new Map<string, readonly number[]>()
  /** The searches of a whole table that have found all its keys spelled as SQL does. */
  private readonly canonical = new Set<string>()
  /** Why a sample of the current statement is empty. */
  private sampleError: LogloomError | undefined

  /** At `asOf`, or else at a position that includes everything acknowledged so far. @throws OFFSET_OUT_OF_RANGE */
  static async open(request: Requester, asOf?: number, signal?: AbortSignal): Promise<LogView> {
    const end = (await request('snapshot', {}, signal))['position'] as number
    if (asOf === undefined || asOf <= end)
      return new LogView(request, asOf ?? end, asOf !== undefined)
    throw new LogloomError(
      'OFFSET_OUT_OF_RANGE',
      `position ${asOf} is beyond the end of the log, ${end}`,
      { start: 0, end, actual: asOf },
      { hint: 'use the position of an earlier result' },
    )
  }

  private constructor(request: Requester, position: number, isPinned: boolean) {
    this.request = request
    this.position = position
    this.isPinned = isPinned
  }

  /**
   * The topics and tables that a statement names. Without one, or with `isListing`, all that the caller may describe.
   * If names differ only in case, a statement gets at most the one that it spells exactly.
   */
  relations(
    text?: string,
    signal?: AbortSignal,
    isListing: boolean = text === undefined,
  ): Promise<Relation[]> {
    const { position, request } = this
    this.sampleError = undefined
    return findRelations({ request, position, signal }, text, isListing)
  }

  /** Replaces a statement's error about an unknown table or column with its cause, such as a missing permission. */
  async explain(error: unknown, signal?: AbortSignal): Promise<unknown> {
    if (!(error instanceof LogloomError)) return error
    const { position, request } = this
    const { sqlState, relation } = error.details
    if (typeof relation === 'string' && sqlState === '42P01')
      return (await whyMissing({ request, position, signal }, relation)) ?? error
    return sqlState === '42703' ? (this.sampleError ?? error) : error
  }

  /** The next offset of a table at the position. */
  async endOf(table: Relation, signal?: AbortSignal): Promise<number> {
    return (await this.offsetsAt(table, 'end', signal))[0] as number
  }

  /**
   * Reads ahead while the consumer is busy, until it returns. A table yields its rows, and a topic its batches. The
   * partitions take turns, so that their oldest records are read before retention deletes them.
   * @throws LOG_LOST; CONFLICT, or SQL_ERROR with `asOf`, if compaction or a trim has since removed what it needs
   */
  scan(relation: Relation, filter: ScanFilter, context: ScanContext): Chunks {
    if (context.isSample === true) return this.sample(relation, filter, context)
    return relation.isTable
      ? this.scanTable(relation, filter, context)
      : this.scanTopic(relation, filter, context)
  }

  /** See `Relation.sampleVersion`. */
  async sampleVersion(
    relation: Relation,
    signal?: AbortSignal,
  ): Promise<Relation['sampleVersion']> {
    const { denied, isTable, sizeBytes, topicId } = relation
    if (this.isPinned || denied?.includes('read')) return undefined
    try {
      const starts = await this.offsetsAt(relation, 'beginning', signal)
      const ends = await this.offsetsAt(relation, 'end', signal)
      if (isTable) return { id: `${topicId} ${starts[0]}`, end: ends[0] as number }
      // Compaction changes only the size.
      return { id: hash('sha256', JSON.stringify([topicId, sizeBytes, starts, ends])), end: 0 }
    } catch (error) {
      if (isUnavailable(error)) return undefined
      throw error
    }
  }

  /** See `ParentCalls.findSpellings`. */
  async findSpellings(
    table: Relation,
    { type, keys, isForInsert }: SpellingRequest,
    signal?: AbortSignal,
  ): Promise<string[]> {
    const search = `${table.topicId} ${isForInsert}`
    if (this.canonical.has(search)) return []
    const spellings = spellingsOf(type) as Spellings
    const byIdentity = new Map<string, string>()
    const needed: KeyRange[] = []
    await mapSliced(keys, key => byIdentity.set(spellings.identityOf(key), key))
    const fits = (count: number): boolean => count * rangeCostRows < table.recordsEstimate
    if (fits(keys.length))
      await mapSliced(keys, key => needed.push(...spellings.rangesOf(key, keys.length)))
    const ranges = needed.length > 0 && fits(needed.length) ? mergeRanges(needed) : [{}]
    const found = new Set<string>()
    let isCanonical = ranges[0]?.from === undefined
    await (await this.readerOf(table, signal)).visitKeys(ranges, !isForInsert, key => {
      if (spellings.isCanonical(key)) return
      isCanonical = false
      if ((byIdentity.get(spellings.identityOf(key)) ?? key) !== key) found.add(key)
    })
    if (isCanonical) this.canonical.add(search)
    return [...found]
  }

  /** See `ParentCalls.decode`. */
  decode(request: DecodeRequest, signal?: AbortSignal): ReturnType<ParentCalls['decode']> {
    return decode(this.request, request, signal)
  }

  private async *sample(relation: Relation, filter: ScanFilter, context: ScanContext): Chunks {
    let cause: LogloomError | undefined
    let isEmpty = true
    // A table's current rows may have other columns than those of long ago.
    const chunks =
      relation.isTable && !this.isPinned && filter.fromOffset === undefined
        ? this.scanTable(relation, filter, context)
        : this.scanTopic(relation, filter, context, error => (cause ??= error))
    try {
      for await (const chunk of chunks) {
        isEmpty = false
        yield chunk
      }
    } catch (error) {
      if (!isUnavailable(error)) throw error
      cause = error
    }
    if (isEmpty) this.sampleError ??= cause
  }

  private async *scanTopic(
    relation: Relation,
    { first, fromOffset = 0, fromTimestamp = 0, last, partitions, toOffset = Infinity }: ScanFilter,
    { isSample, progress, signal, warnings }: ScanContext,
    onGap?: Source['onGap'],
  ): Chunks {
    const timestamp = Math.min(Math.floor(fromTimestamp), Number.MAX_SAFE_INTEGER)
    const [starts, ends] = await Promise.all([
      this.offsetsAt(relation, timestamp > 0 ? { timestamp } : 'beginning', signal),
      this.offsetsAt(relation, 'end', signal),
    ])
    const wanted = partitions && new Set(partitions)
    if (timestamp > 0 && warnings !== undefined) {
      const isRead = (partition: number): boolean => wanted?.has(partition) !== false
      if (await this.isTrimmed(relation, fromOffset, isRead, signal))
        warnings.add(
          `records of ${relation.name} have been deleted since position ${this.position}, and are missing if they ` +
            'matched the condition on _timestamp; read at a newer position, or exclude them by _offset',
        )
    }
    const ranges = ends
      .map((end, partition) => {
        const from = Math.max(starts[partition] as number, fromOffset)
        return { partition, from, to: Math.min(end, toOffset) }
      })
      .filter(({ partition, from, to }) => from < to && wanted?.has(partition) !== false)
    const limit = last ?? first ?? Infinity
    const total = ranges.reduce((sum, { from, to }) => sum + Math.min(to - from, limit), 0)
    // The ranges may contain offset jumps.
    progress.recordsTotal += Math.min(total, relation.recordsEstimate)
    // Large fetches cost less CPU time, while many short partitions need many fetches in flight.
    const fetchBytes = Math.min((total / ranges.length) * recordBytesEstimate || 1, fetchBytesMax)
    const concurrency = Math.min(
      ranges.length,
      Math.floor(readAheadBytes / fetchBytes),
      isSample === true ? sampleFetchesInFlightMax : fetchesInFlightMax,
    )
    const share = Math.min(Math.floor(readAheadBytes / concurrency), fetchBytesMax)
    const maxBytes = Math.min(share, Math.max(64 << 10, limit * recordBytesEstimate))
    const source = { ...this.sourceOf(relation, signal), onGap }
    if (limit === Infinity && ranges.length > 1 && total >= sweptRecordsMin)
      yield* sweepTopic(source, ranges, progress)
    const readers = ranges.map(({ partition, from, to }) => {
      const reader = new PartitionReader(source, partition, maxBytes)
      return last === undefined ? reader.forward(from, to, limit) : reader.backward(from, to, limit)
    })
    for await (const { batches, records } of interleave(readers, concurrency)) {
      progress.recordsRead += records
      if (batches.length > 0) yield { batches }
    }
  }

  private async *scanTable(
    table: Relation,
    { first, keys, last }: ScanFilter,
    { isSample, progress, signal }: ScanContext,
  ): Chunks {
    const reader = await this.readerOf(table, signal)
    progress.recordsTotal += keys?.length ?? table.recordsEstimate
    let pages = keys === undefined ? reader.all() : reader.byKey(keys)
    if (isSample === true && keys === undefined) {
      const limit = last ?? first
      pages = limit === undefined ? reader.current() : reader.sample(limit, last !== undefined)
    }
    for await (const rows of interleave([pages], 1)) {
      progress.recordsRead += rows.length
      if (rows.length > 0) yield { rows }
    }
  }

  /** Whether records from an offset on have been deleted since the position. The broker forgets their timestamps. */
  private async isTrimmed(
    { name: topic }: Relation,
    fromOffset: number,
    isRead: (partition: number) => boolean,
    signal: AbortSignal | undefined,
  ): Promise<boolean> {
    const [then = [], now = []] = await Promise.all(
      [{ asOf: this.position }, {}].map(async fields => {
        const response = await this.request(
          'listOffsets',
          { topic, at: 'beginning', ...fields },
          signal,
        )
        return response['offsets'] as readonly { offset: number }[]
      }),
    )
    return then.some(
      ({ offset }, i) => isRead(i) && Math.max(offset, fromOffset) < (now[i]?.offset ?? 0),
    )
  }

  private async readerOf(table: Relation, signal: AbortSignal | undefined): Promise<TableReader> {
    const [[start = 0], end] = await Promise.all([
      this.offsetsAt(table, 'beginning', signal),
      this.endOf(table, signal),
    ])
    const time = this.isPinned ? 0 : this.openedAt
    const { topicId } = table
    return new TableReader({ ...this.sourceOf(table, signal), topicId, start, end, time })
  }

  private sourceOf({ name }: Relation, signal: AbortSignal | undefined): Source {
    const { isPinned, position, request } = this
    return { request, topic: name, position, isPinned, signal }
  }

  /** Starts and ends are cached, because after a trim the broker no longer knows them exactly. */
  private async offsetsAt(
    { name, topicId }: Relation,
    at: 'beginning' | 'end' | { readonly timestamp: number },
    signal: AbortSignal | undefined,
  ): Promise<readonly number[]> {
    const key = `${topicId} ${JSON.stringify(at)}`
    let offsets = this.offsets.get(key)
    if (offsets !== undefined) return offsets
    const fields = { topic: name, at, asOf: this.position }
    const response = await this.request('listOffsets', fields, signal)
    offsets = (response['offsets'] as readonly { offset: number }[]).map(({ offset }) => offset)
    if (typeof at === 'string') this.offsets.set(key, offsets)
    return offsets
  }
}
