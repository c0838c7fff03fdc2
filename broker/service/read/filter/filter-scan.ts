// One bounded step of a filtered read: finds the matching records in a range of offsets.
//
// Guarantees: each offset before the result's `next` is a match, is in a reported gap, or has no matching record.
// Aborted and compacted offsets are not reported, unless compaction has passed the position of a point-in-time read.

import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import type { StateView } from '../../../core/api.ts'
import type { PastResult } from '../../../core/engine/read/past-read.ts'
import type { GapItem } from '../../../core/engine/read/read-result.ts'
import { detachFromCache } from '../../../core/engine/read/reader.ts'
import type { LocatedRecord, RecordLocation } from '../../../core/engine/read/record-reads.ts'
import { endOf } from '../../../core/state/topics/topics.ts'
import type { ReportedGap } from '../items.ts'
import type { KeyIndexes } from '../key-index/key-indexes.ts'
import { type BatchItem, type DecodedBatch, DecodedBatches } from './decoded-batches.ts'
import type { FieldHashes, HashCache } from './hash-cache.ts'
import { findCandidates, type ScanTarget } from './key-candidates.ts'
import type { LongScans } from './long-scans.ts'
import type { RecentRecords } from './recent-records.ts'
import { absentHash, hashField } from './record-filter.ts'

/** What the scans of a broker share. */
export interface ScanSources {
  readonly broker: Pick<StateView, 'read' | 'asOf' | 'entriesFrom' | 'shiftOffset'>
  readonly indexes: Pick<KeyIndexes, 'of'> | undefined
  readonly batches: DecodedBatches
  readonly records: RecentRecords
  readonly hashes: HashCache
  readonly longScans: LongScans
  /** The reads in flight, by their batch or by their page of the hash cache. They never reject. */
  readonly scans: Map<string, Promise<void>>
}

export type { ScanTarget }

export interface ScanRange {
  readonly from: number
  readonly to: number
  /** Soft limits for the matches and for the batches that are read. */
  readonly maxBytes: number
  readonly scanBytesMax: number
  /** True if the offsets were written while the subscriber waited, so that their batches were decoded for all. */
  readonly isLive?: boolean
}

/** Matching records of one stored batch. Their offset deltas are relative to that batch. */
export interface Matches {
  readonly kind: 'matches'
  readonly source: Pick<DecodedBatch, 'offset' | 'lsn' | 'timestamp' | 'isCompressed'>
  readonly records: BatchRecord[]
}

export interface ScanResult {
  readonly parts: readonly (Matches | ReportedGap)[]
  readonly next: number
  /** The bytes that count toward the reader's quota. */
  readonly scannedBytes: number
  /** See {@link PastResult}. */
  readonly compacted: boolean
}

/** As for the batches of an unfiltered read. */
const partsMax = 512
/** Bounds a step through offsets that have no batches to decode, such as aborted ones. */
const readsMax = 64
const recordOverheadBytes = 16

/** `from` MUST be below `to`. @throws the errors of {@link StateView.read}, and UNSUPPORTED_CODEC */
export function scan(
  sources: ScanSources,
  target: ScanTarget,
  range: ScanRange,
): Promise<ScanResult> {
  return new FilterScan(sources, target, range).run()
}

class FilterScan implements ScanResult {
  readonly parts: (Matches | ReportedGap)[] = []
  next: number
  scannedBytes = 0
  compacted = false
  private readonly sources: ScanSources
  private readonly target: ScanTarget
  private readonly range: ScanRange
  /** A point-in-time read sees other transactions, and must report compaction. */
  private readonly hashes: FieldHashes | undefined
  /** Bounds the time of a step, which the quota's count does not. */
  private decodedBytes = 0
  private matchedBytes = 0
  /** The matching records and their headers. */
  private matchedElements = 0
  private reads = 0

  constructor(sources: ScanSources, target: ScanTarget, range: ScanRange) {
    this.sources = sources
    this.target = target
    this.range = range
    this.next = range.from
    this.hashes = target.past ? undefined : sources.hashes.of(target.state, target.filter.field)
  }

