// The object that a worker passes to its handler, and the actions that keep the row of a job with an id current.

import { invalidRequest } from '../../wire/errors.ts'
import { jobLimits, repeatHeader } from '../../wire/jobs.ts'
import type { PartitionOffset } from '../base/positions.ts'
import { stringifyStrict } from '../base/stringify.ts'
import { errorMessage } from '../consumer/dead-letter.ts'
import { ignorable } from '../queue/ack-batcher.ts'
import { DeliveredRecord, type RecordOrigin } from '../queue/delivered-record.ts'
import type { QueueRecord } from '../queue/queue-record.ts'
import type { JobAction, JobClient } from './job-client.ts'
import { isLonger, jobIdOf, lastHeader } from './job-headers.ts'
import { ProgressWriter } from './progress-writer.ts'

declare const resultType: unique symbol

/** One attempt of a job. */
export class Job<V, Result = unknown> {
  /** Exists only as a type, by which {@link Transaction.ack} checks a result. */
  declare readonly [resultType]?: Result
  /** The id that the job was added with, if any. */
  readonly id: string | undefined
  /** The id of the repeating job that this is a run of, if any. */
  readonly repeat: string | undefined
  readonly value: V
  /** Counts from 1. */
  readonly attempt: number
  /** When the job entered the queue, in Unix ms. */
  readonly timestamp: number
  readonly #client: JobClient
  readonly #record: QueueRecord<V, unknown>
  #progress: ProgressWriter | undefined

  /** Jobs come from {@link Jobs.work}. */
  constructor(client: JobClient, record: QueueRecord<V, unknown>) {
    this.id = jobIdOf(record)
    this.repeat = lastHeader(record, repeatHeader)
    this.value = record.value as V
    this.attempt = record.deliveryCount
    this.timestamp = record.timestamp
    this.#client = client
    this.#record = record
  }

  /** Aborts if the attempt times out, this worker loses the job, or a close reaches its deadline. */
  get signal(): AbortSignal {
    return this.#record.signal
  }

  /**
   * Stores up to 1 KiB of JSON for {@link Jobs.get}. A job without an id has no row, so this only validates it. During
   * an outage it resolves within 10 s, and the newest value is stored afterwards.
   */
  readonly progress = async (progress: unknown): Promise<void> => {
    const fields = { progress: stringifyStrict(progress) }
    const { jobProgressBytesMax: limit } = jobLimits
    if (isLonger(fields.progress, limit))
      throw invalidRequest(`progress has more than ${limit} bytes of JSON (jobProgressBytesMax)`, {
        field: 'progress',
      })
    const origin = originOf(this.#record)
    // After a lost lock, the row may belong to another attempt, or to the job of a newer topic.
    if (this.id === undefined || origin.held.isAborted) return
    this.#progress ??= new ProgressWriter(this.#client, origin)
    await this.#progress.write({ ...actionOf('progress', this.id, this.#record), ...fields })
  }

  /** Fails the job without further attempts. */
  readonly reject = (error?: unknown): Promise<void> => {
    const { member, held } = originOf(this.#record)
    return ignorable(member.settler.reject(held, error ?? 'rejected', true))
  }

  /**
   * Runs the job again `ms` (at most one day) after the handler has ended. This attempt does not count.
   * @throws INVALID_REQUEST
   */
  readonly retryLater = (ms: number): Promise<void> => {
    const { member, held } = originOf(this.#record)
    // It throws synchronously, so that a handler that does not await it cannot complete the job.
    member.settler.requestDefer(held, ms)
    return Promise.resolve()
  }

  /**
   * Lets the attempt run for at least `ms` from now (at most one hour), even beyond `maxProcessingMs`, and even if
   * it blocks the event loop. Once the worker disconnects, the job is retried within `recordLockDurationMs`.
   */
  readonly extend = (ms: number): Promise<void> => {
    const { member, held } = originOf(this.#record)
    return ignorable(member.settler.extend(held, ms))
  }

  /** The queue record of a job; undefined for other values. */
  static recordOf(job: object): QueueRecord<unknown, unknown> | undefined {
    return typeof job === 'object' && job !== null && #record in job
      ? (job as Job<unknown>).#record
      : undefined
  }
}

export function originOf(record: QueueRecord<unknown, unknown>): RecordOrigin {
  return DeliveredRecord.originOf(record) as RecordOrigin
}

export function actionOf(
  type: string,
  id: string,
  { topic, partition, offset }: PartitionOffset,
): JobAction {
  return { type, topic, id, partition, offset }
}

/** The job has run, so a result that cannot be stored does not fail it. {@link Jobs.result} reports that instead. */
export function completion(id: string, record: PartitionOffset, value: unknown): JobAction {
  const action = actionOf('complete', id, record)
  if (value === undefined) return action
  try {
    const result = stringifyStrict(value)
    const { jobResultBytesMax: limit } = jobLimits
    if (!isLonger(result, limit)) return { result, ...action }
    return { ...action, error: `it has more than ${limit} bytes of JSON (jobResultBytesMax)` }
  } catch (error) {
    return { ...action, error: errorMessage(error) }
  }
}
