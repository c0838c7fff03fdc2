// The unfinished records of one partition in `consumer.run`, and which of them may start.
//
// Records with the same key start one at a time, in offset order; without ordering by key, all records do. Keyless
// records count as one key, unless they are unordered. An instance outlives assignments and seeks, so a record also
// waits for a handler that was started before them.

import type { GroupRecord, TakenBatch } from './group-record.ts'
import type { HeldPartition } from './held-partition.ts'

export interface Task {
  readonly record: GroupRecord<unknown, unknown>
  readonly held: HeldPartition
  readonly seekEpoch: number
  /** An estimate of the record's memory. */
  readonly bytes: number
  readonly queue: KeyQueue
  /** The next record with its key. */
  successor: Task | undefined
  /** The number of handler calls that have failed. */
  failures: number
  /** Its index among the running handlers, while it is one. */
  slot: number
}

/** Which records of a partition start one at a time: all, those of a key or without one, or only those of a key. */
export type Ordering = 'partition' | 'key' | 'keyed'

/** The unfinished records of a key, as a linked list. */
interface KeyQueue {
  readonly key: string | undefined
  head: Task | undefined
  tail: Task | undefined
}

/** Totals of the unfinished records of all partitions. */
export interface Usage {
  records: number
  bytes: number
  partitions: number
  /** True once a keyless record has waited for another one, although other keys could run. */
  hasKeylessWaited: boolean
}

/** The failures of all partitions of a topic. */
export interface TopicFailures {
  /** Records that wait for their backoff or their dead letter. */
  failing: number
  /** Records that have failed for the first time since the last success. */
  inRow: number
  /** The partitions that were denied a record because of these. */
  readonly blocked: Set<PartitionTasks>
  /** True while probes are scheduled, and while one record may start as a probe. */
  isProbing: boolean
  hasProbe: boolean
}

/** The heap size of a decoded record, in addition to its contents. */
const recordOverheadBytes = 256

export class PartitionTasks {
  /** The latest assignment. */
  held: HeldPartition
  /** Its unfinished records, and an estimate of their memory. */
  records = 0
  bytes = 0
  /** Records that occupy a handler slot. */
  running = 0
  /** Records that wait for their backoff or their dead letter. */
  failing = 0
  /** Records whose backoff has ended. */
  readonly retries: Task[] = []
  /** Until then, it may reuse its slots although other partitions are waiting. */
  quantumEndMs = 0
  /** What was left of its quantum when it ran out of records. */
  quantumLeftMs = 0
  /** True while no further batch is searched for a free key. */
  isLookaheadDelayed = false
  readonly topic: TopicFailures
  readonly #usage: Usage
  readonly #ordering: Ordering
  readonly #keyless: KeyQueue = { key: undefined, head: undefined, tail: undefined }
  readonly #keys = new Map<string, KeyQueue>()
  /** Records whose predecessor has finished. */
  readonly #runnable: Task[] = []
  /** The batch with records that are in no key's queue yet, and the index of the first. */
  #batch: TakenBatch | undefined
  #at = 0
  #recordBytes = 0
  /** The seek epoch of the records that have not started. */
  #seekEpoch = 0

  constructor(held: HeldPartition, ordering: Ordering, usage: Usage, topic: TopicFailures) {
    this.topic = topic
    this.held = held
    this.#ordering = ordering
    this.#usage = usage
  }

  /** False if {@link next} has nothing without another batch. */
  get mayHaveNext(): boolean {
    return this.#runnable.length > 0 || (this.#batch !== undefined && this.#canScan)
  }

  /** True if a record's backoff has ended, and no pause holds it back. */
  get hasRetry(): boolean {
    return this.retries.length > 0 && !this.held.paused
  }

  /** True if another batch could have a record that may start now. */
  get needsBatch(): boolean {
    return this.#batch === undefined && this.#canScan
  }

