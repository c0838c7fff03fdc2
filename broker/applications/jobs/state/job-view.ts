// Derives the state of a job from its rows and the workers' share group. It changes nothing, so it also runs outside
// apply.

import { failedTopicName, workersGroupName } from '../../../../wire/jobs.ts'
import type { ApplicationHost } from '../../../core/state/application.ts'
import type { PartitionOffset } from '../../../core/state/commands.ts'
import { topicPartitionKey } from '../../../core/state/share/share-group.ts'
import type { SharePartition } from '../../../core/state/share/share-partition.ts'
import { nextUnresolved } from './failed-jobs.ts'
import type { JobStore } from './job-store.ts'
import {
  cancellationKey,
  dueKey,
  idText,
  type JobRow,
  type Position,
  type Schedule,
} from './rows.ts'
import { skippedAfter } from './skipped-records.ts'

export class JobView {
  private readonly host: ApplicationHost
  private readonly store: JobStore

  constructor(host: ApplicationHost, store: JobStore) {
    this.host = host
    this.store = store
  }

  row(topicId: number, id: string): JobRow | undefined {
    return this.store.get<JobRow>(topicId, idText(id))
  }

  isCancelled(topicId: number, position: Position): boolean {
    if (this.store.counters(topicId).cancelled === 0) return false
    return this.store.get(topicId, cancellationKey(position)) !== undefined
  }

  /** Whether the record's job was cancelled, replaced or cleared, and the workers' group has passed it before. */
  isSkipped(topicId: number, { partition, offset }: Position): boolean {
    const [range] = skippedAfter(this.store, topicId, partition, offset, 1)
    return range !== undefined && range.from <= offset
  }

  /** Whether a locked job may be in a handler. Workers with isolation need not say so. */
  mayHaveStarted(topicId: number, { isStarted, position }: JobRow): boolean {
    if (isStarted === true) return true
    const delivery =
      position && this.sharePartition(topicId, position.partition)?.records.get(position.offset)
    return delivery?.stage !== undefined && this.host.flags().infersJobStart
  }

  sharePartition(topicId: number, partition: number): SharePartition | undefined {
    const topic = this.host.topics.byId.get(topicId)
    const group = topic && this.host.shares.byName.get(workersGroupName(topic.name))
    return group?.partitions.get(topicPartitionKey(topicId, partition))
  }

  /** Where a record of the topic is, for the workers' group. */
  recordState(topicId: number, position: Position): 'waiting' | 'locked' | 'gone' {
    const { partition, offset } = position
    const topic = this.host.topics.byId.get(topicId)
    if (topic === undefined || offset < (topic.partitions[partition]?.start ?? Infinity))
      return 'gone'
    const share = this.sharePartition(topicId, partition)
    if (share !== undefined && offset < share.end) {
      const delivery = share.records.get(offset)
      if (delivery === undefined) return 'gone'
      if (delivery.holder !== undefined) return 'locked'
    }
    return this.isSkipped(topicId, position) ? 'gone' : 'waiting'
  }

  /** Whether the record is waiting, and has neither run nor been cancelled. */
  awaitsFirstAttempt(topicId: number, position: Position): boolean {
    if (this.recordState(topicId, position) !== 'waiting' || this.isCancelled(topicId, position))
      return false
    return !this.sharePartition(topicId, position.partition)?.records.get(position.offset)?.count
  }

  /** The record of this id that a worker has locked. */
  runningRecord(topicId: number, row: JobRow | undefined): Position | undefined {
    const record = row?.position ?? row?.previous
    return record && this.recordState(topicId, record) === 'locked' ? record : undefined
  }

  /** Whether the schedule must not be delivered yet, because the previous record of its id may still run. */
  wouldOverlap(topicId: number, { id, repeat }: Schedule): boolean {
    if (id === undefined || (repeat !== undefined && repeat.overlap !== false)) return false
    return this.mayPreviousRun(topicId, id)
  }

  /** Whether the previous record of this id is running, or waits for an attempt. */
  mayPreviousRun(topicId: number, id: string): boolean {
    const previous = this.row(topicId, id)?.previous
    if (previous === undefined) return false
    const state = this.recordState(topicId, previous)
    return state === 'locked' || (state === 'waiting' && !this.isCancelled(topicId, previous))
  }

  /** Whether the id repeats with `overlap: false`. */
  isExclusive(topicId: number, id: string): boolean {
    return this.scheduleOf(topicId, this.row(topicId, id))?.repeat?.overlap === false
  }

  scheduleOf(topicId: number, row: JobRow | undefined): Schedule | undefined {
    return row?.slot && this.store.get<Schedule>(topicId, dueKey(row.slot))
  }

  /** A failed job is unfinished until it is retried or discarded. */
  isUnfinished(topicId: number, row: JobRow): boolean {
    if (row.position !== undefined) return this.recordState(topicId, row.position) !== 'gone'
    return (this.runningRecord(topicId, row) ?? this.unresolvedFailure(topicId, row)) !== undefined
  }

  unresolvedFailure(topicId: number, { failedOffset }: JobRow): PartitionOffset | undefined {
    const { byId, byName } = this.host.topics
    const failed = byName.get(failedTopicName(byId.get(topicId)?.name ?? ''))
    if (failedOffset === undefined || failed === undefined) return undefined
    const { start = 0, next = 0 } = failed.partitions[0] ?? {}
    const isStored = failedOffset >= start && failedOffset < next
    if (!isStored || nextUnresolved(this.store, failed.id, failedOffset) !== failedOffset)
      return undefined
    return { topicId: failed.id, partition: 0, offset: failedOffset }
  }

  /** Whether a finished job's row has expired only because the clock has jumped. It is hidden, but not deleted yet. */
  isHeld(topicId: number, row: JobRow): boolean {
    if (row.finishedAt === undefined) return false
    const { now, wait } = this.host.time()
    if (wait.kind !== 'ahead') return false
    const finishedAt = this.host.topics.timeCorrections.latest(row.finishedAt)
    const overdueMs = now - finishedAt - row.keepMs
    const isInGap = finishedAt <= wait.after && overdueMs >= 0 && overdueMs < wait.ms
    return isInGap && !this.isUnfinished(topicId, row)
  }

  /** The id of a job that will never complete can be added again. */
  exists(topicId: number, id: string): boolean {
    const row = this.row(topicId, id)
    if (row === undefined || this.isHeld(topicId, row)) return false
    return row.state === 'scheduled' || row.state === 'completed' || this.isUnfinished(topicId, row)
  }
}
