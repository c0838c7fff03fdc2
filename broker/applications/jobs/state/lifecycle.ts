// The life of a job that is scheduled or has an id.
//
//   schedule ──► scheduled ──► queued ──► completed ──► expired
//   append ──────────│─────────► │ ▲
//                    ▼           ▼ └── retry
//                 cancelled ◄────┴───► failed ──► discarded
//
// Replacing a running job cancels its further attempts. The row then describes the successor, which is a schedule, and
// names the running record as `previous`. The scheduler checks that record until it is unlocked, however that happens.

import type { JobRepeat } from '../../../../wire/jobs.ts'
import type { ActionPublish, ApplicationHost } from '../../../core/state/application.ts'
import type { PartitionOffset } from '../../../core/state/commands.ts'
import type { ClockWait } from '../../../core/state/time/clock-wait.ts'
import { planReplacement } from './burst.ts'
import { Cancellations } from './cancellations.ts'
import {
  type DueJob,
  hasBatch,
  type JobAction,
  type JobResult,
  type ResolvedJob,
} from './commands.ts'
import { resolve } from './failed-jobs.ts'
import type { JobStore, StoredRow } from './job-store.ts'
import { JobView } from './job-view.ts'
import {
  type Cancellation,
  cancellationKey,
  dueKey,
  expiringRowKey,
  expiryKey,
  idText,
  isAt,
  type JobRow,
  nextCheckAt,
  type Position,
  recheckMs,
  type Schedule,
  type Slot,
  sections,
} from './rows.ts'
import { findTrimmed } from './skipped-records.ts'

type Of<T extends JobAction['type']> = Extract<JobAction, { readonly type: T }>

export class Lifecycle {
  readonly view: JobView
  readonly cancellations: Cancellations
  private readonly host: ApplicationHost
  private readonly store: JobStore

  constructor(host: ApplicationHost, store: JobStore) {
    this.host = host
    this.store = store
    this.view = new JobView(host, store)
    this.cancellations = new Cancellations(host, store, this.view)
  }

  /** Applies the actions in order. @returns their results */
  change(
    actions: readonly JobAction[],
    publish: ActionPublish,
    time: number,
  ): readonly JobResult[] {
    let batch = 0
    const lastPositions = new Map<number, Position>()
    const append = ({ topicId, id, keepMs, shared }: Of<'append'>): boolean => {
      const last = shared === 'next' ? lastPositions.get(topicId) : undefined
      if (last === undefined) batch++
      if (shared === undefined && id !== undefined && this.view.exists(topicId, id)) return false
      const { partition, offset } = last ?? publish.append(batch - 1)
      const position = { partition, offset: last === undefined ? offset : offset + 1 }
      lastPositions.set(topicId, position)
      if (id !== undefined) this.enqueue(topicId, id, keepMs, position, time)
      return true
    }
    return actions.map(action => {
      switch (action.type) {
        case 'append':
          return append(action)
        case 'schedule':
          return this.schedule(action)
        case 'replace':
          return this.replace(action, publish, hasBatch(action) ? batch++ : undefined, time)
        case 'repeat':
          return this.repeat(action)
        case 'cancel':
          return this.cancel(action, time)
        case 'runNow':
          return this.runNow(action, publish, action.hasRun ? batch++ : undefined)
        case 'start':
          return this.start(action)
        case 'progress':
          return this.update(action, row => ({ ...row, progress: action.progress }))
        case 'complete':
        case 'fail':
          break
      }
      return this.finish(action, publish, time)
    })
  }

