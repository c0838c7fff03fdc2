// One reader's position in a filtered partition. It reads only the offsets that may have matches:
//
//   next          from              to            the dispatcher's next
//     |-- none ----|-- candidates ---|---- none ----|

import { compressBatch, encodeBatch } from '../../../../wire/batches/batch.ts'
import { earliestTimestamp, gzipLevel, notBefore } from '../../../core/batches/convert.ts'
import { lastStableOffset } from '../../../core/state/topics/topics.ts'
import type { ReadFormat, ReportedRead } from '../items.ts'
import type { BatchItem } from './decoded-batches.ts'
import { type Matches, type ScanSources, type ScanTarget, scan } from './filter-scan.ts'
import type { RecordFilter } from './record-filter.ts'
import type { TailDispatcher, TailSubscriber } from './tail-dispatcher.ts'

export interface CursorStart extends ScanTarget {
  readonly next: number
  /** The exclusive end offset of a read that does not follow the tail. */
  readonly until?: number | undefined
}

/** Its items are the matches, as sparse batches, and the gaps. They do not cover the offsets without matches. */
export interface FilteredRead extends ReportedRead {
  readonly scannedBytes: number
  /** Not `compacted`, with which each offset between the matches would count as removed. */
  readonly isCompacted: boolean
}

export interface CursorLimits {
  readonly maxBytes: number
  readonly scanBytesMax: number
}

/** A dispatcher, and how to leave it. */
export interface Tail {
  readonly dispatcher: TailDispatcher
  readonly leave: (subscriber: TailSubscriber) => void
}

const plainBytesMax = 4 << 20

export class FilterCursor implements TailSubscriber {
  readonly filter: RecordFilter
  next: number
  private readonly sources: ScanSources
  private readonly start: CursorStart
  private readonly tail: Tail | undefined
  private readonly onChange: () => void
  /** The offsets from this one on were written while the cursor was open. */
  private readonly liveFrom: number
  private from: number
  private to: number
  /** The client should learn that the offsets before this one are done, even if none has matched. */
  private progress = 0

  /** Use {@link FilteredReads.open}. */
  constructor(
    sources: ScanSources,
    start: CursorStart,
    tail: Tail | undefined,
    onChange: () => void,
  ) {
    this.sources = sources
    this.start = start
    this.tail = tail
    this.onChange = onChange
    this.filter = start.filter
    this.next = start.next
    this.from = start.next
    this.to = start.until ?? lastStableOffset(start.state)
    this.liveFrom = this.to
    tail?.dispatcher.add(this)
  }

  /** True if {@link read} would advance. */
  get isReady(): boolean {
    return this.from < this.to || this.next < this.progress
  }

  /** True if it has scanned the offsets that existed when it was opened. */
  get isLive(): boolean {
    return this.from >= this.liveFrom
  }

  onCandidates(from: number, to: number): void {
    if (to <= Math.max(this.to, this.next)) return
    if (this.from >= this.to) this.from = Math.max(from, this.from)
    this.to = to
    this.onChange()
  }

  onProgress(next: number): void {
    this.progress = next
    this.onChange()
  }

  /** One read may be in flight at a time. @throws the errors of {@link scan} */
  async read({ maxBytes, scanBytesMax }: CursorLimits, format: ReadFormat): Promise<FilteredRead> {
    const { from, start, tail, to } = this
    const { state, until } = start
    // Candidates that arrive during the scan are after this offset.
    const known = Math.max(to, this.next, tail?.dispatcher.next ?? 0)
    const isLive = this.isLive && tail?.dispatcher.isIndexed(this) === true
    const { parts, next, scannedBytes, compacted } =
      from < to
        ? await scan(this.sources, start, { from, to, maxBytes, scanBytesMax, isLive })
        : { parts: [], next: to, scannedBytes: 0, compacted: false }
    const items: FilteredRead['items'][number][] = []
    let bytes = 0
    for (const part of parts) {
      const encoding = part.kind === 'gap' ? part : encode(part, format)
      const item = encoding instanceof Promise ? await encoding : encoding
      if (item.kind === 'batch') bytes += item.batch.length
      items.push(item)
    }
    return {
      items,
      next: next < to ? next : known,
      start: state.start,
      end: until ?? lastStableOffset(state),
      bytes,
      scannedBytes,
      isCompacted: compacted,
    }
  }

  /** Reports that the offsets before `next` have been delivered. */
  advance(next: number): void {
    this.next = next
    this.from = Math.max(this.from, next)
  }

  end(): void {
    this.tail?.leave(this)
  }
}

/** The batch spans only its records, and has no producer, so it reveals nothing about the others. */
function encode({ source, records }: Matches, format: ReadFormat): BatchItem | Promise<BatchItem> {
  const first = records[0]?.offsetDelta ?? 0
  const offsetDeltas = records.map(({ offsetDelta }) => offsetDelta - first)
  const max = records.reduce((latest, { timestamp }) => Math.max(latest, timestamp), 0)
  const earliest = earliestTimestamp(max, format.hasSignedTimes)
  const encodable = records.map(record => notBefore(earliest, record))
  const batch = encodeBatch(encodable, { now: 0, offsetDeltas, isSigned: true })
  const item: BatchItem = {
    kind: 'batch',
    offset: source.offset + first,
    span: (offsetDeltas.at(-1) ?? 0) + 1,
    count: records.length,
    lsn: source.lsn,
    timestamp: source.timestamp,
    batch,
  }
  // The `records` format limits a record's size only if it is compressed.
  const keepsCompression = source.isCompressed && (!format.records || batch.length > plainBytesMax)
  const level = keepsCompression ? gzipLevel('gzip', batch.length) : undefined
  if (level === undefined) return item
  return compressBatch(batch, 'gzip', level).then(compressed => ({ ...item, batch: compressed }))
}
