// Runs a handler over records, sequentially per key and in parallel across keys.
//
// At most `concurrency` handlers run at a time. A record is finished when its handler returns or it has been
// dead-lettered, and abandoned if the member loses its partition. Any other failure stops the run and leaves the record
// uncommitted.

import { type Backoff, fullJitterMs } from '../../wire/async/backoff.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { callHandler } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import type { KnownOptions } from '../base/check-options.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import { isTransient } from '../base/failures.ts'
import { type YieldCheck, yieldCheckFor } from '../base/handler-slice.ts'
import { Notifier } from '../base/notifier.ts'
import type { TopicOrName } from '../base/topic.ts'
import { clampedOption } from '../base/validate-number.ts'
import { ConsumerRecord, type GroupRecord, type TakenBatch } from './group-record.ts'
import type { GroupReporter } from './group-reporter.ts'
import type { HeldPartition } from './held-partition.ts'
import { mayRetry, type PartitionTasks, type Task } from './partition-tasks.ts'
import type { RecordWrites } from './record-writes.ts'
import { TaskScheduler } from './task-scheduler.ts'

/** Processes one record for {@link Consumer.run}. It may be async; throwing marks the attempt as failed. */
export type Handler<V, K> = (record: GroupRecord<V, K>) => unknown

/** Options of {@link Consumer.run}. */
export interface RunOptions<Retry = unknown> {
  /** The maximum number of handlers running in parallel. Default: 1. */
  readonly concurrency?: number | undefined
  /**
   * The unit of ordering: each `key` (default) or each `partition`. With a concurrency above 1, {@link
   * GroupRecord.commit} and transactions require `partition`.
   */
  readonly order?: 'key' | 'partition' | undefined
  /**
   * Whether a partition's records without a key are handled one at a time, in order, or in parallel up to
   * `concurrency`. Default: `ordered`, with a warning if that leaves handlers idle.
   */
  readonly keyless?: 'ordered' | 'parallel' | undefined
  /** Retries a failed handler, with jittered exponential backoff. A pause holds retries back. Default: no retries. */
  readonly retry?: (RetryOptions & Retry) | undefined
  /**
   * A topic or function for records whose handler still fails after all retries. They then count as processed. Default:
   * none, so the run ends with the error.
   *
   * A topic receives the original bytes, plus headers that give the record's origin and the error. Undecodable records
   * are treated the same way unless the consumer sets `onInvalid`; a function receives those as bytes.
   */
  readonly deadLetter?: TopicOrName | GiveUp | undefined
}

interface RetryOptions {
  /** The maximum number of calls after the first one. Default: 0. */
  readonly maxRetries?: number
  /** @deprecated Use `maxRetries`, which means the same. In queues and jobs, `attempts` includes the first call. */
  readonly attempts?: number
  /** The first backoff, in ms. Default: 100. */
  readonly backoffMs?: number
  /** The longest backoff, in ms. Default: 10000. */
  readonly maxBackoffMs?: number
}

export const runRetryOptions: KnownOptions<RetryOptions> = {
  call: 'retry',
  names: { attempts: true, backoffMs: true, maxBackoffMs: true, maxRetries: true },
  aliases: {
    initialretrytime: 'backoffMs',
    maxretrytime: 'maxBackoffMs',
    retries: 'maxRetries, the new name of attempts',
  },
}

export const runOptions: KnownOptions<RunOptions> = {
  call: 'consumer.run',
  names: {
    concurrency: true,
    order: ['key', 'partition'],
    keyless: ['ordered', 'parallel'],
    retry: true,
    deadLetter: true,
  },
  aliases: { retries: 'retry', partitionsconsumedconcurrently: 'concurrency' },
}

/** A dead-letter function, called for a record that still fails after all retries. */
export type GiveUp = (record: GroupRecord<unknown, unknown>, error: unknown) => unknown

export interface RunnerContext {
  readonly onFailure: GiveUp | undefined
  readonly reporter: GroupReporter
  /** Partitions that may have a batch. The runner empties it. */
  readonly ready: Set<HeldPartition>
  /** The partition's next batch, if there is one now. */
  readonly take: (held: HeldPartition) => TakenBatch | undefined
  /** Why reading has stopped, if it has. */
  readonly inputError: () => Error | undefined
  /** Notified when `ready`, `inputError` or `signal` may have changed. */
  readonly changed: Notifier
  /** Called when a slot is free and no record can use it. */
  readonly onStarved: () => void
  /** Called when the handlers have used up their time slice. */
  readonly onYield: () => void
  readonly writes: RecordWrites
  readonly clock: ClientClock
  readonly maxBytes: number
  /** Aborts when the consumer starts to close. Queued records are then no longer started. */
  readonly signal: AbortSignal
}