  /** Removes schedules whose records start at `first`. They MUST exist. */
  deliver(topicId: number, jobs: readonly DueJob[], first: Position, time: number): void {
    let { offset } = first
    for (const job of jobs) {
      const schedule = this.store.get<Schedule>(topicId, dueKey(job)) as Schedule
      if (job.isBlocked) {
        this.cancellations.limitAttempts(topicId, schedule.id as string, time)
        if (this.view.wouldOverlap(topicId, schedule))
          this.moveBlocked(topicId, job, schedule, job.nextAt ?? time)
        continue
      }
      this.store.set(topicId, dueKey(job), undefined)
      const position = { partition: first.partition, offset: job.isSkipped ? offset : offset++ }
      const { id, repeat } = schedule
      const row = id === undefined ? undefined : this.view.row(topicId, id)
      // A correction of log time moves delayed jobs too.
      if (repeat === undefined && job.nextAt !== undefined) {
        this.put(topicId, job.nextAt, schedule, row?.keepMs ?? 0, row?.previous)
        continue
      }
      if (id === undefined || row === undefined) continue
      const isTracked = !job.isSkipped && this.host.flags().tracksLastRun
      const previous = isTracked ? position : row.previous
      if (repeat === undefined)
        this.enqueue(topicId, id, row.keepMs, position, time, schedule.burstStartedAt)
      else if (job.nextAt !== undefined)
        this.put(topicId, job.nextAt, schedule, row.keepMs, previous)
      else this.store.set(topicId, idText(id), undefined)
    }
  }

  /** Moves the rows of failed jobs back to the queue, in which their records start at `first`, or discards them. */
  resolve(
    topicId: number,
    jobs: readonly ResolvedJob[],
    first: Position | undefined,
    time: number,
  ): void {
    jobs.forEach(({ id, offset, runOf }, i) => {
      const position = first && { partition: first.partition, offset: first.offset + i }
      if (position && runOf !== undefined && this.view.isExclusive(topicId, runOf)) {
        this.store.set(topicId, idText(runOf), {
          ...this.view.row(topicId, runOf),
          previous: position,
        })
      }
      const row = id === undefined ? undefined : this.view.row(topicId, id)
      if (id === undefined || row?.failedOffset !== offset) return
      if (position === undefined)
        this.store.set(topicId, idText(id), {
          ...finished(row, 'discarded', time),
          error: row.error ?? '',
        })
      else {
        // The job may yet be cancelled, which would only cover its new record.
        if (row.failedRecord !== undefined) this.cancellations.skipRecord(topicId, row.failedRecord)
        this.enqueue(topicId, id, row.keepMs, position, time)
      }
    })
  }

  /** Deletes up to `limit` expired or trimmed rows, but postpones those of unfinished jobs. @returns how many */
  expire(topicId: number, time: number, limit: number): number {
    const expired = this.findExpired(topicId, time, this.host.time().wait, limit)
    for (const [indexKey] of expired) {
      const key = expiringRowKey(indexKey)
      const row = this.store.get<JobRow | Cancellation>(topicId, key) as JobRow | Cancellation
      const corrected = 'state' in row ? this.correctFinish(row) : undefined
      if (corrected !== undefined) {
        this.store.set(topicId, key, corrected)
        continue
      }
      const isNeeded =
        key[0] === sections.ids
          ? this.view.isUnfinished(topicId, row as JobRow) ||
            this.view.isHeld(topicId, row as JobRow)
          : this.view.recordState(topicId, row as Cancellation) !== 'gone'
      this.store.set(topicId, key, isNeeded ? { ...row, expiresAt: time + recheckMs } : undefined)
      if (!isNeeded && key[0] === sections.cancelled)
        this.cancellations.skipRecord(topicId, row as Cancellation)
    }
    const topic = this.host.topics.byId.get(topicId)
    const trimmed = topic ? findTrimmed(this.store, topic, limit - expired.length) : []
    for (const key of trimmed) this.store.set(topicId, key, undefined)
    return expired.length + trimmed.length
  }