  async run(): Promise<ScanResult> {
    const { hashes, range, target } = this
    const { state } = target
    const { indexes, longScans, scans } = this.sources
    const isKeyHistory = range.isLive !== true && target.filter.key !== undefined
    const isIndexed = isKeyHistory && indexes?.of(state) !== undefined
    for (let steps = 0; this.next < range.to && !this.isFull && this.reads < readsMax; steps++) {
      // The first step is all that a live record needs, and the caller's time slice covers it.
      const wait = steps === 0 ? undefined : yieldIfNeeded()
      if (wait !== undefined) await wait
      if (isIndexed && (await this.readIndexed())) continue
      if (this.next < state.start) this.addGap('trimmed', Math.min(state.start, range.to))
      else if (hashes === undefined) await this.read(range.to)
      else {
        const { from, to, isScanned } = hashes.find(target.filter.hash, this.next, range.to)
        this.next = from
        if (from === to) continue
        const key = isScanned ? this.nextBatchKey() : undefined
        const cached = key === undefined ? undefined : this.sources.batches.get(key, from)
        if (cached === undefined) {
          const shared = key ?? hashes.pageKey(from)
          await (scans.get(shared) ??
            this.readForAll(shared, isScanned ? to : hashes.unscannedEnd(from, to)))
          continue
        }
        if (range.isLive !== true) this.count(cached)
        this.select(cached, to)
      }
    }
    if (isKeyHistory && !isIndexed) longScans.add(target, this.scannedBytes - this.matchedBytes)
    return this
  }

  /** Reads the next candidates of the key index. @returns false if the next offset has to be scanned */
  private async readIndexed(): Promise<boolean> {
    const { range, sources, target } = this
    const { past, state } = target
    const lookup = { from: this.next, to: range.to, limit: partsMax, isBackward: false }
    const candidates = await findCandidates(sources, target, lookup)
    if (candidates === undefined || this.next < state.start) return false
    const locations = this.withinLimits(candidates.locations)
    // Only a read of the batch hides the transactions that were open at a past position.
    const usesExtents = past === undefined || state.transactions === undefined
    const extents = usesExtents ? locations.filter(({ start }) => start > 0) : []
    const records = extents.length === 0 ? [] : await sources.records.read(state, extents)
    let index = 0
    for (const location of locations) {
      const { offset, length } = location
      const found = location === extents[index] ? records[index++] : undefined
      if (offset < this.next) continue
      this.next = offset
      if (this.isFull || this.reads >= readsMax || offset < state.start) return true
      if (found === undefined || found === 'unverified') {
        await this.readNextBatch(length === 0)
        continue
      }
      this.count({ bytes: length, quotaBytes: length })
      if (found !== 'aborted') this.selectRecord(found)
      this.next = offset + 1
    }
    const next = candidates.locations[locations.length]?.offset ?? candidates.to
    if (!this.isFull) this.next = Math.max(this.next, next)
    return true
  }

  private withinLimits(locations: readonly RecordLocation[]): readonly RecordLocation[] {
    const { maxBytes, scanBytesMax } = this.range
    let bytes = Math.min(maxBytes - this.matchedBytes, scanBytesMax - this.decodedBytes)
    const last = locations.findIndex(({ length }) => (bytes -= length) <= 0)
    return last < 0 ? locations : locations.slice(0, last + 1)
  }

  /** Reads at least the next offset, or all of its batch. A gap is reported whole, as by a scan. */
  private async readNextBatch(isWhole: boolean): Promise<void> {
    const { batches, broker } = this.sources
    const { past, state } = this.target
    const key = past === undefined && !isWhole ? this.nextBatchKey() : undefined
    const cached = key === undefined ? undefined : batches.get(key, this.next)
    let to = this.next + 1
    if (cached?.records !== undefined) {
      this.count({ bytes: recordOverheadBytes, quotaBytes: recordOverheadBytes })
      return this.select(cached, to)
    }
    for (const entry of broker.entriesFrom(state, this.next)) {
      if (entry.base > this.next && (entry.base > to || entry.length > 0)) break
      to = endOf(entry)
    }
    await this.read(Math.min(to, this.range.to))
  }

  private selectRecord({ record, ...batch }: LocatedRecord): void {
    if (this.target.filter.matchesRecord(record))
      this.addMatch({ ...batch, isCompressed: false }, record)
  }

  private addMatch(source: Matches['source'], record: BatchRecord): void {
    const last = this.parts.at(-1)
    this.matchedElements += 1 + record.headers.length
    // Each part becomes a batch, which has to be within the limit.
    const fits = this.matchedElements <= wireLimits.batchElementsMax
    if (fits && last?.kind === 'matches' && last.source.offset === source.offset)
      last.records.push(record)
    else this.parts.push({ kind: 'matches', source, records: [record] })
    this.matchedBytes += sizeOf(record)
  }

  /** Undefined if no batch has the next offset. */
  private nextBatchKey(): string | undefined {
    const { state } = this.target
    const [entry] = this.sources.broker.entriesFrom(state, this.next)
    if (entry === undefined || entry.base > this.next || entry.length === 0) return undefined
    return DecodedBatches.keyOf(state, entry.base, entry.count)
  }

