// Reads one partition of a {@link Replay}. Small uncached batches come from the replay's scans, or from the partition's
// own read-ahead if they are sorted. Everything else is read directly: cached batches, large ones, and whatever the
// read-ahead does not deliver in time.
//
//   while (…) { await reader.prepare(end, maxBytes); result = await reader.read(…); reader.advance(result.next) }

import type { BrokerCore } from '../../../core/api.ts'
import type { PlannedRead } from '../../../core/engine/read/planned-read.ts'
import type { WantedRead } from '../../../core/engine/read/read-plan.ts'
import type { ReadResult } from '../../../core/engine/read/reader.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'
import type { PartitionReader, SequenceOptions } from '../sequential-reader.ts'
import { largeBatchBytes, PrefetchBuffer } from './prefetch-buffer.ts'
import type { RunPrefetcher } from './run-prefetcher.ts'

/** A read of this size is efficient on its own, so it does not wait for scans that are elsewhere in the log. */
const largeReadBytes = 64 << 10
/** A new reader may read ahead this many times the size of its first read. */
const firstWindowReads = 4

/** What a reader needs from its replay. */
export interface Scanner {
  readonly broker: Pick<BrokerCore, 'plannedReads' | 'read' | 'uncachedAt'>
  /** False if reads are direct, because there is nothing to merge them with. */
  readonly isMerging: boolean
  /** The readers whose current read is of sorted batches. */
  readonly sortedReaders: Set<ReplayReader>
  newPrefetcher(state: PartitionState): RunPrefetcher
  /** Includes the reader in scans. Resolves when it should read. */
  request(reader: ReplayReader): Promise<void>
  /** Reports a change in the memory that a reader holds. */
  onBuffered(bytes: number): void
  remove(reader: ReplayReader): void
}

/** A reader's part of a scan. */
export interface ScanPart extends WantedRead {
  /** Call this with the planned read, once it is loaded. */
  readonly fill: (read: PlannedRead) => void
}

export class ReplayReader implements PartitionReader {
  readonly state: PartitionState
  readonly topicId: number
  /** Set by each use and cleared by the replay, which evicts unused readers. */
  isUsed = false
  /** True if the next read past the buffer must not wait for a scan. */
  isReleased = false
  /** True if the last scan ended before this reader's position. */
  isPastScan = false
  private readonly scanner: Scanner
  private readonly direct: PartitionReader
  /** Allocated only while the reader is in sorted batches. */
  private runs: RunPrefetcher | undefined
  /** Allocated only while the reader is behind. */
  private buffer: PrefetchBuffer | undefined
  private next: number
  /** The offset at which reading ahead stops. */
  private until = 0
  /** The bytes that may be read ahead. It grows with what is consumed, so little is wasted if the client stops. */
  private windowBytes: number | undefined

  constructor(scanner: Scanner, state: PartitionState, next: number, direct: PartitionReader) {
    this.scanner = scanner
    this.state = state
    this.topicId = state.topicId
    this.next = next
    this.direct = direct
  }

  /**
   * Announces a read of about `maxBytes` before offset `end`.
   * @returns a promise, which never rejects, if the read should wait; call this again afterwards
   */
  prepare(end: number, maxBytes: number): Promise<void> | undefined {
    this.isUsed = true
    this.until = end
    if (this.buffered() !== undefined) return undefined
    if (this.runs?.buffered !== undefined || this.isSorted()) return this.prepareRun(maxBytes)
    this.leaveRuns()
    if (this.isReleased || !this.scanner.isMerging) return undefined
    if (this.isPastScan && maxBytes >= largeReadBytes) return undefined
    if (!this.needsScan()) {
      this.evict()
      return undefined
    }
    this.buffer ??= new PrefetchBuffer(this.state)
    this.buffer.endsScan = false
    this.windowBytes = Math.max(this.windowBytes ?? firstWindowReads * maxBytes, maxBytes)
    return this.scanner.request(this)
  }