  /** Returns rows of the expiry index. It skips those whose time lies in a gap of the clock. */
  findExpired(topicId: number, time: number, wait: ClockWait, limit: number): readonly StoredRow[] {
    const scan = (from: number, to: number): readonly StoredRow[] =>
      from > to
        ? []
        : this.store.scan(topicId, { from: expiryKey(from), to: expiryKey(to + 1) }, limit)
    if (wait.kind !== 'ahead') return scan(0, time)
    const verified = time - wait.ms
    return [...scan(0, verified), ...scan(Math.max(0, verified + 1, wait.resumedAt), time)].slice(
      0,
      limit,
    )
  }

  /** Undefined unless the job finished while log time was behind. */
  private correctFinish(row: JobRow): JobRow | undefined {
    if (row.finishedAt === undefined) return undefined
    const finishedAt = this.host.topics.timeCorrections.latest(row.finishedAt)
    if (finishedAt === row.finishedAt) return undefined
    return { ...row, finishedAt, expiresAt: finishedAt + row.keepMs }
  }

  private schedule({ topicId, dueAt, keepMs, schedule }: Of<'schedule'>): boolean {
    if (schedule.id !== undefined && this.view.exists(topicId, schedule.id)) return false
    this.put(topicId, dueAt, schedule, keepMs)
    return true
  }

  private replace(
    action: Of<'replace'>,
    publish: ActionPublish,
    batch: number | undefined,
    time: number,
  ): JobResult {
    const {
      topicId,
      keepMs,
      schedule: { id },
    } = action
    const row = this.view.row(topicId, id)
    if (row?.repeats) return false
    const { schedule, dueAt, isDue, kept } = planReplacement(this.view, action, row)
    const running = this.view.runningRecord(topicId, row)
    if (row?.slot !== undefined) this.store.set(topicId, dueKey(row.slot), undefined)
    if (row !== undefined && kept === undefined) this.cancelReplaced(topicId, row, time)
    const previous = running ?? kept
    if (batch === undefined || !isDue) this.put(topicId, dueAt, schedule, keepMs, previous)
    else if (previous === undefined) {
      const { partition, offset } = publish.append(batch)
      this.enqueue(topicId, id, keepMs, { partition, offset }, time, schedule.burstStartedAt)
      return true
    } else this.put(topicId, nextCheckAt(dueAt), { ...schedule, isBlocked: true }, keepMs, previous)
    return batch === undefined ? true : 'blocked'
  }

  private cancelReplaced(topicId: number, row: JobRow, time: number): void {
    if (row.position !== undefined) this.cancellations.cancelRecord(topicId, row.position, time)
    this.cancellations.cancelKept(topicId, row, time)
    this.discardFailure(topicId, row)
    // A job that has failed or was dropped gets no cancellation.
    const record = row.position ?? row.failedRecord
    if (record && !this.view.isCancelled(topicId, record))
      this.cancellations.skipRecord(topicId, record)
  }

  /** A retry of a replaced job's failure would run the old value. */
  private discardFailure(topicId: number, row: JobRow): void {
    const letter = this.view.unresolvedFailure(topicId, row)
    if (letter === undefined) return
    const { byId, timeCorrections } = this.host.topics
    // In a topic that was deleted and created again, the offset is another job's.
    const createdAt = byId.get(letter.topicId)?.createdAt ?? 0
    const wasClockAhead =
      createdAt > this.host.time().now && this.host.flags().resolvesFailureAfterClockJump
    if (createdAt > timeCorrections.latest(row.finishedAt ?? 0) && !wasClockAhead) return
    resolve(this.store, letter.topicId, letter.offset)
  }

  /** Keeps the sequence, by which `removeJobs` knows when the job was added. */
  private moveBlocked(topicId: number, from: Slot, schedule: Schedule, dueAt: number): void {
    const id = schedule.id as string
    const slot: Slot = { dueAt, sequence: from.sequence }
    this.store.set(topicId, dueKey(from), undefined)
    this.store.set(topicId, dueKey(slot), { ...schedule, isBlocked: true })
    this.store.set(topicId, idText(id), { ...this.view.row(topicId, id), slot })
  }