export class Runner<V, K> {
  /** True if records of one partition can be processed in parallel. */
  readonly isByKey: boolean
  readonly #handler: Handler<V, K>
  readonly #context: RunnerContext
  readonly #concurrency: number
  readonly #maxRetries: number
  readonly #backoff: Backoff
  /** A dead-letter function is application code, so it counts toward the concurrency. */
  readonly #deadLetterNeedsSlot: boolean
  readonly #scheduler: TaskScheduler
  readonly #yieldIfNeeded: YieldCheck
  /** The records that occupy a handler slot, in no order. */
  readonly #running: Task[] = []
  /** True until the warning about keyless records, unless the application has chosen their order. */
  #warnsOfKeyless: boolean
  /** The dead letters in flight. */
  #deadLetters = 0
  /** True while no handler starts, so that the event loop can run. */
  #isYielding = false
  /** The partition of each handler that has finished meanwhile. */
  readonly #interrupted: PartitionTasks[] = []
  readonly #idle = new Notifier()
  #failure: { readonly error: unknown } | undefined

  /** @throws INVALID_REQUEST for invalid numbers */
  constructor(handler: Handler<V, K>, options: RunOptions, context: RunnerContext) {
    this.#handler = handler
    this.#context = context
    this.#yieldIfNeeded = yieldCheckFor(context.clock)
    this.#concurrency = Math.floor(clampedOption('concurrency', options.concurrency, 1, 1))
    // With a concurrency of 1, keep partition order, because a manual commit covers all earlier records.
    this.isByKey = this.#concurrency > 1 && options.order !== 'partition'
    this.#warnsOfKeyless = this.isByKey && options.keyless === undefined
    const isParallel = options.keyless === 'parallel'
    if (isParallel && options.order === 'partition')
      throw invalidRequest(
        "keyless: 'parallel' contradicts order: 'partition': remove one of them",
        { field: 'keyless' },
      )
    if (isParallel && options.concurrency === undefined)
      warnNoEffect("keyless: 'parallel'", 'concurrency')
    const { maxRetries, attempts, backoffMs, maxBackoffMs } = options.retry ?? {}
    if ((backoffMs ?? maxBackoffMs) !== undefined && (maxRetries ?? attempts) === undefined)
      warnNoEffect('retry', 'retry.maxRetries')
    if (maxRetries !== undefined && attempts !== undefined) {
      throw invalidRequest('retry has both maxRetries and its old name attempts: remove attempts')
    }
    this.#maxRetries = clampedOption(
      'maxRetries',
      maxRetries,
      clampedOption('attempts', attempts, 0, 0),
      0,
    )
    this.#backoff = {
      baseMs: clampedOption('backoffMs', backoffMs, 100, 0),
      maxMs: clampedOption('maxBackoffMs', maxBackoffMs, 10_000, 0),
    }
    this.#deadLetterNeedsSlot = typeof options.deadLetter === 'function'
    this.#scheduler = new TaskScheduler({
      concurrency: this.#concurrency,
      ordering: this.isByKey ? (isParallel ? 'keyed' : 'key') : 'partition',
      maxBytes: context.maxBytes,
      clock: context.clock,
      signal: context.signal,
      take: context.take,
      isOpen: () => this.#failure === undefined && !context.signal.aborted,
      onChange: () => this.#schedule(),
    })
  }

  /** True while handlers are very fast. */
  get isFast(): boolean {
    return this.#scheduler.isFast
  }

  /** The records whose handlers are running. */
  get running(): readonly Task['record'][] {
    return this.#running.map(({ record }) => record)
  }

  /** Resolves when the input has ended and all handlers have finished. Rejects as soon as one record fails. */
  async run(): Promise<void> {
    const { changed, inputError, signal } = this.#context
    // A handler may close the consumer, which must know by then that it is running.
    await Promise.resolve()
    for (;;) {
      this.#schedule()
      const error = inputError()
      if (error !== undefined) this.#failure ??= { error }
      if (this.#failure !== undefined) throw this.#failure.error
      if (this.#scheduler.usage.records === 0 && signal.aborted) return
      await changed.wait()
    }
  }

  /** Resolves once no handler is running. The partitions MUST be stopped. */
  async drained(): Promise<void> {
    while (this.#scheduler.usage.records > 0) await this.#idle.wait()
  }

  /** Starts as many records as possible. */
  #schedule(): void {
    const { changed, onStarved, ready, signal } = this.#context
    const scheduler = this.#scheduler
    for (;;) {
      if (ready.size > 0) {
        for (const held of ready) scheduler.onReadable(held)
        ready.clear()
      }
      if (this.#running.length >= this.#concurrency || this.#isYielding) break
      const picked = scheduler.pick()
      if (picked === undefined) {
        // Skipping a gap in a replay has made its source ready.
        if (ready.size > 0) continue
        if (this.#warnsOfKeyless && scheduler.usage.hasKeylessWaited) this.#warnOfKeyless()
        onStarved()
        break
      }
      this.#start(picked.tasks, picked.task)
      scheduler.offer(picked.tasks)
    }
    if (scheduler.usage.records > 0) return
    this.#idle.notify()
    if (signal.aborted) changed.notify()
  }

  #warnOfKeyless(): void {
    this.#warnsOfKeyless = false
    this.#context.reporter.warn(
      'keyless',
      () =>
        "records without a key run one at a time in a partition: set keyless: 'parallel' or 'ordered'",
    )
  }

  #start(tasks: PartitionTasks, task: Task): void {
    task.slot = this.#running.push(task) - 1
    tasks.running++
    const { writes } = this.#context
    const { held, record, seekEpoch } = task
    const scope = writes.tracker.openHandler()
    void callHandler(
      this.#handler,
      record as GroupRecord<V, K>,
      () => {
        writes.add(held, ConsumerRecord.storedOffset(record), seekEpoch, scope)
        this.#onHandled(tasks, task)
      },
      (error: unknown) => {
        writes.add(held, ConsumerRecord.storedOffset(record), seekEpoch, scope)
        return this.#onFailed(tasks, task, error)
      },
      scope,
    )
    const nextSlice = this.#yieldIfNeeded()
    if (nextSlice === undefined) return
    this.#isYielding = true
    this.#context.onYield()
    void nextSlice.then(() => {
      this.#isYielding = false
      for (const each of this.#interrupted.splice(0)) this.#reuseSlot(each)
      this.#schedule()
    })
  }

  #freeSlot(tasks: PartitionTasks, task: Task): void {
    const last = this.#running.pop() as Task
    if (last !== task) {
      last.slot = task.slot
      this.#running[task.slot] = last
    }
    tasks.running--
  }

  #onHandled(tasks: PartitionTasks, task: Task): void {
    this.#freeSlot(tasks, task)
    tasks.topic.inRow = 0
    tasks.settle(task, true)
    this.#reuseSlot(tasks)
    if (this.#scheduler.unblock(tasks.topic)) this.#schedule()
  }

  #reuseSlot(tasks: PartitionTasks): void {
    if (this.#isYielding) {
      this.#interrupted.push(tasks)
      return
    }
    const next =
      this.#running.length < this.#concurrency ? this.#scheduler.reuseSlot(tasks) : undefined
    if (next === undefined) {
      this.#offer(tasks)
      return
    }
    this.#start(tasks, next)
    if (this.#running.length < this.#concurrency && this.#scheduler.offer(tasks)) this.#schedule()
  }

  #offer(tasks: PartitionTasks): void {
    this.#scheduler.offer(tasks)
    this.#schedule()
  }

  /** Retries or dead-letters a record. Meanwhile its key stays busy, but its slot is free. Never rejects. */
  async #onFailed(tasks: PartitionTasks, task: Task, error: unknown): Promise<void> {
    const { clock } = this.#context
    const retry = task.failures++
    const finishing = retry < this.#maxRetries ? undefined : this.#deadLetter(task, error)
    if (finishing === undefined && mayRetry(task)) this.#report(task, error, 'retry')
    const keepsSlot = this.#deadLetterNeedsSlot || this.#deadLetters > this.#concurrency
    if (finishing !== undefined && keepsSlot) await finishing
    this.#freeSlot(tasks, task)
    tasks.failing++
    tasks.topic.failing++
    if (retry === 0) tasks.topic.inRow++
    this.#offer(tasks)
    if (finishing !== undefined) tasks.settle(task, await finishing)
    else {
      await sleep(clock, fullJitterMs(retry, this.#backoff, clock), task.record.signal)
      if (mayRetry(task)) tasks.retries.push(task)
      else tasks.settle(task, false)
    }
    tasks.failing--
    tasks.topic.failing--
    this.#scheduler.unblock(tasks.topic)
    this.#offer(tasks)
  }

  /** Ends the run if that is impossible. Never rejects. @returns whether the record is finished */
  async #deadLetter(task: Task, error: unknown): Promise<boolean> {
    const { record } = task
    const { changed, onFailure } = this.#context
    if (record.signal.aborted) return false
    this.#deadLetters++
    try {
      if (onFailure === undefined) throw error
      await onFailure(record, error)
      this.#report(task, error, 'deadLetter')
      return true
    } catch (last) {
      // The partition's next owner receives the record again.
      if (record.signal.aborted && isTransient(last)) return false
      this.#report(task, last, 'stopped')
      this.#failure ??= { error: last }
      changed.notify()
      return false
    } finally {
      this.#deadLetters--
    }
  }

  #report(
    { record, held, failures }: Task,
    error: unknown,
    outcome: 'retry' | 'deadLetter' | 'stopped',
  ): void {
    const stored = {
      topic: held.topic,
      partition: held.partition,
      offset: ConsumerRecord.storedOffset(record),
    }
    const details = { deliveryCount: failures, attempts: this.#maxRetries + 1, stored }
    this.#context.reporter.reportOutcome(record, error, outcome, details)
  }
}

function warnNoEffect(option: string, needed: string): void {
  warnOnce(
    runOptions.call,
    option,
    () => `${runOptions.call}: ${option} has no effect without ${needed}`,
  )
}
