// Reads single records by their extents, without the rest of their batches.
//
// It is only a fast path. Whatever it cannot verify is left to a read of the whole batch, which follows relocations,
// tries other replicas and reports gaps.

import type { LsnSlice } from '../../../../loglets/virtual-log/segment.ts'
import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { decodeExtent, type RecordExtent } from '../../batches/record-extents.ts'
import { storedHeaderBytes } from '../../batches/stored-batch.ts'
import { endOf, type IndexEntry, type PartitionState } from '../../state/topics/topics.ts'
import { isAborted } from './aborted.ts'
import type { PlanSources } from './read-plan.ts'
import { readWithRefresh } from './read-with-refresh.ts'

export interface RecordLocation extends RecordExtent {
  readonly offset: number
}

/** A record, with the base offset, the effect LSN and the append time of its batch. */
export interface LocatedRecord {
  readonly offset: number
  readonly lsn: number
  readonly timestamp: number
  readonly record: BatchRecord
}

/** `unverified` means that the batch has to be read. */
export type FoundRecord = LocatedRecord | 'aborted' | 'unverified'

/**
 * The locations MUST ascend, and be below the last stable offset. Returns a result for each.
 * @throws the log's error if the log is unavailable
 */
export async function readRecords(
  { cache, history, log, topics }: PlanSources & { readonly log: VirtualLog },
  state: PartitionState,
  locations: readonly RecordLocation[],
): Promise<readonly FoundRecord[]> {
  const slices: LsnSlice[] = []
  /** The cached bytes, or their index in `slices`. */
  const plan = (batch: IndexEntry, start: number, length: number): Uint8Array | number => {
    const cached = cache.slice(batch.lsn, batch.start + start, length)
    if (cached !== undefined) return new Uint8Array(cached)
    return slices.push({ lsn: batch.lsn, start: batch.start + start, length } as LsnSlice) - 1
  }
  let batch: { readonly entry: IndexEntry; readonly header: Uint8Array | number } | undefined
  const planned = locations.map(({ offset, start, length }) => {
    if (batch === undefined || offset >= endOf(batch.entry)) {
      const [entry] = topics.entriesFrom(state, offset)
      if (entry === undefined || entry.base > offset || entry.length === 0) return undefined
      batch = { entry, header: plan(entry, 0, storedHeaderBytes) }
    }
    const { entry, header } = batch
    if (start + length > entry.length) return undefined
    const aborted = history.abortedIn(state, offset, offset + 1)
    return { entry, header, aborted, bytes: plan(entry, start, length) }
  })
  const results =
    slices.length === 0 ? [] : await readWithRefresh(log, () => log.readSlices(slices))
  const resolve = (part: Uint8Array | number) => (typeof part === 'number' ? results[part] : part)
  return locations.map(({ offset, crc }, i) => {
    const read = planned[i]
    if (read === undefined) return 'unverified'
    const [header, bytes] = [resolve(read.header), resolve(read.bytes)]
    if (!(header instanceof Uint8Array && bytes instanceof Uint8Array)) return 'unverified'
    const record = decodeExtent(header, bytes, crc)
    if (record === undefined) return 'unverified'
    const { entry, aborted } = read
    if (isAborted(header, entry.base, aborted)) return 'aborted'
    return {
      offset: entry.base,
      lsn: entry.effectLsn,
      timestamp: topics.appendTime(entry),
      record: { ...record, offsetDelta: offset - entry.base },
    }
  })
}