  /** Makes the successor of a finished job due before its next check. */
  private unblock(topicId: number, id: string, time: number): void {
    const row = this.view.row(topicId, id)
    const schedule = this.view.scheduleOf(topicId, row)
    if (row?.slot === undefined || schedule?.id !== id || !schedule.isBlocked) return
    if (row.slot.dueAt > time) this.moveBlocked(topicId, row.slot, schedule, time)
  }

  /** The row is kept while the previous record runs, so that the id's next job does not overlap with that. */
  markCancelled(topicId: number, id: string, row: JobRow, time: number): void {
    const previous = row.previous && this.view.runningRecord(topicId, row)
    this.cancellations.cancelKept(topicId, row, time)
    this.store.set(topicId, idText(id), {
      ...finished(row, 'cancelled', time),
      ...(previous && { previous }),
    })
  }

  /** An unchanged interval or expression keeps its next run, so an application can call this at each start. */
  private repeat({ topicId, dueAt, keepMs, schedule }: Of<'repeat'>): boolean {
    const row = this.view.row(topicId, schedule.id)
    const slot = row?.slot
    const old = this.view.scheduleOf(topicId, row)
    const previous = row?.previous
    const isTaken =
      old === undefined ? row && !previous && this.view.isUnfinished(topicId, row) : !old.repeat
    if (isTaken === true) return false
    if (slot !== undefined) this.store.set(topicId, dueKey(slot), undefined)
    if (slot !== undefined && timesOf(old?.repeat) === timesOf(schedule.repeat))
      this.put(
        topicId,
        slot.dueAt,
        { ...schedule, startAt: old?.startAt ?? dueAt },
        keepMs,
        previous,
      )
    else this.put(topicId, dueAt, { ...schedule, startAt: dueAt }, keepMs, previous)
    return true
  }

  private cancel({ topicId, id }: Of<'cancel'>, time: number): boolean {
    const row = this.view.row(topicId, id)
    if (row?.slot !== undefined && row.previous !== undefined) {
      // A locked record may be prefetched, and start after this.
      const isLocked = this.view.runningRecord(topicId, row) !== undefined
      if (isLocked && !row.repeats) return false
      // The schedule ends in any case, or one whose runs follow each other closely could never be cancelled.
      if (this.view.isExclusive(topicId, id)) {
        this.store.set(topicId, dueKey(row.slot), undefined)
        this.cancellations.cancelRecord(topicId, row.previous, time)
        this.markCancelled(topicId, id, row, time)
        return !isLocked
      }
    }
    if (row?.slot !== undefined) this.store.set(topicId, dueKey(row.slot), undefined)
    else if (row?.position !== undefined) {
      const state = this.view.recordState(topicId, row.position)
      if (state === 'gone' || (state === 'locked' && this.view.mayHaveStarted(topicId, row)))
        return false
      const cancellation: Cancellation = { ...row.position, expiresAt: time + recheckMs }
      this.store.set(topicId, cancellationKey(row.position), cancellation)
    } else return false
    this.cancellations.cancelKept(topicId, row, time)
    this.store.set(topicId, idText(id), finished(row, 'cancelled', time))
    return true
  }

  private runNow(
    { topicId, id, dueAt }: Of<'runNow'>,
    publish: ActionPublish,
    batch: number | undefined,
  ): JobResult {
    const row = this.view.row(topicId, id)
    const schedule = this.view.scheduleOf(topicId, row)
    if (row?.slot === undefined || schedule === undefined) return false
    if (schedule.repeat === undefined) {
      // The scheduler would start the delay again after a correction of log time.
      const { delay: _, ...due } = schedule
      this.store.set(topicId, dueKey(row.slot), undefined)
      this.put(topicId, Math.min(dueAt, row.slot.dueAt), due, row.keepMs, row.previous)
      return 'blocked'
    }
    // Without a batch, the id has only begun to repeat during the request.
    if (batch === undefined || this.view.wouldOverlap(topicId, schedule)) return false
    const { partition, offset } = publish.append(batch)
    this.store.set(topicId, idText(id), { ...row, previous: { partition, offset } })
    return true
  }

