// Adjusts a read result to show the partition as of a past log position (protocol.md 6.5).
//
// Records of transactions that were open at that position are hidden, even if they committed later. The result is
// flagged if compaction may have removed a record in favor of one written after the position.

import { transactionalProducerOf } from '../../../../wire/kafka/kafka-batch.ts'
import { type PastState, pastLimits } from '../../state/topics/past.ts'
import { compactedEnd, type PartitionState } from '../../state/topics/topics.ts'
import { isAborted } from './aborted.ts'
import type { ReadItem, ReadResult } from './read-result.ts'

/** The result of a read as of a position. */
export interface PastResult extends ReadResult {
  /** Whether compaction has passed the position; absent when reading the current state. */
  readonly compacted?: boolean
}

/**
 * `read` MUST stop at the partition's end as of `position`. Call this after the read completes, because compaction may
 * pass the position during the read.
 */
export function pastResult(
  past: PastState,
  state: PartitionState,
  position: number,
  read: ReadResult,
): PastResult {
  const { compacted = false, open = [] } = pastLimits(past, state, position, read.end)
  // Above the compacted range, only removed aborted batches leave holes. Their removal must not change the result.
  const abortedFrom =
    state.transactions === undefined || position < past.history.endsFrom
      ? Number.POSITIVE_INFINITY
      : compactedEnd(state)
  const hide = (item: ReadItem): ReadItem => {
    if (item.kind === 'gap')
      return item.gap === 'compacted' && item.offset >= abortedFrom
        ? { ...item, gap: 'aborted' }
        : item
    const { batch, offset, span } = item
    const range = { kind: 'gap', offset, next: offset + span } as const
    if (isAborted(batch, offset, open)) return { ...range, gap: 'aborted' }
    // The history no longer shows whether its transaction had committed at that position.
    const isUnknown = position < state.historyFrom && transactionalProducerOf(batch) !== undefined
    return isUnknown ? { ...range, gap: 'compacted' } : item
  }
  const items = read.items.map(hide)
  const bytes = items.reduce((sum, item) => sum + (item.kind === 'gap' ? 0 : item.batch.length), 0)
  return { ...read, items, bytes, compacted }
}
