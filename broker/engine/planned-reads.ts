// Reads many partitions together: plans the batches (read-plan.ts) and loads the uncached ones in log order. They
// become available chunk by chunk, so that a caller with a deadline can use what has arrived.

import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import type { Steps } from '../state/steps.ts'
import type { IndexEntry, PartitionState } from '../state/topics.ts'
import { isAborted } from './aborted.ts'
import { chunksOf, type FoundBatch, readBatches } from './batch-reads.ts'
import {
  type PlannedBatch,
  type PlanOptions,
  type PlanSources,
  planReads,
  type ReadPlan,
  type WantedRead,
} from './read-plan.ts'

export interface PlannedReadsOptions extends PlanSources {
  readonly log: VirtualLog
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

  /** Starts reading the uncached batches. Returns a promise for each chunk, which never rejects. */
  load({ uncached }: ReadPlan): readonly Promise<void>[] {
    return chunksOf(uncached, this.options.log.chain).map(chunk =>
      this.loadChunk(chunk).catch((error: Error) => {
        for (const batch of chunk) if (batch.content === 'pending') batch.content = error
      }),
    )
  }

  /**
   * The stored bytes, `gap` if the batch has no records to deliver, or undefined if it is not loaded yet or has left
   * the tail cache. The bytes of a cached batch are valid only in the current event loop iteration.
   * @throws the log's error if the batch could not be read
   */
  bytesOf(batch: PlannedBatch): Uint8Array | 'gap' | undefined {
    const { aborted, content, entry, length, lsn, start } = batch
    const bytes = content === 'cached' ? this.options.cache.slice(lsn, start, length) : content
    if (bytes instanceof Uint8Array) return isAborted(bytes, entry.base, aborted) ? 'gap' : bytes
    if (bytes instanceof Error) throw bytes
    return bytes === 'gap' ? bytes : undefined
  }

  private async loadChunk(chunk: readonly PlannedBatch[]): Promise<void> {
    const { log, recover } = this.options
    const found = await readBatches(log, chunk)
    const missing: PlannedBatch[] = []
    chunk.forEach((batch, i) => {
      const bytes = found[i] as FoundBatch
      if (bytes instanceof Uint8Array) batch.content = bytes
      else missing.push(batch)
    })
    await Promise.all(
      missing.map(async batch => {
        batch.content = (await recover(batch.state, batch.entry)) ?? 'gap'
      }),
    )
  }
}
