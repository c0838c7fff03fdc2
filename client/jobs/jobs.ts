// Background jobs (docs/develop/jobs.md): a thin layer over a topic, a queue and the broker's scheduled records.

import { abortable } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { encodeUtf8, LogloomError, type RecordInput } from '../../wire/index.ts'
import {
  type JobCounts,
  type JobDescription,
  type JobEntry,
  type JobLimit,
  type JobQueueListing,
  type JobRepeat,
  type ListedState,
  pausedConfigKey,
} from '../../wire/jobs.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import {
  checkOptions,
  checkRun,
  checkSelector,
  type DryRunOption,
  type DryRunOrIndex,
  isDryRun,
  rejectOptions,
  signalOnly,
} from '../base/check-options.ts'
import { type CloseOptions, closeOptions } from '../base/close-deadline.ts'
import { ifMissing } from '../base/failures.ts'
import { isPromise, type MaybePromise, mapValue } from '../base/maybe-promise.ts'
import { endWith } from '../base/pending-writes.ts'
import { stringifyStrict } from '../base/stringify.ts'
import type { Topic } from '../base/topic.ts'
import { classTag, formatValue } from '../base/values.ts'
import { recordInput } from '../producer/record-input.ts'
import type { Queue } from '../queue/queue.ts'
import { isCodecOutage } from '../reader/codec-outage.ts'
import type { JobAction, JobClient } from './job-client.ts'
import {
  type AddJobOptions,
  addFields,
  checkJobId,
  type FailedJobs,
  type FinishedJobs,
  finishedFields,
  limitFields,
  rejectJobName,
  repeatFields,
  selectionFields,
  type WorkOptions,
  workOptions,
} from './job-options.ts'
import { type JobHandler, runWorker, workerQueue } from './worker.ts'

/** The state of a job with an id. */
export interface JobStatus<Result = unknown> extends Omit<JobDescription, 'progress' | 'result'> {
  readonly progress?: unknown
  readonly result?: Result
}

/** A job from {@link Jobs.list}. */
export interface ListedJob<V> extends Omit<JobEntry, 'value'> {
  /** The name of the queue. */
  readonly topic: string
  /** Undefined if the topic's codec cannot decode `bytes`, which may be why the job has failed. */
  readonly value: V | undefined
  /** The stored value. Null if the record has none, or has more than 1 MiB. */
  readonly bytes: Uint8Array | null
}

/** Builds the action that adds a job. For {@link Transaction.add}. */
export const jobAdders = new WeakMap<
  object,
  { client: JobClient; action(value: never, o: AddJobOptions): MaybePromise<JobAction> }
>()

const isAdded = (): boolean => true

const noJobs: JobCounts = { scheduled: 0, waiting: 0, running: 0, failed: 0 }

/**
 * A queue of jobs. Create one with {@link Client.jobs}. Jobs have the type `V`, and are added as `Input`. Their results
 * have the type `Result`, which is not checked at run time.
 */
export class Jobs<V = unknown, Input = V, Result = unknown> {
  /** The name of the topic. */
  readonly name: string
  readonly #client: JobClient
  readonly #topic: Topic<V, Input>
  readonly #workers = new Set<Queue<V, unknown>>()

