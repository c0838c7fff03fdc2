// Turns a loaded read of a plan into results, as `Reader.read` returns them. A batch that is merged gets no object.

import type { Allocate } from '../../../../loglets/ports/ports.ts'
import { stage } from '../../batches/merge.ts'
import { column, type Extent } from './planned-batches.ts'
import type { PlannedRead } from './planned-read.ts'
import {
  batchesPerReadMax,
  type ReadResult,
  ResultBuilder,
  type ResultSources,
  smallBatchBytesMax,
  trimmedResult,
} from './read-result.ts'
import type { TailCache } from './tail-cache.ts'

export interface ResultLimits {
  /** An offset within the read. */
  readonly from: number
  /** The `end` to report. */
  readonly end: number
  /** In stored bytes. The first batch may exceed it. */
  readonly maxBytes: number
  readonly recordsMax?: number | undefined
  /** If it is set, small batches are merged into memory from there. */
  readonly allocate?: Allocate | undefined
}

/**
 * The result ends before a batch that could not be loaded, or that has left the tail cache, so it may be empty. Batches
 * that are not merged may be views of the plan's buffers.
 */
export function resultOf(
  sources: ResultSources & { readonly cache: TailCache },
  read: PlannedRead,
  { allocate, end, from, maxBytes, recordsMax = Infinity }: ResultLimits,
): ReadResult {
  const { batches, size, state } = read
  // The plan skips what is trimmed while it is made.
  if (from < state.start) return trimmedResult(from, state.start, end)
  const isMerging = allocate !== undefined && size > 1
  const result = new ResultBuilder(sources, state, from, isMerging ? allocate : undefined)
  let staged: Extent | undefined
  let [bytes, records] = [0, 0]
  let i = read.indexAt(from)
  for (const first = i; i < size; i++) {
    const row = read.rowOf(i)
    const length = batches.field(row, column.length) | 0
    if (i > first && (bytes + length > maxBytes || records >= recordsMax)) break
    if (result.items.length > 0 && batchesPerReadMax.isReachedBy(result.items.length)) break
    const [base, count] = [batches.field(row, column.base), batches.field(row, column.count) | 0]
    bytes += length
    records += base < from ? Math.min(count, read.endOf(i) - from) : count
    const extent = batches.sourceOf(row)
    const isPlain = length <= smallBatchBytesMax && read.abortedOf(i).length === 0
    if (isMerging && isPlain && isWhole(extent)) {
      const at = batches.offsets[row] as number
      // Other extents have the batches of many partitions.
      const isRun = extent.sortedEnd !== undefined && extent.isSmall
      if (extent !== staged)
        stage(isRun ? extent.content : extent.content.subarray(at, at + length))
      staged = isRun ? extent : undefined
      const [lsn, time] = [
        batches.field(row, column.effectLsn),
        batches.field(row, column.timestamp),
      ]
      if (!result.tryMerge(isRun ? at : 0, length, base, count, lsn, time))
        result.addAsStored(read.entryOf(i), extent.content.subarray(at, at + length))
      continue
    }
    staged = undefined
    const content =
      extent === 'cached'
        ? sources.cache.slice(read.lsnOf(i), read.startOf(i), length)?.slice()
        : read.contentOf(i)
    if (content === undefined || content instanceof Error) break
    if (content === 'pending' || content === 'cached') break
    result.add(read.entryOf(i), content === 'gap' ? undefined : content, read.abortedOf(i))
  }
  return result.finish(i === size ? read.next : undefined, end)
}

/** Whether it is a loaded extent that has all its batches. */
function isWhole(source: Extent | string): source is Extent & { content: Uint8Array } {
  return (
    typeof source !== 'string' &&
    source.content instanceof Uint8Array &&
    source.recovered === undefined
  )
}
