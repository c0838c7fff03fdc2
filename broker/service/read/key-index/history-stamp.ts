// Ties a stored run to the history of the log that it was built from. After a restore, a promotion or a power cut, the
// same topic id and offsets may belong to other records, and an old run would hide them.

import type { StateView } from '../../../core/api.ts'
import { findFork } from '../../../core/state/history/timeline-token.ts'
import type { PartitionState } from '../../../core/state/topics/topics.ts'

export interface HistoryStamp {
  readonly logId: number
  readonly timeline: number
  readonly timelineStart: number
  /** The run's records are below this log position. */
  readonly position: number
  /** These two change if a rebuilt state has skipped other entries, although the timelines are the same. */
  readonly recoveredAt: number
  readonly skipped: number
}

export type HistoryView = Pick<StateView, 'applied' | 'history' | 'countSkipped'>

/** For a run that ends at the offset `to`. */
export function stampHistory(broker: HistoryView, state: PartitionState, to: number): HistoryStamp {
  const { logId, recoveredAt, timelines } = broker.history
  const { id: timeline = 0, start: timelineStart = 0 } = timelines.at(-1) ?? {}
  const skipped = broker.countSkipped(state, 0, to)
  return { logId, timeline, timelineStart, position: broker.applied, recoveredAt, skipped }
}

export function isSameHistory(
  broker: HistoryView,
  state: PartitionState,
  stamp: HistoryStamp & { readonly to: number },
): boolean {
  const { logId, timeline: id, timelineStart: start, position, to } = stamp
  const now = stampHistory(broker, state, to)
  if (logId !== now.logId || stamp.recoveredAt !== now.recoveredAt) return false
  const { sharedBelow } = findFork(broker.history, { logId, id, start, ancestors: [] })
  return (
    position <= Math.min(sharedBelow, now.position) &&
    position > state.prependedAt &&
    to <= state.next &&
    stamp.skipped === now.skipped
  )
}
