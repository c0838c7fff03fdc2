// Reads many partitions together: plans the batches (read-plan.ts) and loads the uncached ones in log order. They
// become available chunk by chunk, so that a caller with a deadline can use what has arrived.

import type { LsnSlice } from '../../../../loglets/virtual-log/segment.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { yieldInBackground } from '../../../../wire/async/background-slice.ts'
import { JointCrc } from '../../batches/joint-crc.ts'
import type { Steps } from '../../state/steps.ts'
import type { IndexEntry, PartitionState } from '../../state/topics/topics.ts'
import { isAborted } from './aborted.ts'
import { chunksOf, isIntact, type Location } from './batch-reads.ts'
import {
  type BatchWindow,
  type OffsetRange,
  selectWindow,
  type WindowOptions,
} from './batch-window.ts'
import { column, type Extent, type PlannedBatches } from './planned-batches.ts'
import type { PlannedRead } from './planned-read.ts'
import {
  type PlanOptions,
  type PlanSources,
  planReads,
  type ReadPlan,
  type WantedRead,
} from './read-plan.ts'
import { readWithRefresh } from './read-with-refresh.ts'

export interface PlannedReadsOptions extends PlanSources {
  readonly log: VirtualLog
  /** See `ReaderOptions.cachesAfter`. */
  readonly cachesAfter?: (() => number) | undefined
  /** Reads a batch that was not at its planned location. Undefined if it is gone or corrupt. */
  readonly recover: (state: PartitionState, entry: IndexEntry) => Promise<Uint8Array | undefined>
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

  /** See {@link selectWindow}. */
  window<R extends OffsetRange>(
    ranges: readonly R[],
    options: WindowOptions,
  ): Steps<BatchWindow<R>> {
    return selectWindow(this.options.topics, ranges, options)
  }

  /** Starts reading the uncached batches. Returns a promise for each chunk, which never rejects. */
  load(plan: ReadPlan): readonly Promise<void>[] {
    return chunksOf(plan.batches.extents, this.options.log.chain).map(chunk =>
      this.loadChunk(plan.batches, chunk).catch((error: Error) => {
        for (const extent of chunk) plan.batches.settle(extent, error)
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
    return bytes === 'gap' ? bytes : undefined
  }

  private async loadChunk(batches: PlannedBatches, chunk: readonly Extent[]): Promise<void> {
    const { log } = this.options
    const slices = chunk as readonly Location[] as readonly LsnSlice[]
    await yieldInBackground()
    const results = await readWithRefresh(log, () => log.readSlices(slices))
    await yieldInBackground()
    const contents = results.map(result => (result instanceof Uint8Array ? result : noBytes))
    const areSmallIntact = verifySmall(batches, chunk, contents)
    const cachesAfter = this.options.cachesAfter?.()
    const recoveries: Promise<void>[] = []
    chunk.forEach((extent, i) => {
      const bytes = contents[i] as Uint8Array
      const isVerified = areSmallIntact && extent.isSmall
      const missing = isVerified ? noneMissing : missingBatches(batches, extent, bytes)
      if (missing.length > 0)
        recoveries.push(this.recover(extent, missing).then(() => batches.settle(extent, bytes)))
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
      const row = batches.inLogOrder[n] as number
      if (batches.field(row, column.timestamp) <= after) return
      const entry = batches.entryOf(row)
      const at = entry.start - extent.start
      this.options.cache.putBatch(entry, bytes.subarray(at, at + entry.length))
    }
  }

  private async recover(extent: Extent, missing: Missing): Promise<void> {
    const found = missing.map(async ([state, entry]) => {
      const batch = await this.options.recover(state, entry)
      return [entry.start, batch ?? 'gap'] as const
    })
    extent.recovered = new Map<number, Uint8Array | 'gap'>(await Promise.all(found))
  }
}

type Missing = readonly (readonly [PartitionState, IndexEntry])[]

const noBytes = new Uint8Array()
const noneMissing: Missing = []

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
      const row = batches.inLogOrder[n] as number
      crc.addBatch(
        batches.field(row, column.start) - extent.start,
        batches.field(row, column.length),
      )
    }
  })
  return crc.verify()
}

/** The extent's batches that are not intact in `bytes`. */
function missingBatches(batches: PlannedBatches, extent: Extent, bytes: Uint8Array): Missing {
  const missing: [PartitionState, IndexEntry][] = []
  for (let n = extent.from; n < extent.to; n++) {
    const row = batches.inLogOrder[n] as number
    const at = batches.field(row, column.start) - extent.start
    if (!isIntact(bytes, at, at + batches.field(row, column.length)))
      missing.push([batches.partitionOf(row), batches.entryOf(row)])
  }
  return missing
}
