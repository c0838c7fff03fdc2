// Keeps workers from the records of cancelled, replaced and cleared jobs.
//
// A record cannot be taken out of its topic, so a cancellation stays until the workers' group has passed that record.
// It then becomes a skipped range (skipped-records.ts), in case the group is reset.

import type { ApplicationHost } from '../../../core/state/application.ts'
import type { JobStore } from './job-store.ts'
import type { JobView } from './job-view.ts'
import {
  type Cancellation,
  cancellationKey,
  isAt,
  type JobRow,
  type Position,
  recheckMs,
  type SkippedRange,
} from './rows.ts'
import { addSkipped } from './skipped-records.ts'

export class Cancellations {
  private readonly host: ApplicationHost
  private readonly store: JobStore
  private readonly view: JobView

  constructor(host: ApplicationHost, store: JobStore, view: JobView) {
    this.host = host
    this.store = store
    this.view = view
  }

  /** Prevents further attempts of a record. */
  cancelRecord(topicId: number, position: Position, time: number): void {
    const state = this.view.recordState(topicId, position)
    if (state === 'gone') return
    this.store.set(topicId, cancellationKey(position), {
      ...position,
      expiresAt: time + recheckMs,
      ...(state === 'locked' && { wasRunning: true }),
    } satisfies Cancellation)
  }

  /** Call this when a record leaves the queue. @returns whether it was cancelled */
  takeCancellation(topicId: number, position: Position): boolean {
    if (!this.view.isCancelled(topicId, position)) return false
    this.store.set(topicId, cancellationKey(position), undefined)
    this.skipRecord(topicId, position)
    return true
  }

  /** Keeps a record that has left the queue from running after a reset of the workers' group. */
  skipRecord(topicId: number, { partition, offset }: Position): void {
    this.skipRange(topicId, { partition, from: offset, to: offset + 1 })
  }

  /** Like {@link skipRecord}, for consecutive records. */
  skipRange(topicId: number, range: SkippedRange): void {
    if (!this.host.flags().storesSkippedJobs) return
    const start = this.host.topics.byId.get(topicId)?.partitions[range.partition]?.start ?? Infinity
    if (range.to > Math.max(start, range.from)) addSkipped(this.store, topicId, range)
  }

  /** Cancels the previous record of a successor, if `maxDelayMs` has kept that in the queue. */
  cancelKept(topicId: number, { previous, repeats }: JobRow, time: number): void {
    if (previous === undefined || repeats || !this.host.flags().cancelsKeptJobs) return
    if (!this.view.isCancelled(topicId, previous)) this.cancelRecord(topicId, previous, time)
  }

  /** Once its successor is due, a kept record gets no attempt after its first. */
  limitAttempts(topicId: number, id: string, time: number): void {
    const row = this.view.row(topicId, id)
    if (row?.previous && !this.view.awaitsFirstAttempt(topicId, row.previous))
      this.cancelKept(topicId, row, time)
  }

  /** Like {@link takeCancellation}, for a replaced record that `maxDelayMs` has kept in the queue. */
  takeKept(topicId: number, id: string, position: Position): boolean {
    if (!this.host.flags().cancelsKeptJobs) return false
    const row = this.view.row(topicId, id)
    if (row?.repeats || !isAt(row?.previous, position)) return false
    this.skipRecord(topicId, position)
    return true
  }
}