  /** A worker may have lost its lock, and the next one may have acknowledged the record and its cancellation. */
  private start(action: Of<'start'>): boolean {
    const { topicId, id, position } = action
    if (this.view.isCancelled(topicId, position) || this.view.isSkipped(topicId, position))
      return false
    const isGone = this.view.recordState(topicId, position) === 'gone'
    if (isGone && !isAt(this.view.row(topicId, id)?.position, position)) return false
    return this.update(action, row => ({ ...row, isStarted: true }))
  }

  private finish(action: Of<'complete' | 'fail'>, publish: ActionPublish, time: number): boolean {
    const { topicId, position, error } = action
    const letter = action.type === 'fail' ? publish.offsets[action.deadLetter] : undefined
    if (
      this.cancellations.takeCancellation(topicId, position) ||
      this.cancellations.takeKept(topicId, action.id, position)
    ) {
      // It was replaced, or has failed before its start. A retry would run it.
      if (letter?.partition === 0) resolve(this.store, letter.topicId, letter.offset)
      this.unblock(topicId, action.id, time)
    }
    return this.update(action, row => {
      if (action.type === 'fail') {
        const { offset } = letter as PartitionOffset
        return {
          ...finished(row, 'failed', time),
          error: action.error,
          failedOffset: offset,
          ...(this.host.flags().storesFailedRecord && { failedRecord: position }),
        }
      }
      const { result } = action
      // Most jobs have no result, and skip the cost of the spreads.
      if ((result ?? error) === undefined) return finished(row, 'completed', time)
      return {
        ...finished(row, 'completed', time),
        ...(result !== undefined && { result }),
        ...(error !== undefined && { error }),
      }
    })
  }

  /** Changes the row if it belongs to the record. A record without one, such as a replayed one, still runs. */
  private update(
    { topicId, id, position }: Of<'start' | 'progress' | 'complete' | 'fail'>,
    change: (row: JobRow) => JobRow,
  ): true {
    const row = this.view.row(topicId, id)
    if (row !== undefined && isAt(row.position, position))
      this.store.set(topicId, idText(id), change(row))
    return true
  }

  private put(
    topicId: number,
    dueAt: number,
    schedule: Schedule,
    keepMs: number,
    previous?: Position,
  ): void {
    const slot: Slot = { dueAt, sequence: this.store.nextSequence(topicId) }
    this.store.set(topicId, dueKey(slot), schedule)
    if (schedule.id !== undefined)
      this.store.set(topicId, idText(schedule.id), {
        state: 'scheduled',
        keepMs,
        slot,
        ...(schedule.repeat && { repeats: true }),
        ...(previous && { previous }),
      } satisfies JobRow)
  }

  private enqueue(
    topicId: number,
    id: string,
    keepMs: number,
    position: Position,
    time: number,
    burstStartedAt?: number,
  ): void {
    const expiresAt = time + Math.max(keepMs, recheckMs)
    const row: JobRow = this.host.flags().keepsQueuedJobs
      ? { state: 'queued', keepMs, position, keptUntil: expiresAt }
      : { state: 'queued', keepMs, position, expiresAt }
    this.store.set(
      topicId,
      idText(id),
      burstStartedAt === undefined ? row : { ...row, burstStartedAt },
    )
  }
}

const timesOf = (repeat: JobRepeat | undefined): string =>
  JSON.stringify({ ...repeat, overlap: undefined })

function finished({ keepMs, progress }: JobRow, state: JobRow['state'], time: number): JobRow {
  const row = { state, keepMs, finishedAt: time, expiresAt: time + keepMs }
  return progress === undefined ? row : { ...row, progress }
}
