// The window of a search for one key, from the key index: only the batches that may have the key, in log order.

import { yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { encodeBatch } from '../../../../wire/batches/batch.ts'
import type { BatchWindow } from '../../../core/engine/read/batch-window.ts'
import { endOf, type IndexEntry } from '../../../core/state/topics/topics.ts'
import { type ScanSources, type ScanTarget, scan } from '../filter/filter-scan.ts'
import { findCandidates } from '../filter/key-candidates.ts'
import type { BatchSource, PartitionScan, ScanOptions } from './partition-scan.ts'

type Batches = BatchWindow<PartitionScan>['batches']

const candidatesMax = 8192
const batchBytesMax = 4 << 20

/** Advances the scans that have no candidates. Undefined if the index does not cover all of them in time. */
export async function selectKeyBatches(
  sources: ScanSources,
  scans: readonly PartitionScan[],
  { filter, isReverse: isBackward, limit: pageLimit }: ScanOptions,
  isOverdue: () => boolean,
): Promise<Batches | undefined> {
  if (filter === undefined) return undefined
  const limit = Math.min(pageLimit + 1, Math.ceil(candidatesMax / scans.length))
  const rankOf = ({ effectLsn }: IndexEntry): number => (isBackward ? -effectLsn : effectLsn)
  const batches: Batches[number][] = []
  /** Beyond it, a partition may have candidates that were not looked up. */
  let rankMax = Number.POSITIVE_INFINITY
  for (const range of scans) {
    await yieldIfNeeded()
    if (isOverdue()) return undefined
    const { state, from, to } = range
    const found = await findCandidates(sources, { state, filter }, { from, to, limit, isBackward })
    if (found === undefined) return undefined
    const entries: IndexEntry[] = []
    for (const { offset } of found.locations) {
      const [entry] = offset < state.start ? [] : sources.broker.entriesFrom(state, offset)
      if (entry && entry.base <= offset && entry.base !== entries.at(-1)?.base) entries.push(entry)
    }
    const isComplete = found.from <= Math.max(from, state.start) && found.to === to
    const last = entries.at(-1)
    for (const entry of entries)
      batches.push({ range, entry, isLast: isComplete && entry === last })
    if (!isComplete) rankMax = Math.min(rankMax, last === undefined ? -Infinity : rankOf(last))
    if (last !== undefined) continue
    if (isComplete) range.finish()
    else range.skipTo(isBackward ? found.from : found.to)
  }
  return batches
    .filter(({ entry }) => rankOf(entry) <= rankMax)
    .sort((a, b) => rankOf(a.entry) - rankOf(b.entry))
}

/** The batch with only the key's records. It is undefined if the whole batch has to be read. */
export async function readKeyRecords(
  sources: ScanSources,
  target: ScanTarget,
  entry: IndexEntry,
  from: number,
): Promise<{ readonly batch: BatchSource | undefined; readonly bytes: number }> {
  const range = { from, to: endOf(entry), maxBytes: batchBytesMax, scanBytesMax: batchBytesMax }
  const [first] =
    (await findCandidates(sources, target, { ...range, limit: 1, isBackward: false }))?.locations ??
    []
  // Without an extent, the batch is compressed or unreadable.
  if (first === undefined || first.start === 0) return { batch: undefined, bytes: 0 }
  const { parts, next, scannedBytes: bytes } = await scan(sources, target, range)
  if (next < range.to || parts.some(({ kind }) => kind === 'gap'))
    return { batch: undefined, bytes }
  const records = parts.flatMap(part => (part.kind === 'matches' ? part.records : []))
  const offsetDeltas = records.map(({ offsetDelta }) => offsetDelta)
  return {
    batch: records.length === 0 ? 'compacted' : encodeBatch(records, { now: 0, offsetDeltas }),
    bytes,
  }
}
