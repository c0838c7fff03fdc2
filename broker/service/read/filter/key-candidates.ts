// Asks the key index which offsets a filtered read has to look at.

import type { StateView } from '../../../core/api.ts'
import type { RecordLocation } from '../../../core/engine/read/record-reads.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'
import type { KeyIndexes } from '../key-index/key-indexes.ts'
import { hashKey, type Lookup } from '../key-index/run.ts'
import type { RecordFilter } from './record-filter.ts'

/** What a filtered read looks for. */
export interface ScanTarget {
  readonly state: PartitionState
  readonly filter: RecordFilter
  /** The log position of a point-in-time read, and the partition's end at that position. */
  readonly past?: { readonly asOf: number; readonly end: number } | undefined
}

interface CandidateSources {
  readonly broker: Pick<StateView, 'asOf'>
  readonly indexes: Pick<KeyIndexes, 'of'> | undefined
}

/** No other offset in `[from, to)` has a match. The range starts where the lookup does, and may end before it. */
export interface KeyCandidates {
  readonly locations: readonly RecordLocation[]
  readonly from: number
  readonly to: number
}

/** Undefined if no index covers the offset at which the lookup starts. */
export async function findCandidates(
  { broker, indexes }: CandidateSources,
  { filter: { key }, past, state }: ScanTarget,
  lookup: Omit<Lookup, 'hash'>,
): Promise<KeyCandidates | undefined> {
  const index = indexes?.of(state)
  if (key === undefined || index === undefined) return undefined
  const { from, isBackward, limit } = lookup
  if (index.end < lookup.to) await index.catchUp(lookup.to)
  const to = Math.min(lookup.to, index.end)
  if (isBackward ? to < lookup.to : to <= from) return undefined
  const locations = await index.find({ ...lookup, hash: hashKey(key), to })
  if (locations === undefined) return undefined
  if (past !== undefined) {
    // The read must report what compaction has removed since, which the index may have forgotten.
    const nothing = { items: [], next: from, start: state.start, end: past.end, bytes: 0 }
    if (broker.asOf(state.topicId, state.partition, past.asOf, nothing).compacted) return undefined
  }
  const last = locations[limit - 1]?.offset
  if (last === undefined) return { locations, from, to }
  return isBackward ? { locations, from: last, to } : { locations, from, to: last + 1 }
}
