// What the clients of the jobs scenario were told, and the state of the queue that follows from it.
//
// Each job has a unique value. Each change is a command, so it takes effect once and its result is known in the end.

import type { JobState } from '../../../wire/jobs.ts'
import { check, checkEqual } from '../service/checks.ts'

export const topic = 'work'
export const failedTopic = 'work.failed'
export const group = 'work.workers'
/** The id and the value of the repeating job. */
export const tick = 'tick'
export const everyMs = 300

export interface Position {
  readonly partition: number
  readonly offset: number
}

export interface ModelJob {
  readonly value: string
  readonly id: string | undefined
  /** The earliest time at which it may be appended. */
  readonly at: number
  /** It is due after the end of the run. */
  readonly isDistant: boolean
  /** Its row expires during the run. */
  readonly expires: boolean
  readonly addedLsn: number
  cancelledLsn?: number
}

/** A record that a worker has acknowledged, together with its row and its dead letter. */
export interface FinishedRecord extends Position {
  readonly value: string
  readonly timestamp: number
  readonly lsn: number
  readonly result?: string
  readonly failedOffset?: number
}

interface Start extends Position {
  readonly value: string
  readonly lsn: number
  readonly mayRun: boolean
}

export const keyOf = ({ partition, offset }: Position): string => `${partition}@${offset}`

/** What happens to a failed job. It depends only on the offset, so competing and resent requests agree. */
export function resolutionOf(failedOffset: number): 'retryJobs' | 'discardJobs' | undefined {
  return (['retryJobs', 'discardJobs', undefined, 'retryJobs'] as const)[failedOffset % 4]
}

export class JobModel {
  /** The accepted jobs, by value. */
  readonly jobs = new Map<string, ModelJob>()
  readonly finished = new Map<string, FinishedRecord>()
  readonly starts: Start[] = []
  /** One due time of the repeating job. */
  tickAt = 0

  finish(record: FinishedRecord): void {
    check(!this.finished.has(keyOf(record)), `${keyOf(record)} was finished twice`)
    this.finished.set(keyOf(record), record)
  }

  /** In the order of their dead letters. */
  get failures(): readonly (FinishedRecord & { readonly failedOffset: number })[] {
    return [...this.finished.values()]
      .flatMap(({ failedOffset, ...record }) =>
        failedOffset === undefined ? [] : [{ ...record, failedOffset }],
      )
      .sort((a, b) => a.failedOffset - b.failedOffset)
  }

  /** A job's finished records, oldest first. */
  recordsOf(value: string): readonly FinishedRecord[] {
    return [...this.finished.values()]
      .filter(record => record.value === value)
      .sort((a, b) => a.lsn - b.lsn)
  }

  /** The job's row once the queue is empty, or null if that has expired. */
  rowOf(job: ModelJob): { state: JobState; result?: string; error?: string } | null {
    const last = this.recordsOf(job.value).at(-1)
    if (job.cancelledLsn !== undefined) return job.expires ? null : { state: 'cancelled' }
    if (last === undefined) return { state: job.isDistant ? 'scheduled' : 'waiting' }
    const { failedOffset, result = '' } = last
    const isListed = failedOffset !== undefined && resolutionOf(failedOffset) === undefined
    if (job.expires && !isListed) return null
    return failedOffset === undefined
      ? { state: 'completed', result }
      : { state: isListed ? 'failed' : 'discarded', error: result }
  }

  /** Call it once the queue is empty. `ends` has the end offset of each partition. */
  verify(ends: readonly number[]): void {
    const all = ends.flatMap((end, partition) =>
      Array.from({ length: end }, (_, offset) => keyOf({ partition, offset })),
    )
    const missing = all.filter(key => !this.finished.has(key))
    checkEqual('the records that no worker has finished', missing, [])
    for (const { value } of this.finished.values())
      check(value === tick || this.jobs.has(value), `${value} was appended, but not accepted`)
    for (const job of this.jobs.values()) this.verifyRecords(job)
    this.verifyIds()
    for (const start of this.starts) this.verifyStart(start)
    const intervals = this.recordsOf(tick).map(({ timestamp }) =>
      Math.floor((timestamp - this.tickAt) / everyMs),
    )
    checkEqual('the intervals of the repeating job', intervals, [...new Set(intervals)])
  }

  /** An id is added again only after its job was cancelled or discarded. Only the ids that are never reused expire. */
  private verifyIds(): void {
    const previous = new Map<string, ModelJob>()
    for (const job of [...this.jobs.values()].sort((a, b) => a.addedLsn - b.addedLsn)) {
      if (job.id === undefined) continue
      const earlier = previous.get(job.id)
      previous.set(job.id, job)
      if (earlier === undefined) continue
      const { state } = this.rowOf(earlier) ?? {}
      const endedLsn = earlier.cancelledLsn ?? this.recordsOf(earlier.value).at(-1)?.lsn ?? Infinity
      const wasFree = (state === 'cancelled' || state === 'discarded') && endedLsn <= job.addedLsn
      check(wasFree, `the id ${job.id} was added again, although its job is ${state}`)
    }
  }

  /** The order of the commands within one entry is unknown. */
  private verifyStart({ value, lsn, mayRun, ...position }: Start): void {
    const { cancelledLsn = Infinity } = this.jobs.get(value) ?? {}
    const { lsn: finishedLsn = Infinity } = this.finished.get(keyOf(position)) ?? {}
    if (mayRun) check(lsn <= cancelledLsn, `${value} started at ${lsn}, after its cancellation`)
    else check(lsn >= Math.min(cancelledLsn, finishedLsn), `${value} could not start at ${lsn}`)
  }

  private verifyRecords({ value, at, isDistant, cancelledLsn }: ModelJob): void {
    const records = this.recordsOf(value)
    const retries = records.filter(
      ({ failedOffset }) =>
        failedOffset !== undefined && resolutionOf(failedOffset) === 'retryJobs',
    )
    const isUndelivered = isDistant || (cancelledLsn !== undefined && records.length === 0)
    const expected = isUndelivered ? 0 : 1 + retries.length
    checkEqual(`the number of records of ${value}`, records.length, expected)
    const { timestamp = at } = records[0] ?? {}
    check(timestamp >= at, `${value} was appended ${at - timestamp} ms early`)
  }
}
