// Reads the partitions of a topic together, in log order, with the guarantees of partition-reader.ts.

import { yieldIfNeeded } from '../../../../../wire/async/time-slice.ts'
import { type SweptRange, sweep } from '../../../../../wire/sweep.ts'
import type { ScanChunk, ScannedBatch } from '../messages.ts'
import { PartitionReader, type Source } from './partition-reader.ts'

const chunkBytes = 1 << 20

/** Advances the ranges past what it yields. The caller MUST read their rest: see {@link sweep}. */
export async function* sweepTopic(
  source: Source,
  ranges: readonly SweptRange[],
  progress: { recordsRead: number },
): AsyncGenerator<ScanChunk, void> {
  const { position: asOf, request, signal, topic } = source
  const responses = sweep(
    fields => request('fetchMany', { topic, asOf, ...fields }, signal),
    ranges,
  )
  for await (const pages of responses) {
    let batches: ScannedBatch[] = []
    let bytes = 0
    for (const swept of pages) {
      const wait = yieldIfNeeded('background')
      if (wait !== undefined) await wait
      const { partition, to } = swept.range
      const page = new PartitionReader(source, partition, chunkBytes).decode(swept, to)
      progress.recordsRead += page.records
      batches.push(...page.batches)
      bytes += swept.page.length
      if (batches.length === 0 || (bytes < chunkBytes && swept !== pages.at(-1))) continue
      yield { batches }
      batches = []
      bytes = 0
    }
  }
}
