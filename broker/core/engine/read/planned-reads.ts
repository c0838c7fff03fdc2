// Reads many partitions together: plans the batches (read-plan.ts) and loads the uncached ones in log order, or
// from their runs. They become available chunk by chunk, so that a caller with a deadline can use what has arrived.

import type { Lsn } from '../../../../loglets/contract.ts'
import type { LsnSlice } from '../../../../loglets/virtual-log/segment.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { partitionPoint } from '../../../../wire/binary-search.ts'
import { JointCrc } from '../../batches/joint-crc.ts'
import type { Steps } from '../../state/steps.ts'
import type { IndexEntry, PartitionState } from '../../state/topics/topics.ts'
import { isAborted } from './aborted.ts'
import { chunksOf, isIntact, type Location, readBatches } from './batch-reads.ts'
import {
  type BatchWindow,
  type OffsetRange,
  selectWindow,
  type WindowOptions,
} from './batch-window.ts'
import { column, type Extent, type PlannedBatches } from './planned-batches.ts'
import type { PlannedRead, UncachedBatch } from './planned-read.ts'
import { type ResultLimits, resultOf } from './planned-result.ts'
import {
  type PlanOptions,
  type PlanSources,
  planReads,
  type ReadPlan,
  type WantedRead,
} from './read-plan.ts'
import type { MissingCause, ReadResult } from './read-result.ts'
import { readWithRefresh } from './read-with-refresh.ts'
import { isInRun, readRunExtents, runCallsOf } from './run-reads.ts'

export interface PlannedReadsOptions extends PlanSources {
  readonly log: VirtualLog
  /** See `ReaderOptions.cachesAfter`. */
  readonly cachesAfter?: (() => number) | undefined
  /** Reads a batch that was not at its planned location. */
  readonly recover: (state: PartitionState, entry: IndexEntry) => Promise<Uint8Array | MissingCause>
}

export class PlannedReads {
  private readonly options: PlannedReadsOptions

  constructor(options: PlannedReadsOptions) {
    this.options = options
  }

  /** See {@link planReads}. */
  plan(wanted: readonly WantedRead[], options: PlanOptions): Steps<ReadPlan> {
    return planReads(this.options, wanted, options)
  }

  /** Where the first batch from this offset on is, unless it is in the tail cache. */
  uncachedAt(state: PartitionState, offset: number): UncachedBatch | undefined {
    const { cache, log, topics } = this.options
    const [entry] = topics.entriesFrom(state, offset)
    if (entry === undefined || cache.has(entry.lsn, entry.start)) return undefined
    const isSorted = isInRun(log.runs, entry) && !log.runs.isByBlock(entry.lsn as Lsn)
    return { lsn: entry.lsn, length: entry.length, isSorted }
  }

  /** The index of the segment that has a position. Each segment has its own storage. */
  segmentAt(lsn: number): number {
    return partitionPoint(this.options.log.chain.segments, ({ start }) => start <= lsn) - 1
  }

  /** See {@link resultOf}. */
  resultOf(read: PlannedRead, limits: ResultLimits): ReadResult {
    return resultOf(this.options, read, limits)
  }

  /** See {@link selectWindow}. */
  window<R extends OffsetRange>(
    ranges: readonly R[],
    options: WindowOptions,
  ): Steps<BatchWindow<R>> {
    return selectWindow(this.options.topics, ranges, options)
  }

  /** Starts reading the uncached batches. Returns a promise for each chunk, which never rejects. */
  load(plan: ReadPlan): readonly Promise<void>[] {
    const { batches } = plan
    const firstRun = partitionPoint(batches.extents, ({ sortedEnd }) => sortedEnd === undefined)
    const chunks = [
      ...chunksOf(batches.extents.slice(0, firstRun), this.options.log.chain),
      ...runCallsOf(batches, batches.extents.slice(firstRun)),
    ]
    return chunks.map(chunk =>
      (chunk[0]?.sortedEnd === undefined
        ? this.loadChunk(batches, chunk)
        : this.loadRuns(batches, chunk)
      ).catch((error: Error) => {
        for (const extent of chunk) batches.settle(extent, error)
      }),
    )
  }

  /**
   * The stored bytes of batch `i`, `gap` if it has no records to deliver, or undefined if it is not loaded yet or has
   * left the tail cache. The bytes of a cached batch are valid only in the current event loop iteration.
   * @throws the log's error if the batch could not be read
   */
  bytesOf(read: PlannedRead, i: number): Uint8Array | 'gap' | undefined {
    const bytes = read.isCached(i)
      ? this.options.cache.slice(read.lsnOf(i), read.startOf(i), read.lengthOf(i))
      : read.contentOf(i)
    if (bytes instanceof Uint8Array)
      return isAborted(bytes, read.baseOf(i), read.abortedOf(i)) ? 'gap' : bytes
    if (bytes instanceof Error) throw bytes
    return bytes === undefined || bytes === 'pending' ? undefined : 'gap'
  }