  /** Use {@link Client.jobs} instead. */
  constructor(client: JobClient, topic: Topic<V, Input>) {
    this.name = topic.name
    this.#client = client
    this.#topic = topic
    jobAdders.set(this, { client, action: (value, options) => this.#addAction(value, options) })
  }

  /**
   * Adds a job, and resolves once it is durable. The first call creates the topic if it is missing.
   * @returns false if a job with this id exists, or with `ifExists: 'replace'` if it repeats; nothing has changed then
   * @throws INVALID_REQUEST, LIMIT_EXCEEDED; otherwise like {@link Producer.send}
   */
  add(value: Input, options?: AddJobOptions): Promise<boolean>
  async add(value: Input, options?: AddJobOptions, extra?: unknown): Promise<boolean> {
    rejectJobName(extra)
    const { committer } = this.#client.options
    committer.assertOpen()
    // Returning the promise would create two more.
    const result = await (options === undefined
      ? committer.afterCodec(this.name, this.#serialize(value), this.#send)
      : committer.afterCodec(this.name, this.#addAction(value, options), this.#add))
    return result
  }

  readonly #add = (action: JobAction): Promise<boolean> => {
    const client = this.#client
    if ((action['id'] ?? action['delayMs'] ?? action['at']) === undefined)
      return this.#send(action['value'] as Uint8Array)
    return this.#track(client.write([action], ([traced]) => client.commit(traced as JobAction)))
  }

  readonly #send = (value: string | Uint8Array): Promise<boolean> =>
    this.#write(() => this.#client.producer.send(this.name, { value })).then(isAdded)

  /**
   * Adds a job at each time of a cron expression, or at an interval, until it is cancelled. Calling it again with the
   * same id replaces the value and the times, so it is safe to call at each start. The default time zone is UTC.
   * @throws INVALID_REQUEST; CONFLICT if an unfinished job from {@link add} has this id
   */
  repeat(id: string, value: Input, when: JobRepeat): Promise<void>
  async repeat(id: string, value: Input, when: JobRepeat, extra?: unknown): Promise<void> {
    rejectOptions('jobs.repeat', extra)
    const { committer } = this.#client.options
    committer.assertOpen()
    const fields = { ...repeatFields(when), id: checkJobId(id) }
    const write = (bytes: Uint8Array): Promise<boolean> =>
      this.#write(() => this.#commit(fields.type, { ...fields, value: bytes }))
    if (await committer.afterCodec(this.name, this.#encode(value), write)) return
    throw new LogloomError(
      'CONFLICT',
      `${this.name} has an unfinished job with the id ${id}, which does not repeat`,
      { topic: this.name, id },
      { hint: 'cancel that job, or use another id' },
    )
  }

  /**
   * Cancels a job that is scheduled, repeating or waiting. Its id can then be added again.
   * @returns false if there is no such job, or if it is running or has finished. A repeating job always ends, but with
   * `overlap: false` the result is false if a worker has its last run, which may still start.
   */
  async cancel(id: string, options: DryRunOrIndex = {}): Promise<boolean> {
    if (!isDryRun('jobs.cancel', options)) return this.#change('cancel', id)
    const { state } = (await this.get(id)) ?? {}
    return state === 'scheduled' || state === 'waiting'
  }

  /**
   * Makes a delayed job due now, or adds one run of a repeating job without changing its schedule.
   * @returns false if no job with this id is scheduled or repeating, or with `overlap: false` if a run is unfinished;
   * nothing has changed then
   */
  runNow(id: string): Promise<boolean>
  async runNow(id: string, extra?: unknown): Promise<boolean> {
    rejectOptions('jobs.runNow', extra)
    return this.#change('runNow', id)
  }

  /**
   * Calls `handler` for each job, at least once, until the client, this object or `signal` closes the worker. A job
   * that fails its last attempt moves to the failed jobs.
   * @returns a promise that resolves once the worker has closed
   * @throws the error that stopped the worker, such as AUTHORIZATION_FAILED
   */
  async work(handler: JobHandler<V, Result>, options: WorkOptions = {}): Promise<void> {
    checkRun(workOptions, handler, options)
    const queue = workerQueue(this.#client, this.#topic, options)
    this.#workers.add(queue)
    try {
      await runWorker(this.#client, this.name, queue, handler, options)
    } finally {
      this.#workers.delete(queue)
    }
  }

  /** The state of a job; undefined if no job has this id, or if it has expired. */
  async get(id: string): Promise<JobStatus<Result> | undefined> {
    const fields = { topic: this.name, ids: [checkJobId(id)] }
    const response = await this.#client.call('getJobs', fields).catch(ifMissing(undefined))
    const [job] = (response?.['jobs'] ?? []) as readonly (JobDescription | null)[]
    return job ? (statusOf(job) as JobStatus<Result>) : undefined
  }

  /**
   * Waits for a job, also through outages, and returns what its handler has returned, as JSON. `R` is not checked.
   * @throws JOB_FAILED if it fails, is cancelled or has no storable result; UNKNOWN_JOB
   */
  async result<R extends Result = Result>(
    id: string,
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): Promise<R> {
    checkOptions(signalOnly('jobs.result'), options)
    const waiting = this.#client.results.wait(this.name, checkJobId(id), options.signal)
    const job = await waiting.catch(ifMissing(undefined))
    const details = { topic: this.name, id }
    if (job === undefined)
      throw new LogloomError('UNKNOWN_JOB', `${this.name} has no job with the id ${id}`, details)
    const { state, error, repeats } = job
    if (repeats)
      throw invalidRequest(`job ${id} of ${this.name} repeats, so it has no result`, {
        field: 'id',
      })
    if (state === 'completed' && error === undefined) return statusOf(job).result as R
    const outcome =
      state === 'completed'
        ? 'has completed, but its result was not stored'
        : state === 'failed'
          ? 'has failed'
          : `was ${state}`
    const message = `job ${id} of ${this.name} ${outcome}${error === undefined ? '' : `: ${error}`}`
    throw new LogloomError('JOB_FAILED', message, { ...details, state })
  }

  /** The number of jobs in each state, and whether the queue is paused. A repeating job counts as one scheduled job. */
  async counts(): Promise<JobCounts & { readonly paused: boolean }> {
    const response = await this.#client
      .call('describeJobs', { topic: this.name })
      .catch(ifMissing(undefined))
    const [queue] = (response?.['queues'] ?? []) as readonly JobQueueListing[]
    const {
      topic: _,
      limit: _limit,
      ...counts
    } = queue ?? { topic: this.name, ...noJobs, paused: false }
    return counts
  }

  /** Iterates over the jobs in one state, the oldest or next one first. Jobs that change meanwhile may be missed. */
  list(state: ListedState): AsyncGenerator<ListedJob<V>, void, void>
  async *list(state: ListedState, extra?: unknown): AsyncGenerator<ListedJob<V>, void, void> {
    rejectOptions('jobs.list', extra)
    for await (const { value: bytes, ...entry } of this.#entries({ state }))
      yield { ...entry, topic: this.name, value: await this.#tryDecode(bytes), bytes }
  }

  async *#entries(selection: object): AsyncGenerator<JobEntry, void, void> {
    let fields = {}
    for (;;) {
      const request = { topic: this.name, ...selection, ...fields }
      const page = await this.#client.call('listJobs', request).catch(ifMissing(undefined))
      yield* (page?.['jobs'] ?? []) as readonly JobEntry[]
      if (page?.['cursor'] === undefined) return
      fields = { cursor: page['cursor'] }
    }
  }

  async #countFailed(jobs: FailedJobs): Promise<number> {
    selectionFields(this.name, jobs)
    if (jobs === 'all') return (await this.counts()).failed
    if (jobs.id !== undefined) return Number((await this.get(jobs.id))?.state === 'failed')
    for await (const { offset } of this.#entries({ state: 'failed', offset: jobs.offset }))
      return Number(offset === jobs.offset)
    return 0
  }

  /**
   * Moves failed jobs back to the queue, each once and with all its attempts. A run with `overlap: false` stays failed
   * while another run is unfinished.
   * @returns how many
   */
  async retry(jobs: FailedJobs, options: DryRunOrIndex = {}): Promise<number> {
    if (isDryRun('jobs.retry', options)) return this.#countFailed(jobs)
    return this.#track(this.#resolve('retryJobs', jobs))
  }

  /** Removes failed jobs from the list. @returns how many */
  async discard(jobs: FailedJobs, options: DryRunOrIndex = {}): Promise<number> {
    if (isDryRun('jobs.discard', options)) return this.#countFailed(jobs)
    return this.#track(this.#resolve('discardJobs', jobs))
  }

  /**
   * Removes the waiting and scheduled jobs, and frees their ids. Running, repeating and failed jobs stay.
   * @returns how many
   */
  async clear(options: DryRunOption = {}): Promise<number> {
    // `clear('failed')` would otherwise remove the other jobs.
    if (classTag(options) !== 'Object') {
      throw invalidRequest(`jobs.clear takes no selection, not ${formatValue(options)}`, {
        hint: "it removes waiting and scheduled jobs; for others, use discard('all') or removeFinished()",
      })
    }
    if (!isDryRun('jobs.clear', options)) return this.#track(this.#remove('clearJobs', {}))
    const { waiting, scheduled } = await this.counts()
    let repeating = 0
    for await (const { repeat } of this.#entries({ state: 'scheduled', repeats: true }))
      if (repeat) repeating++
    return waiting + scheduled - repeating
  }

  /** Removes the ids and results of finished jobs, by default of all. Discard failed jobs first. @returns how many */
  async removeFinished(...args: [jobs?: FinishedJobs, options?: DryRunOrIndex]): Promise<number> {
    if (args.length > 0) checkSelector('jobs.removeFinished', 'jobs', args[0])
    const [jobs = 'all', options = {}] = args
    const selection = finishedFields(jobs)
    if (!isDryRun('jobs.removeFinished', options))
      return this.#track(this.#remove('removeFinishedJobs', selection))
    const fields = { topic: this.name, ...selection, dryRun: true }
    const { count = 0 } =
      (await this.#client.call('removeFinishedJobs', fields).catch(ifMissing(undefined))) ?? {}
    return Number(count)
  }

  /** Stops all workers from getting further jobs, until {@link resume}. Jobs can still be added. */
  pause(): Promise<void>
  async pause(extra?: unknown): Promise<void> {
    rejectOptions('jobs.pause', extra)
    await this.#write(() => this.#alter({ config: { [pausedConfigKey]: 'true' } }))
  }

  resume(): Promise<void>
  async resume(extra?: unknown): Promise<void> {
    rejectOptions('jobs.resume', extra)
    const change = { config: {}, unset: [pausedConfigKey] }
    await this.#track(this.#client.inOrder(this.name, () => this.#alter(change))).catch(
      ifMissing(undefined),
    )
  }

  /**
   * Limits all workers of the queue together, in all processes. It replaces the earlier limit, so `{}` removes that.
   * @throws INVALID_REQUEST
   */
  async limit(limit: JobLimit): Promise<void> {
    const change = limitFields(limit)
    await this.#write(() => this.#alter(change))
  }

  /** Closes the workers of this object gracefully, like {@link Queue.close}. Its other methods stay usable. */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions(closeOptions, options)
    await Promise.all([...this.#workers].map(queue => queue.close(options)))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Runs a write that creates the topic if it is missing. */
  #write<R>(write: () => Promise<R>): Promise<R> {
    return this.#track(this.#client.withOpen([this.name], write))
  }

  /** Makes the ack or commit of the calling handler wait for the write. */
  #track<R>(written: Promise<R>): Promise<R> {
    return endWith(this.#client.options.connection.writes?.begin(), written)
  }

  #addAction(value: Input, options: AddJobOptions): MaybePromise<JobAction> {
    const fields = addFields(options)
    return mapValue(this.#encode(value), bytes =>
      Object.assign(fields, { topic: this.name, value: bytes }),
    )
  }

  async #change(type: string, id: string): Promise<boolean> {
    const { committer } = this.#client.options
    committer.assertOpen()
    const fields = { id: checkJobId(id) }
    const write = (): Promise<boolean> =>
      this.#track(this.#client.inOrder(this.name, () => this.#commit(type, fields)))
    return committer.afterCodec(this.name, undefined, write).catch(ifMissing(false))
  }

  #commit(type: string, fields: object): Promise<boolean> {
    return this.#client.commit({ ...fields, type, topic: this.name })
  }

  #serialize(value: Input): MaybePromise<string | Uint8Array> {
    if (value === null || value === undefined)
      throw invalidRequest(`a job needs a value, not ${String(value)}`, {
        field: 'value',
        hint: 'use {} for no data',
      })
    // A Buffer would become a JSON object.
    if (value instanceof Uint8Array && this.#topic.serialize === stringifyStrict)
      throw invalidRequest(`the jobs of ${this.name} are JSON, not bytes`, {
        field: 'value',
        hint: 'use topic(name, { serialize, deserialize })',
      })
    return mapValue(recordInput(this.#topic, { value }), ownValue)
  }

  #encode(value: Input): MaybePromise<Uint8Array> {
    return mapValue(this.#serialize(value), each =>
      typeof each === 'string' ? encodeUtf8(each) : each,
    )
  }

  async #tryDecode(bytes: Uint8Array | null): Promise<V | undefined> {
    if (bytes === null) return undefined
    const { closed } = this.#client.options.committer
    try {
      const value = this.#topic.deserialize(bytes)
      return (isPromise(value) ? await abortable(value, closed) : value) as V
    } catch (error) {
      if (error === closed.reason || isCodecOutage(error)) throw error
      // The caller gets the bytes.
      return undefined
    }
  }

  async #resolve(op: string, jobs: FailedJobs): Promise<number> {
    let total = 0
    for (let fields = selectionFields(this.name, jobs); ; ) {
      const response = await this.#client
        .call(op, { topic: this.name, ...fields })
        .catch(ifMissing(undefined))
      const { count = 0, from, to } = response ?? {}
      total += Number(count)
      if (from === undefined) return total
      fields = { from, to }
    }
  }

  async #remove(op: string, selection: object): Promise<number> {
    for (let fields = selection; ; ) {
      const response = await this.#client
        .call(op, { topic: this.name, ...fields })
        .catch(ifMissing(undefined))
      const { count = 0, cursor } = response ?? {}
      if (cursor === undefined) return Number(count)
      fields = { ...selection, cursor }
    }
  }

  #alter(change: object): Promise<unknown> {
    return this.#client.call('alterTopic', { topic: this.name, ...change })
  }
}

/** The caller may modify its bytes while the job waits to be sent. */
function ownValue({ value }: RecordInput): string | Uint8Array {
  return typeof value === 'string' ? value : new Uint8Array(value as Uint8Array)
}

function statusOf({ progress, result, ...rest }: JobDescription): JobStatus {
  return {
    ...rest,
    ...(progress !== undefined && { progress: parseJson(progress) }),
    ...(result !== undefined && { result: parseJson(result) }),
  }
}