  private get isFull(): boolean {
    return this.hasEnoughMatches || this.decodedBytes >= this.range.scanBytesMax
  }

  private get hasEnoughMatches(): boolean {
    return (
      this.matchedBytes >= this.range.maxBytes ||
      this.matchedElements >= wireLimits.batchElementsMax ||
      this.parts.length >= partsMax
    )
  }

  /** Other scans with this key wait for its results, instead of reading the same batches. */
  private async readForAll(key: string, to: number): Promise<void> {
    const { scans } = this.sources
    const { promise: done, resolve: onDone } = Promise.withResolvers<void>()
    scans.set(key, done)
    try {
      await this.read(to)
    } finally {
      scans.delete(key)
      onDone()
    }
  }

  private async read(to: number): Promise<void> {
    const { broker, batches } = this.sources
    const { past, state } = this.target
    const { topicId, partition } = state
    const { maxBytes, scanBytesMax } = this.range
    // Reads grow while few records match, so that little is read in vain if many do.
    const bytes = Math.min(Math.max(maxBytes, this.decodedBytes), scanBytesMax - this.decodedBytes)
    this.reads++
    let read: PastResult = await detachFromCache(
      broker.read(topicId, partition, this.next, bytes, to),
    )
    if (past !== undefined)
      read = broker.asOf(topicId, partition, past.asOf, { ...read, end: past.end })
    this.compacted ||= read.compacted === true
    for (const item of read.items) {
      if (item.kind === 'gap') this.skip(item)
      else if (!this.skipOthers(item, to)) {
        do {
          const wait = yieldIfNeeded()
          if (wait !== undefined) await wait
          const decoded = await batches.decode(state, item, this.next)
          this.count(decoded)
          this.select(decoded, to)
        } while (this.next < Math.min(item.offset + item.span, to) && !this.isFull)
      }
      if (this.isFull) return
    }
  }

  private count({ bytes, quotaBytes }: Pick<DecodedBatch, 'bytes' | 'quotaBytes'>): void {
    this.decodedBytes += bytes
    this.scannedBytes += quotaBytes
  }

  /** Skips a batch between two candidates without decoding it. @returns false if it may have a match */
  private skipOthers({ batch, offset, span }: BatchItem, limit: number): boolean {
    const to = Math.min(offset + span, limit)
    if (this.hashes?.find(this.target.filter.hash, this.next, to).from !== to) return false
    this.count({ bytes: batch.length, quotaBytes: batch.length })
    this.next = to
    return true
  }

  private skip({ gap, next, cause }: GapItem): void {
    const to = Math.min(next, this.range.to)
    if (gap === 'lost' || gap === 'trimmed') this.addGap(gap, to, cause)
    else if (gap === 'compacted' && this.compacted) this.addGap(gap, to)
    else this.hashes?.fill(this.next, to, absentHash)
    this.next = to
  }

  private select(source: DecodedBatch, limit: number): void {
    const { filter } = this.target
    const { offset: base, records } = source
    const to = Math.min(source.to, limit)
    if (records === undefined) {
      this.addGap('corrupt', to)
      return
    }
    for (let i = records.indexOf(this.next - base); i < records.length; i++) {
      const offset = base + records.offsetDeltaAt(i)
      if (offset >= to) break
      if (offset > this.next) this.skipRemoved(offset)
      this.next = offset + 1
      const hash = hashField(filter.field, records, i)
      this.hashes?.set(offset, hash)
      if (hash !== filter.hash || !filter.matches(records, i)) continue
      this.addMatch(source, records.at(i))
      if (this.hasEnoughMatches) return
    }
    if (to > this.next) this.skipRemoved(to)
  }

  private skipRemoved(next: number): void {
    this.skip({ kind: 'gap', gap: 'compacted', offset: this.next, next })
  }

  /** A `compacted` gap extends over records that do not match, which bounds the number of gaps. */
  private addGap(gap: ReportedGap['gap'], next: number, cause?: GapItem['cause']): void {
    const last = this.parts.at(-1)
    if (gap === 'compacted' && last?.kind === 'gap' && last.gap === gap)
      this.parts[this.parts.length - 1] = { ...last, next }
    else this.parts.push({ kind: 'gap', gap, offset: this.next, next, ...(cause && { cause }) })
    this.next = next
  }
}

function sizeOf({ key, value, headers }: BatchRecord): number {
  let bytes = recordOverheadBytes + (key?.length ?? 0) + (value?.length ?? 0)
  for (const [name, content] of headers) bytes += name.length + content.length
  return bytes
}
