// One partition's part of a search step: scans batches in either direction, and collects matches and gaps.
//
// A step may find more matches than its page holds. The range that is left then resumes at the first match that was not
// returned, and nothing beyond that is reported, so each match and each gap appears in exactly one page.

import type { BatchRecord } from '../../../../wire/batches/batch-body.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type DecodedFields, hasSchema } from '../../../../wire/schemas.ts'
import type { SearchGap } from '../../../../wire/search.ts'
import { headerMemoryBytes } from '../../../core/batches/batch-part.ts'
import { walkStored } from '../../../core/batches/stored-batch.ts'
import type { OffsetRange } from '../../../core/engine/read/batch-window.ts'
import { endOf, type IndexEntry, type PartitionState } from '../../../core/state/topics/topics.ts'
import type { RecordFilter } from '../filter/record-filter.ts'
import { chunkLength, type TextMatcher } from './text-matcher.ts'

export interface Match extends Omit<BatchRecord, 'offsetDelta'> {
  readonly scan: PartitionScan
  readonly offset: number
  readonly bytes: number
  /** The number of the partition's records that the step scanned before this one. */
  index: number
  /** Sorts a page by timestamp, without reordering a partition. */
  rank: number
}

export interface ScanOptions {
  readonly isReverse: boolean
  readonly limit: number
  readonly matcher: TextMatcher | undefined
  /** Selects one key. */
  readonly filter?: RecordFilter | undefined
  /** Undefined if the topic has no schemas. */
  readonly decode:
    | ((records: Match[]) => AsyncIterable<readonly [Match, DecodedFields, ...unknown[]]>)
    | undefined
}

/** A stored batch, or the reason why it has no records. */
export type BatchSource = Uint8Array | 'trimmed' | 'compacted' | 'aborted' | 'lost'

/** A step scans only this many offsets of a larger batch. A compressed one may hold millions of records. */
const batchRecordsMax = 50_000
/** It ends earlier if the copies of its candidates take this much memory. */
const candidateBytesMax = 32 << 20

/** The records of a batch that may match. */
interface Candidates {
  readonly records: Match[]
  /** The scanned offsets `[from, to)`, and the number of their records. */
  readonly from: number
  readonly to: number
  readonly count: number
}

/** The approximate memory of a record's copy. */
export function memoryBytes({ bytes, headers }: Pick<Match, 'bytes' | 'headers'>): number {
  return bytes + headerMemoryBytes * headers.length
}

export class PartitionScan implements OffsetRange {
  readonly state: PartitionState
  /** The offsets that are left. */
  from: number
  to: number
  scanned = 0
  private readonly range: OffsetRange
  private readonly options: ScanOptions
  private gaps: SearchGap[] = []
  private matches = 0
  private rank = Number.NEGATIVE_INFINITY
  private isRewound = false
  private isWithinBatch = false

  constructor(range: OffsetRange, options: ScanOptions) {
    this.range = range
    this.state = range.state
    this.from = range.from
    this.to = range.to
    this.options = options
  }

  /** True if further matches could not be in the page. */
  get isFull(): boolean {
    return this.isWithinBatch || this.matches > this.options.limit
  }

  /** Scans the next batch in the direction of the search. `read` gets the first offset that is wanted. */
  async scan(
    entry: IndexEntry,
    read: (from: number) => BatchSource | Promise<BatchSource>,
  ): Promise<readonly Match[]> {
    const { isReverse } = this.options
    if (!isReverse) this.skipTrimmed()
    let from = Math.max(this.from, entry.base, this.state.start)
    let to = Math.min(this.to, endOf(entry))
    if (from >= to) return []
    const batch = await read(from)
    if (batch instanceof Uint8Array && Math.min(entry.count, to - from) > batchRecordsMax) {
      this.isWithinBatch = true
      if (isReverse) from = to - batchRecordsMax
      else to = from + batchRecordsMax
    }
    let matches: readonly Match[] = []
    if (batch === 'lost' || batch === 'trimmed') this.addGap(batch, from, to)
    else if (batch instanceof Uint8Array)
      try {
        const found = await this.findCandidates(batch, entry.base, from, to)
        this.isWithinBatch ||= found.from > from || found.to < to
        from = found.from
        to = found.to
        matches = await this.search(found)
      } catch (error) {
        if (!(error instanceof LogloomError)) throw error
        if (error.code === 'BATCH_CORRUPT') this.addGap('corrupt', from, to, error.message)
        else if (error.code === 'UNSUPPORTED_CODEC')
          this.addGap('unsupported', from, to, error.message)
        else throw error
      }
    if (isReverse) this.to = from
    else this.from = to
    return matches
  }

  /** Call when the range has no more batches. */
  finish(): void {
    this.skipTrimmed()
    if (this.options.isReverse) this.to = this.from
    else this.from = this.to
  }

  /** Passes over offsets that have no match. */
  skipTo(offset: number): void {
    if (this.options.isReverse) this.to = offset
    else {
      this.skipTrimmed()
      this.from = Math.max(this.from, offset)
    }
  }

