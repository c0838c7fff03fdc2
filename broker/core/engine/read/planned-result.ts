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
 * The result ends before a batch that could not be loaded, or that has left the tail cache. It is empty if compaction
 * may have removed records of the plan. Batches that are not merged may be views of the plan's buffers,
 * or if the read `hasCached`, of the tail cache.
 */
export function resultOf(
  sources: ResultSources & { readonly cache: TailCache },
  read: PlannedRead,
  { allocate, end, from, maxBytes, recordsMax }: ResultLimits,
): ReadResult {
  const { batches, size, state } = read
  // The plan skips what is trimmed while it is made.
  if (from < state.start) return trimmedResult(from, state.start, end)
  const isMerging = allocate !== undefined && size > 1
  const result = new ResultBuilder(sources, state, from, isMerging ? allocate : undefined)
  if (!read.isCurrent) return result.finish(undefined, end)
  const first = read.indexAt(from)
  const last = limitOf(read, first, { from, maxBytes, recordsMax })
  let staged: Extent | undefined
  let i = first
  while (i < last && !(i > first && batchesPerReadMax.isReachedBy(result.items.length))) {
    const row = read.rowOf(i)
    const extent = batches.sourceOf(row)
    if (isMerging && isWhole(extent) && extent.isSmall && !batches.aborts.has(row)) {
      const at = batches.offsets[row] as number
      // Other extents have the batches of many partitions.
      const isRun = extent.sortedEnd !== undefined
      if (!isRun) stage(extent.content.subarray(at, at + read.lengthOf(i)))
      else if (extent !== staged) stage(extent.content)
      staged = extent
      const next = mergeRows(
        result,
        read,
        i,
        isRun && batches.aborts.size === 0 ? last : i + 1,
        isRun ? 0 : at,
      )
      if (next === i) result.addAsStored(read.entryOf(i), read.contentOf(i) as Uint8Array)
      i = Math.max(next, i + 1)
      continue
    }
    staged = undefined
    const content =
      extent === 'cached'
        ? sources.cache.slice(read.lsnOf(i), read.startOf(i), read.lengthOf(i))
        : read.contentOf(i)
    if (content === undefined || content instanceof Error) break
    if (content === 'pending' || content === 'cached') break
    result.add(read.entryOf(i), content === 'gap' ? undefined : content, read.abortedOf(i))
    i++
  }
  return result.finish(i === size ? read.next : undefined, end)
}

/** The index after the last batch that is within the limits. */
function limitOf(
  read: PlannedRead,
  first: number,
  { from, maxBytes, recordsMax = Infinity }: Pick<ResultLimits, 'from' | 'maxBytes' | 'recordsMax'>,
): number {
  if (first === read.size || (read.bytes <= maxBytes && read.records <= recordsMax))
    return read.size
  let bytes = read.lengthOf(first)
  let records = Math.min(read.countOf(first), read.endOf(first) - from)
  let i = first + 1
  for (; i < read.size && records < recordsMax; i++) {
    bytes += read.lengthOf(i)
    if (bytes > maxBytes) break
    records += read.countOf(i)
  }
  return i
}

/**
 * Merges batch `first`, and those before `last` that follow it in its extent without a hole. The staged range starts at
 * byte `stagedAt` of the extent. @returns the index of the first batch that is not merged
 */
function mergeRows(
  result: ResultBuilder,
  read: PlannedRead,
  first: number,
  last: number,
  stagedAt: number,
): number {
  const { batches } = read
  const { inReadOrder, offsets } = batches
  const source = batches.field(read.rowOf(first), column.source)
  let next = read.baseOf(first)
  let i = first
  for (; i < last; i++) {
    const row = inReadOrder[read.first + i] as number
    if (batches.field(row, column.source) !== source || batches.field(row, column.base) !== next)
      break
    const length = batches.field(row, column.length) | 0
    const start = (offsets[row] as number) - stagedAt
    if (
      !result.tryMerge(
        start,
        length,
        next,
        batches.field(row, column.effectLsn),
        batches.field(row, column.timestamp),
      )
    )
      break
    next += batches.field(row, column.count)
  }
  return i
}

/** Whether it is a loaded extent that has all its batches. */
function isWhole(source: Extent | string): source is Extent & { content: Uint8Array } {
  return (
    typeof source !== 'string' &&
    source.content instanceof Uint8Array &&
    source.recovered === undefined
  )
}