  private async loadChunk(batches: PlannedBatches, chunk: readonly Extent[]): Promise<void> {
    const { log } = this.options
    const slices = chunk as readonly Location[] as readonly LsnSlice[]
    await yieldIfNeeded('background')
    const results = await readWithRefresh(log, () => log.readSlices(slices))
    await yieldIfNeeded('background')
    const contents = results.map(result => (result instanceof Uint8Array ? result : noBytes))
    const areSmallIntact = verifySmall(batches, chunk, contents)
    await this.settle(batches, chunk, contents, (extent, bytes) =>
      areSmallIntact && extent.isSmall ? noneMissing : findCorrupt(batches, extent, bytes),
    )
  }

  private async loadRuns(batches: PlannedBatches, chunk: readonly Extent[]): Promise<void> {
    const { log } = this.options
    await yieldIfNeeded('background')
    const contents = await readWithRefresh(log, () => readRunExtents(log.runs, batches, chunk))
    await this.settle(batches, chunk, contents, extent => findOmitted(batches, extent))
  }

  /** `findMissing` returns the rows whose batches must be read from elsewhere first. */
  private async settle(
    batches: PlannedBatches,
    chunk: readonly Extent[],
    contents: readonly Uint8Array[],
    findMissing: (extent: Extent, bytes: Uint8Array) => readonly number[],
  ): Promise<void> {
    const cachesAfter = this.options.cachesAfter?.()
    const recoveries: Promise<void>[] = []
    chunk.forEach((extent, i) => {
      const bytes = contents[i] as Uint8Array
      const missing = findMissing(extent, bytes)
      if (missing.length > 0)
        recoveries.push(
          this.recover(batches, extent, missing).then(() => batches.settle(extent, bytes)),
        )
      else {
        batches.settle(extent, bytes)
        if (cachesAfter !== undefined) this.cacheRecent(batches, extent, bytes, cachesAfter)
      }
    })
    await Promise.all(recoveries)
  }

  private cacheRecent(
    batches: PlannedBatches,
    extent: Extent,
    bytes: Uint8Array,
    after: number,
  ): void {
    for (let n = extent.from; n < extent.to; n++) {
      const row = batches.inExtentOrder[n] as number
      if (batches.field(row, column.timestamp) <= after) return
      const entry = batches.entryOf(row)
      const at = batches.offsets[row] as number
      this.options.cache.putBatch(entry, bytes.subarray(at, at + entry.length))
    }
  }

  private async recover(
    batches: PlannedBatches,
    extent: Extent,
    rows: readonly number[],
  ): Promise<void> {
    const entries = rows.map(row => batches.entryOf(row))
    // A run may omit hundreds of intact batches. If the log is unavailable, they should not each retry.
    const located =
      extent.sortedEnd === undefined ? [] : await readBatches(this.options.log, entries)
    const found = rows.map(async (row, i) => {
      const slice = located[i]
      if (slice instanceof Uint8Array) return [row, slice] as const
      const batch = await this.options.recover(batches.partitionOf(row), entries[i] as IndexEntry)
      return [row, batch] as const
    })
    extent.recovered = new Map<number, Uint8Array | MissingCause>(await Promise.all(found))
  }
}

const noBytes = new Uint8Array()
const noneMissing: readonly number[] = []

/** Whether the extents with small batches are all intact. */
function verifySmall(
  batches: PlannedBatches,
  extents: readonly Extent[],
  contents: readonly Uint8Array[],
): boolean {
  const crc = new JointCrc()
  extents.forEach((extent, i) => {
    if (!extent.isSmall) return
    crc.addRange(contents[i] as Uint8Array)
    for (let n = extent.from; n < extent.to; n++) {
      const row = batches.inExtentOrder[n] as number
      crc.addBatch(batches.offsets[row] as number, batches.field(row, column.length))
    }
  })
  return crc.verify()
}

/** The rows of the extent whose batches are not intact in `bytes`. */
function findCorrupt(batches: PlannedBatches, extent: Extent, bytes: Uint8Array): number[] {
  const rows: number[] = []
  for (let n = extent.from; n < extent.to; n++) {
    const row = batches.inExtentOrder[n] as number
    const at = batches.offsets[row] as number
    if (!isIntact(bytes, at, at + batches.field(row, column.length))) rows.push(row)
  }
  return rows
}

/** The rows of a run extent whose batches the log has not returned. */
function findOmitted({ inExtentOrder, offsets }: PlannedBatches, { from, to }: Extent): number[] {
  const rows: number[] = []
  for (let n = from; n < to; n++) {
    const row = inExtentOrder[n] as number
    if ((offsets[row] as number) < 0) rows.push(row)
  }
  return rows
}