  get #canScan(): boolean {
    return this.#ordering !== 'partition' || this.#keyless.head === undefined
  }

  /** Requires {@link needsBatch}. */
  add(batch: TakenBatch): void {
    const { length } = batch.records
    this.dropStale()
    this.#batch = batch
    this.#at = 0
    this.#seekEpoch = batch.seekEpoch
    let bytes = batch.source.bytes + (batch.source.stored?.bytes ?? 0)
    for (const { headers } of batch.records) {
      for (const [name, value] of headers) bytes += name.length + (value?.length ?? 0)
    }
    this.#recordBytes = Math.ceil(bytes / length) + recordOverheadBytes
    this.#count(length, length * this.#recordBytes)
  }

  /** The next record that may start. Its key is busy until {@link settle}. */
  next(): Task | undefined {
    if (this.held.stateOf(this.#seekEpoch) !== 'ready') return undefined
    if (this.#runnable.length > 0) return this.#runnable.shift()
    while (this.#batch !== undefined && this.#canScan) {
      const { held, records, seekEpoch } = this.#batch
      const record = records[this.#at++] as Task['record']
      if (this.#at === records.length) this.#batch = undefined
      const queue = this.#queueFor(record.key)
      const bytes = this.#recordBytes
      const task: Task = {
        record,
        held,
        seekEpoch,
        bytes,
        queue,
        successor: undefined,
        failures: 0,
        slot: 0,
      }
      if (queue.tail === undefined) queue.head = task
      else queue.tail.successor = task
      queue.tail = task
      if (queue.head === task) return task
      if (queue === this.#keyless) this.#usage.hasKeylessWaited = true
    }
    return undefined
  }

  /** Ends a record from {@link next}. Unless it is finished, it is left to the partition's next owner. */
  settle(task: Task, isFinished: boolean): void {
    const { queue, successor } = task
    this.#release(task, isFinished)
    queue.head = successor
    // Otherwise a task in the old generation would keep all its successors alive through minor GCs.
    task.successor = undefined
    if (successor !== undefined) this.#runnable.push(successor)
    else {
      queue.tail = undefined
      if (queue.key !== undefined) this.#keys.delete(queue.key)
    }
  }

  /** After a seek or a stop, abandons the records that have not started. This needs no handler slot. */
  dropStale(): void {
    for (const task of this.retries.splice(0)) {
      if (mayRetry(task)) this.retries.push(task)
      else this.settle(task, false)
    }
    if (this.held.stateOf(this.#seekEpoch) !== 'over') return
    for (const queue of [this.#keyless, ...this.#keys.values()]) {
      const { head } = queue
      if (head === undefined) continue
      for (let task = head.successor; task; task = task.successor) this.#release(task, false)
      head.successor = undefined
      queue.tail = head
    }
    for (const task of this.#runnable.splice(0)) this.settle(task, false)
    const rest = this.#batch?.records.slice(this.#at) ?? []
    this.#batch = undefined
    for (const { offset } of rest) this.held.abandon(offset, this.#seekEpoch)
    this.#count(-rest.length, -rest.length * this.#recordBytes)
  }

  #release({ record, held, seekEpoch, bytes }: Task, isFinished: boolean): void {
    if (isFinished) held.finish(record.offset, seekEpoch)
    else held.abandon(record.offset, seekEpoch)
    this.#count(-1, -bytes)
  }

  #count(records: number, bytes: number): void {
    const usage = this.#usage
    if (this.records === 0) usage.partitions++
    this.records += records
    this.bytes += bytes
    usage.records += records
    usage.bytes += bytes
    if (this.records === 0) usage.partitions--
  }

  #queueFor(recordKey: unknown): KeyQueue {
    if (recordKey === null && this.#ordering === 'keyed')
      return { key: undefined, head: undefined, tail: undefined }
    if (this.#ordering === 'partition' || recordKey === null) return this.#keyless
    // If a string equals the text of a binary key, the two only run sequentially.
    const key = recordKey instanceof Uint8Array ? `/${recordKey.join()}` : (recordKey as string)
    let queue = this.#keys.get(key)
    if (queue === undefined) {
      queue = { key, head: undefined, tail: undefined }
      this.#keys.set(key, queue)
    }
    return queue
  }
}

/** Retries are in-flight work, so they continue during a graceful close, unless their partition is paused. */
export const mayRetry = ({ record, held }: Task): boolean =>
  !record.signal.aborted && !held.isPausedForGood
