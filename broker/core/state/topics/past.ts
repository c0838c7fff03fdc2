// Topics as of a past log position: after all entries below it, and before all others (protocol.md 6.5).
//
//   effect LSNs   3  3  7  7  9 12        position 9
//   offsets     |--------------|------|
//             start           end    next       the partition as of 9 is [start, end)
//
// Batches get their offsets when they take effect, and an entry that was held back takes effect at the LSN of the entry
// that released it. Effect LSNs therefore never decrease within a partition, and a binary search finds the end as of a
// position. Relocation and compaction preserve a batch's offsets and effect LSN.

import { LogloomError } from '../../../../wire/errors.ts'
import type { PartitionEpoch } from '../../../../wire/responses/topics.ts'
import { pluralize } from '../../../../wire/text/plural.ts'
import type { AbortedRange, TransactionHistory } from '../transactions/history.ts'
import type { TopicRegistry } from './topic-registry.ts'
import { lastStableOffset, type PartitionState, type TopicState } from './topics.ts'

/** A partition's offsets as of a position. Those from `start` to the partition's current start have been deleted. */
export interface PastRange {
  readonly start: number
  readonly end: number
  /** The transactions that were open at the position, if any. */
  readonly open?: readonly AbortedRange[]
  /** Compaction has passed the position, so a missing offset may have held a key's latest value. */
  readonly compacted?: true
}

/** The topic's partition epoch at a position. @throws UNKNOWN_TOPIC if it did not exist yet */
export function epochAt({ name, epochs }: TopicState, position: number): PartitionEpoch {
  const epoch = epochs.findLast(({ lsn }) => lsn < position)
  if (epoch !== undefined) return epoch
  const created = epochs[0]?.lsn ?? 0
  throw new LogloomError(
    'UNKNOWN_TOPIC',
    `topic ${name} did not exist at position ${position}: it was created at ${created}`,
    { topic: name, autoCreate: false, created, actual: position },
  )
}

/** The partition as of an applied position. @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION if it did not exist yet */
export function pastRange(
  past: PastState,
  topic: TopicState,
  state: PartitionState,
  position: number,
): PastRange {
  const { partitions } = epochAt(topic, position)
  if (state.partition >= partitions)
    throw new LogloomError(
      'UNKNOWN_PARTITION',
      `partition ${state.partition} did not exist at position ${position}: ` +
        `${topic.name} had ${pluralize(partitions, 'partition')}`,
      { topic: topic.name, limit: partitions, actual: state.partition },
    )
  // If records were trimmed since then, the earlier start is unknown: use 0, so that the loss is visible.
  const start = state.trimmedAt >= position ? 0 : state.start
  const endMax = endAt(past.topics, state, position)
  const end = Math.max(state.start, past.history.endAt(state, position, endMax))
  return { start, end, ...pastLimits(past, state, position, end) }
}

/** The parts of the state that past reads need. */
export interface PastState {
  readonly history: TransactionHistory
  readonly topics: TopicRegistry
}

/** The open transactions and the compaction flag for a read as of `position`, when the partition ended at `end`. */
export function pastLimits(
  { history, topics }: PastState,
  state: PartitionState,
  position: number,
  end: number,
): Pick<PastRange, 'open' | 'compacted'> {
  const open = history.ends.at(state, position, end).open.map(each => ({ ...each, end }))
  const { compacting, historyFrom } = state
  const compacted =
    position < historyFrom ||
    (compacting !== undefined &&
      (position <= compacting.lsn || open.some(({ first }) => first < compacting.to))) ||
    (position < history.endsFrom && isCompactedBeyond(topics, state, end))
  return { ...(open.length > 0 ? { open } : {}), ...(compacted ? { compacted } : {}) }
}

/** Before release 0.3.0, compaction passes were not announced, so this uses the last complete pass. */
function isCompactedBeyond(topics: TopicRegistry, state: PartitionState, end: number): boolean {
  const { to } = state.compaction
  if (to <= state.start || end >= lastStableOffset(state)) return false
  const last = end === 0 ? undefined : topics.floor(state, end - 1)
  return last === undefined || to > last.base + last.span
}

/** The first offset whose batch took effect at or after `position`; the current start if no earlier records remain. */
export function endAt(topics: TopicRegistry, state: PartitionState, position: number): number {
  let low = state.start
  let high = state.next
  while (low < high) {
    const mid = low + Math.floor((high - low) / 2)
    const entry = topics.floor(state, mid)
    // After compaction there may be no entry at an offset: use the one below it.
    if (entry === undefined) low = mid + 1
    else if (entry.effectLsn < position) low = Math.max(mid + 1, entry.base + entry.span)
    else high = Math.max(low, entry.base)
  }
  return low
}
