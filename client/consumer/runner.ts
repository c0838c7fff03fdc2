// Runs a handler over records, sequentially per key and in parallel across keys.
//
// At most `concurrency` handlers run at a time. A record is finished when its handler returns or it has been
// dead-lettered, and abandoned if the member loses its partition. Any other failure stops the run and leaves the record
// uncommitted.

import { type Backoff, fullJitterMs } from '../../wire/async/backoff.ts'
import { callHandler, LogloomError } from '../../wire/index.ts'
import type { KnownOptions, RetryOptions } from '../base/check-options.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import { Notifier } from '../base/notifier.ts'
import type { TopicOrName } from '../base/topic.ts'
import { clampedOption } from '../base/validate-number.ts'
import type { GroupRecord, TakenBatch } from './group-record.ts'
import type { HeldPartition } from './held-partition.ts'

/** Processes one record for {@link Consumer.run}. It may be async; throwing marks the attempt as failed. */
export type Handler<V, K> = (record: GroupRecord<V, K>) => unknown

export interface RunOptions {
  /** The maximum number of handlers running in parallel. Default: 1. */
  readonly concurrency?: number
  /**
   * The unit of ordering: each `key` (default) or each `partition`. With a concurrency above 1, {@link
   * GroupRecord.commit} and transactions require `partition`.
   */
  readonly order?: 'key' | 'partition'
  /**
   * Retries a failed handler up to `attempts` times, with jittered exponential backoff from `backoffMs` (default 100)
   * to `maxBackoffMs` (default 10000). Default: no retries.
   */
  readonly retry?: RetryOptions
  /**
   * A topic or function for records whose handler still fails after all retries. They then count as processed. Default:
   * none, so the run ends with the error.
   *
   * A topic receives the original bytes, plus headers that give the record's origin and the error. Undecodable records
   * are treated the same way unless the consumer sets `onInvalid`; a function receives those as bytes.
   */
  readonly deadLetter?: TopicOrName | GiveUp
}

export const runOptions: KnownOptions<RunOptions> = {
  call: 'consumer.run',
  names: { concurrency: true, order: ['key', 'partition'], retry: true, deadLetter: true },
  aliases: { retries: 'retry', partitionsconsumedconcurrently: 'concurrency' },
}

/** A dead-letter function, called for a record that still fails after all retries. */
export type GiveUp = (record: GroupRecord<unknown, unknown>, error: unknown) => unknown

export interface RunnerContext {
  readonly onFailure: GiveUp | undefined
  /** The next batch, if there is one now. @throws if the input has failed */
  readonly poll: () => TakenBatch | undefined
  /** Notified when `poll` or `isEnding` may give another result. */
  readonly changed: Notifier
  readonly clock: ClientClock
  /** If true, queued records are no longer started. */
  readonly isEnding: () => boolean
}

/** A record that is queued or being handled. */
interface Task {
  readonly taken: TakenBatch
  readonly record: GroupRecord<unknown, unknown>
  readonly partition: PartitionQueue
  readonly queue: TaskQueue
  /** The next record of its queue. */
  successor: Task | undefined
}

/** Records that are handled one at a time. */
interface TaskQueue {
  /** Undefined for a partition's own queue. */
  readonly key: string | undefined
  /** The last unfinished record. */
  tail: Task | undefined
}

/** It outlives an assignment, so that the order also holds if a lost partition returns. */
interface PartitionQueue extends TaskQueue {
  held: HeldPartition
  /** Its unfinished records, in this queue and those of its keys. */
  pending: number
}

/** Reading pauses when this many records per concurrency slot are queued. */
const queuedPerSlot = 16