  /** Call in order for the matches that are not returned. */
  rewind({ index, offset }: Match): void {
    if (this.isRewound) return
    this.isRewound = true
    this.scanned = index
    this.from = this.options.isReverse ? this.range.from : offset
    this.to = this.options.isReverse ? offset + 1 : this.range.to
    this.gaps = this.gaps.filter(gap => gap.next <= this.from || gap.offset >= this.to)
  }

  /** Adjacent gaps of one type are merged, and so are all undecodable records. */
  mergedGaps(): readonly SearchGap[] {
    const latest = new Map<SearchGap['type'], number>()
    const merged: SearchGap[] = []
    for (const gap of this.gaps.sort((a, b) => a.offset - b.offset)) {
      const at = latest.get(gap.type) ?? -1
      const last = merged[at]
      if (last?.records !== undefined)
        merged[at] = { ...last, next: gap.next, records: last.records + 1 }
      else if (last?.next === gap.offset) merged[at] = { ...last, next: gap.next }
      else latest.set(gap.type, merged.push(gap) - 1)
    }
    return merged
  }

  /** If they do not all fit in memory, it scans only the start of the range, or its end in a reverse search. */
  private async findCandidates(
    batch: Uint8Array,
    base: number,
    first: number,
    end: number,
  ): Promise<Candidates> {
    const { decode, filter, isReverse, matcher } = this.options
    const records: Match[] = []
    const unreadable: number[] = []
    let [from, to, count, skipped, held] = [first, end, 0, 0, 0]
    await walkStored(batch, {
      from: from - base,
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      visit: (record, bytes) => {
        const offset = base + record.offsetDelta
        if (offset >= to) return false
        const size = memoryBytes({ bytes, headers: record.headers })
        // Large and encoded records are matched later, because that is asynchronous.
        const isDeferred = size > chunkLength || (decode !== undefined && hasSchema(record))
        const hasKey = filter?.matchesRecord(record) !== false
        if (hasKey && (matcher === undefined || isDeferred || matcher.matches(record))) {
          if (records.length > 0 && held + size > candidateBytesMax) {
            if (!isReverse) {
              to = offset
              return false
            }
            ;[from, skipped, held, records.length] = [offset, count, 0, 0]
          }
          held += size
          records.push(this.copyOf(record, offset, bytes, count - skipped))
        }
        count++
        return true
      },
      visitWithoutHeaders: ({ offsetDelta }) =>
        base + offsetDelta < to && unreadable.push(base + offsetDelta) > 0,
    })
    for (const offset of unreadable.filter(each => each >= from)) {
      this.addGap(
        'corrupt',
        offset,
        offset + 1,
        'the record has too many headers (decodedElementsMax)',
      )
    }
    return { records, from, to, count: count - skipped }
  }

  private async search({ records: candidates, count }: Candidates): Promise<Match[]> {
    const { decode, isReverse, limit, matcher } = this.options
    if (isReverse) candidates.reverse()
    const matches: Match[] = []
    const records =
      matcher !== undefined && decode !== undefined && candidates.length > 0
        ? decode(candidates)
        : candidates.slice(0, matcher === undefined ? limit + 1 : undefined).map(each => [each])
    for await (const [match, decoded] of records as AsyncIterable<[Match, DecodedFields?]>) {
      const size =
        memoryBytes(match) + (decoded?.key?.json?.length ?? 0) + (decoded?.value?.json?.length ?? 0)
      const isMatch =
        size > chunkLength
          ? await matcher?.matchesSliced(match, decoded)
          : matcher?.matches(match, decoded)
      if (isMatch === false) {
        const error = decoded?.value?.error ?? decoded?.key?.error
        if (error !== undefined) this.addGap('undecodable', match.offset, match.offset + 1, error)
        continue
      }
      match.index = this.scanned + (isReverse ? count - 1 - match.index : match.index)
      this.rank = Math.max(this.rank, isReverse ? -match.timestamp : match.timestamp)
      match.rank = this.rank
      matches.push(match)
      if (++this.matches > limit) break
    }
    this.scanned += count
    return matches
  }

  private copyOf(record: BatchRecord, offset: number, bytes: number, index: number): Match {
    const { headers, key, timestamp, value } = record
    return {
      scan: this,
      offset,
      timestamp,
      key: key && Buffer.from(key),
      value: value && Buffer.from(value),
      headers: headers.map(([name, content]) => [
        name,
        content.length === 0 ? content : Buffer.from(content),
      ]),
      bytes,
      index,
      rank: 0,
    }
  }

  private skipTrimmed(): void {
    const start = Math.min(this.state.start, this.to)
    if (start <= this.from) return
    this.addGap('trimmed', this.from, start)
    this.from = start
  }

  private addGap(type: SearchGap['type'], offset: number, next: number, reason?: string): void {
    const { partition } = this.state
    const records = type === 'undecodable' ? { records: 1 } : {}
    this.gaps.push({ type, partition, offset, next, ...records, ...(reason && { reason }) })
  }
}