  /** Like {@link SequentialReader.read}. `from` MUST NOT be below the offset of the last {@link advance}. */
  read(
    from: number,
    maxBytes: number,
    options: SequenceOptions = {},
  ): ReadResult | Promise<ReadResult> {
    const buffer = this.buffered() ?? this.runs?.buffered
    if (buffer === undefined) {
      this.isReleased = false
      return this.direct.read(from, maxBytes, options)
    }
    const { topicId, partition } = this.state
    const { recordsMax, until } = options
    const bytes = Math.min(maxBytes, buffer.bytes)
    const fromBuffer = { cursor: buffer, prefetched: buffer.bytesOf, recordsMax }
    return this.scanner.broker.read(topicId, partition, from, bytes, until, fromBuffer)
  }

  /** Reports that the offsets before `next` have been delivered. */
  advance(next: number): void {
    this.next = next
    this.scanner.sortedReaders.delete(this)
    if (next >= this.until) this.leaveRuns()
    this.runs?.dropBefore(next)
    const { buffer } = this
    if (buffer === undefined) return
    const { bytes, memoryBytes } = buffer
    buffer.dropBefore(next)
    this.windowBytes = (this.windowBytes ?? 0) + bytes - buffer.bytes
    this.scanner.onBuffered(buffer.memoryBytes - memoryBytes)
    if (next >= this.until) this.evict()
  }

  end(): void {
    this.evict()
    this.scanner.sortedReaders.delete(this)
    this.leaveRuns()
    this.direct.end()
  }

  /** What the next scan should read, if anything. The previous part MUST have been filled. */
  nextPart(): ScanPart | undefined {
    const { buffer, state, windowBytes = 0 } = this
    if (buffer === undefined || buffer.endsScan || !buffer.isValid) return undefined
    const from = Math.max(this.next, buffer.end, state.start)
    const maxBytes = windowBytes - buffer.bytes
    if (from >= this.until || maxBytes <= 0) return undefined
    const fill = (read: PlannedRead): void => {
      if (this.buffer !== buffer) return
      const { memoryBytes } = buffer
      buffer.add(read)
      buffer.dropBefore(this.next)
      this.scanner.onBuffered(buffer.memoryBytes - memoryBytes)
    }
    return { state, from, maxBytes, fill }
  }

  /** Frees the buffer and leaves the scans until the next {@link prepare}. */
  evict(): void {
    const { buffer } = this
    if (buffer === undefined) return
    this.buffer = undefined
    this.windowBytes = 0
    this.isPastScan = false
    this.scanner.remove(this)
    this.scanner.onBuffered(-buffer.memoryBytes)
  }

  /** A reader waits only once before a read, so that it continues even if the read-ahead yields nothing. */
  private prepareRun(maxBytes: number): Promise<void> | undefined {
    const { next, scanner, state, until } = this
    this.evict()
    scanner.sortedReaders.add(this)
    this.runs ??= scanner.newPrefetcher(state)
    if (this.runs.buffered !== undefined) {
      this.isReleased = false
      void this.runs.fill(next, until, maxBytes)
      return undefined
    }
    const length = scanner.broker.uncachedAt(state, next)?.length ?? largeBatchBytes
    if (this.isReleased || length >= largeBatchBytes) return undefined
    const loading = this.runs.fill(next, until, maxBytes)
    this.isReleased = loading !== undefined
    return loading
  }

  private leaveRuns(): void {
    this.runs?.drop()
    this.runs = undefined
  }

  /** True if the next batch is small and uncached. After such a batch it is assumed, to save an index lookup. */
  private needsScan(): boolean {
    const { buffer, next, scanner, state } = this
    if (buffer?.end === next && !buffer.endsScan) return true
    return (scanner.broker.uncachedAt(state, next)?.length ?? largeBatchBytes) < largeBatchBytes
  }

  /** Whether the next batch is uncached and sorted. After a scan that has not reached one, it is assumed not to be. */
  private isSorted(): boolean {
    const { buffer, next, scanner, state } = this
    if (buffer?.end === next && !buffer.endsScan) return false
    const entry = scanner.broker.uncachedAt(state, next)
    return entry !== undefined && scanner.broker.plannedReads.isSorted(entry)
  }

  /** The buffer, if it has batches to deliver. */
  private buffered(): PrefetchBuffer | undefined {
    if (this.buffer?.isValid === false) this.evict()
    return this.buffer?.isEmpty === false ? this.buffer : undefined
  }
}