export class Runner<V, K> {
  readonly #handler: Handler<V, K>
  readonly #options: RunOptions
  readonly #context: RunnerContext
  readonly concurrency: number
  /** Retries after the first attempt. */
  readonly #attempts: number
  readonly #backoff: Backoff
  readonly #partitions = new Map<string, PartitionQueue>()
  /** The keys that have unfinished records. */
  readonly #keys = new Map<string, TaskQueue>()
  /** The partitions that have unfinished records. */
  readonly #active = new Set<PartitionQueue>()
  /** The first unfinished records of their queues that wait for a slot. */
  readonly #runnable: Task[] = []
  /** The batch whose records are being queued, and the index of the next one. */
  #taken: TakenBatch | undefined
  #at = 0
  #running = 0
  #pending = 0
  readonly #idle = new Notifier()
  #inputFailure: { readonly error: unknown } | undefined
  #failure: { readonly error: unknown } | undefined

  /** @throws INVALID_REQUEST for invalid numbers */
  constructor(handler: Handler<V, K>, options: RunOptions, context: RunnerContext) {
    this.#handler = handler
    this.#options = options
    this.#context = context
    this.concurrency = Math.floor(clampedOption('concurrency', options.concurrency, 1, 1))
    const { attempts, backoffMs, maxBackoffMs } = options.retry ?? {}
    this.#attempts = clampedOption('attempts', attempts, 0, 0)
    this.#backoff = {
      baseMs: clampedOption('backoffMs', backoffMs, 100, 0),
      maxMs: clampedOption('maxBackoffMs', maxBackoffMs, 10_000, 0),
    }
  }

  /** Resolves when the input has ended and all handlers have finished. Rejects as soon as one record fails. */
  async run(): Promise<void> {
    const { changed, isEnding } = this.#context
    // A handler may close the consumer, which must know by then that it is running.
    await Promise.resolve()
    for (;;) {
      this.#schedule()
      if (this.#failure !== undefined) throw this.#failure.error
      if (this.#pending === 0 && this.#inputFailure !== undefined) throw this.#inputFailure.error
      if (this.#pending === 0 && isEnding()) return
      await changed.wait()
    }
  }

  /** Resolves once no handler is running. */
  async drained(): Promise<void> {
    while (this.#pending > 0) await this.#idle.wait()
  }

  /** Starts as many records as possible. */
  #schedule(): void {
    for (;;) {
      this.#fill()
      const task = this.#running < this.concurrency ? this.#runnable.shift() : undefined
      if (task === undefined) return
      this.#start(task)
    }
  }

  /** Queues records until the queue is full or there are no more now. */
  #fill(): void {
    while (this.#failure === undefined && this.#inputFailure === undefined) {
      const taken = this.#taken ?? this.#poll()
      if (taken === undefined) return
      const isDropped = isOver(taken)
      if (!isDropped && this.#isQueueFull()) return
      const record = taken.records[this.#at++] as GroupRecord<unknown, unknown>
      if (this.#at === taken.records.length) this.#taken = undefined
      if (isDropped) taken.held.abandon(record.offset, taken.seekEpoch)
      else this.#enqueue(taken, record)
    }
  }

  #enqueue(taken: TakenBatch, record: GroupRecord<unknown, unknown>): void {
    const { held } = taken
    let partition = this.#partitions.get(held.key)
    if (partition === undefined) {
      partition = { key: undefined, tail: undefined, held, pending: 0 }
      this.#partitions.set(held.key, partition)
    }
    // With a concurrency of 1, keep partition order, because a manual commit covers all earlier records.
    const isByKey = this.concurrency > 1 && this.#options.order !== 'partition'
    const queue = isByKey && record.key !== null ? this.#queueOfKey(held, record.key) : partition
    const task: Task = { taken, record, partition, queue, successor: undefined }
    if (queue.tail === undefined) this.#runnable.push(task)
    else queue.tail.successor = task
    queue.tail = task
    partition.held = held
    if (partition.pending++ === 0) this.#active.add(partition)
    this.#pending++
  }

  #queueOfKey(held: HeldPartition, recordKey: unknown): TaskQueue {
    const key =
      recordKey instanceof Uint8Array
        ? `${held.key}/${recordKey.join()}`
        : `${held.key}:${recordKey as string}`
    let queue = this.#keys.get(key)
    if (queue === undefined) {
      queue = { key, tail: undefined }
      this.#keys.set(key, queue)
    }
    return queue
  }

  #poll(): TakenBatch | undefined {
    try {
      this.#taken = this.#context.poll()
      this.#at = 0
    } catch (error) {
      // If reading stopped at a bad record, the records before it can still be processed.
      if (isRecordError(error)) this.#inputFailure = { error }
      else this.#failure = { error }
      this.#context.changed.notify()
    }
    return this.#taken
  }

  /** True if the queue is full. Records of paused partitions do not count, so that they cannot block the others. */
  #isQueueFull(): boolean {
    const max = this.concurrency * queuedPerSlot
    if (this.#pending < max) return false
    let pending = this.#pending
    for (const partition of this.#active) if (partition.held.paused) pending -= partition.pending
    return pending >= max
  }

  #start(task: Task): void {
    const { held, seekEpoch } = task.taken
    if (held.stateOf(seekEpoch) !== 'ready') {
      this.#promote(task)
      return
    }
    if (this.#failure !== undefined || this.#context.isEnding()) {
      this.#settle(task, false)
      this.#promote(task.successor)
      return
    }
    this.#running++
    callHandler(this.#handler, task.record as GroupRecord<V, K>).then(
      () => this.#onHandled(task, true),
      async (error: unknown) => this.#onHandled(task, await this.#recover(task.record, error)),
    )
  }

  #onHandled(task: Task, isFinished: boolean): void {
    this.#running--
    this.#settle(task, isFinished)
    this.#promote(task.successor)
    this.#schedule()
  }

  /**
   * Makes a task the first of its queue. It takes no slot while its partition is paused, nor to be left to the
   * partition's next owner, because a revocation waits for that.
   */
  #promote(first: Task | undefined): void {
    let task = first
    for (; task !== undefined && isOver(task.taken); task = task.successor)
      this.#settle(task, false)
    if (task === undefined) return
    const { held } = task.taken
    if (!held.paused) this.#runnable.push(task)
    else
      void held.changed.wait().then(() => {
        this.#promote(task)
        this.#schedule()
      })
  }

  #settle({ taken, record, partition, queue, successor }: Task, isFinished: boolean): void {
    const { held, seekEpoch } = taken
    if (isFinished) held.finish(record.offset, seekEpoch)
    else held.abandon(record.offset, seekEpoch)
    if (successor === undefined) {
      queue.tail = undefined
      if (queue.key !== undefined) this.#keys.delete(queue.key)
    }
    if (--partition.pending === 0) this.#active.delete(partition)
    if (--this.#pending > 0) return
    this.#idle.notify()
    if (this.#inputFailure !== undefined || this.#context.isEnding()) this.#context.changed.notify()
  }

  /** Retries or dead-letters a record whose first attempt has failed. Never rejects. @returns whether it is finished */
  async #recover(record: GroupRecord<unknown, unknown>, firstError: unknown): Promise<boolean> {
    const { clock, onFailure } = this.#context
    let error = firstError
    for (let retry = 0; retry < this.#attempts && !record.signal.aborted; retry++) {
      await sleep(clock, fullJitterMs(retry, this.#backoff, clock), record.signal)
      try {
        await callHandler(this.#handler, record as GroupRecord<V, K>)
        return true
      } catch (next) {
        error = next
      }
    }
    if (record.signal.aborted) return false
    try {
      if (onFailure === undefined) throw error
      await onFailure(record, error)
      return true
    } catch (last) {
      this.#failure ??= { error: last }
      this.#context.changed.notify()
      return false
    }
  }
}

/** True if the records must no longer be delivered, after a revocation or a seek. */
const isOver = ({ held, seekEpoch }: TakenBatch): boolean => held.stateOf(seekEpoch) === 'over'

const isRecordError = (error: unknown): boolean =>
  error instanceof LogloomError && error.details['offset'] !== undefined
