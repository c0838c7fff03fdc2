// Reads many partitions together: plans the batches (read-plan.ts) and loads the uncached ones in log order. They
// become available chunk by chunk, so that a caller with a deadline can use what has arrived.

import type { LsnSlice } from '../../../loglets/virtual-log/segment.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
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
import type { Extent, PlannedRead } from './planned-read.ts'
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
    return chunksOf(plan.extents, this.options.log.chain).map(chunk =>
      this.loadChunk(plan, chunk).catch((error: Error) => {
        for (const extent of chunk) if (extent.content === 'pending') extent.content = error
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
      ? this.options.cache.slice(
          read.entries.lsnOf(i),
          read.entries.startOf(i),
          read.entries.lengthOf(i),
        )
      : read.contentOf(i)
    if (bytes instanceof Uint8Array)
      return isAborted(bytes, read.entries.baseOf(i), read.abortedOf(i)) ? 'gap' : bytes
    if (bytes instanceof Error) throw bytes
    return bytes === 'gap' ? bytes : undefined
  }

  private async loadChunk(plan: ReadPlan, chunk: readonly Extent[]): Promise<void> {
    const { log } = this.options
    const slices = chunk as readonly Location[] as readonly LsnSlice[]
    const results = await readWithRefresh(log, () => log.readSlices(slices))
    const recoveries: Promise<void>[] = []
    chunk.forEach((extent, i) => {
      const result = results[i]
      const bytes = result instanceof Uint8Array ? result : noBytes
      const missing = missingBatches(plan, extent, bytes)
      if (missing.length > 0) recoveries.push(this.recover(extent, bytes, missing))
      else {
        extent.content = bytes
        this.cacheRecent(plan, extent, bytes)
      }
    })
    await Promise.all(recoveries)
  }

  private cacheRecent({ uncached }: ReadPlan, extent: Extent, bytes: Uint8Array): void {
    const after = this.options.cachesAfter?.()
    if (after === undefined) return
    for (let n = extent.from; n < extent.to; n++) {
      const entry = (uncached.reads[n] as PlannedRead).entries.entryOf(
        uncached.indexes[n] as number,
      )
      if (entry.timestamp <= after) return
      const at = entry.start - extent.start
      this.options.cache.putBatch(entry, bytes.subarray(at, at + entry.length))
    }
  }

  private async recover(extent: Extent, bytes: Uint8Array, missing: Missing): Promise<void> {
    const found = missing.map(async ([state, entry]) => {
      const batch = await this.options.recover(state, entry)
      return [entry.start, batch ?? 'gap'] as const
    })
    extent.recovered = new Map<number, Uint8Array | 'gap'>(await Promise.all(found))
    extent.content = bytes
  }
}

type Missing = readonly (readonly [PartitionState, IndexEntry])[]

const noBytes = new Uint8Array()

/** The extent's batches that are not intact in `bytes`. */
function missingBatches({ uncached }: ReadPlan, extent: Extent, bytes: Uint8Array): Missing {
  const missing: [PartitionState, IndexEntry][] = []
  for (let n = extent.from; n < extent.to; n++) {
    const read = uncached.reads[n] as PlannedRead
    const i = uncached.indexes[n] as number
    const at = read.entries.startOf(i) - extent.start
    if (!isIntact(bytes, at, at + read.entries.lengthOf(i)))
      missing.push([read.state, read.entries.entryOf(i)])
  }
  return missing
}
