// Decides which record gets a free handler slot in `consumer.run`, and when another batch is decoded.
//
// Partitions are served round-robin, and those without a running handler go first. A partition reuses its slot for one
// quantum, so that fast records are not slowed to the rate of another partition's slow ones.
//
// While handlers are very fast, a batch is decoded only when the earlier ones cannot fill the slots. No partition waits
// long then, and records that are decoded early would survive minor GCs, which nearly doubles their CPU time.

import { backoffMs } from '../../wire/async/backoff.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import type { TakenBatch } from './group-record.ts'
import type { HeldPartition } from './held-partition.ts'
import {
  mayRetry,
  type Ordering,
  PartitionTasks,
  type Task,
  type TopicFailures,
  type Usage,
} from './partition-tasks.ts'

export interface SchedulerOptions {
  readonly concurrency: number
  readonly ordering: Ordering
  /** Bounds the records that wait for their keys. */
  readonly maxBytes: number
  readonly clock: ClientClock
  /** Aborts when the consumer starts to close. */
  readonly signal: AbortSignal
  /** The partition's next batch, if there is one now. */
  readonly take: (held: HeldPartition) => TakenBatch | undefined
  /** False once only retries may start. */
  readonly isOpen: () => boolean
  /** Called when `pick` may have a record, or records were abandoned, for example after a resume or a seek. */
  readonly onChange: () => void
}

const quantumMs = 20
const lookaheadDelayMs = 2
/** Beyond this, a large batch is decoded only for a slot that would otherwise be idle. */
const decodedBytesMax = 32 << 20
/** A partition's buffer is large if it exceeds an equal share of this. */
const smallBytesMax = 1 << 20
/** This many records per slot may be queued whatever their size. A partition stops once as many are failing. */
const recordsPerSlot = 16
/** This many failures in a row, and one per slot, suggest that a service is down. */
const outageFailuresMin = 4
/** The time until one more record may start to find that out. It doubles with each such probe. */
const probeBackoff = { baseMs: 500, maxMs: 30_000 }
/** Handlers are very fast while this many finish per quantum. */
const fastRecordsMin = 256

export class TaskScheduler {
  readonly usage: Usage = { records: 0, bytes: 0, partitions: 0, hasKeylessWaited: false }
  readonly #options: SchedulerOptions
  readonly #recordsMax: number
  readonly #topics = new Map<string, TopicFailures>()
  readonly #partitions = new Map<string, PartitionTasks>()
  /** Partitions that may have a record to start, longest-waiting first: without a running handler, and with one. */
  readonly #idle = new Set<PartitionTasks>()
  readonly #busy = new Set<PartitionTasks>()
  /** Partitions that have records again, and go first for the rest of their quantum. */
  readonly #resumed = new Set<PartitionTasks>()
  /** Partitions that wait for their next batch to be decoded. */
  readonly #deferred = new Set<PartitionTasks>()
  #isFast = false
  /** The records that have finished since `#countedSinceMs`. */
  #finished = 0
  #countedSinceMs = 0

  constructor(options: SchedulerOptions) {
    this.#options = options
    this.#recordsMax = options.concurrency * recordsPerSlot
  }

  /** True while handlers are very fast. */
  get isFast(): boolean {
    return this.#isFast
  }

  /** Call this when a partition may have a batch. */
  onReadable(held: HeldPartition): void {
    if (!held.hasBuffered) return
    let tasks = this.#partitions.get(held.key)
    if (tasks?.held !== held) {
      const topic = this.#topics.get(held.topic) ?? {
        failing: 0,
        inRow: 0,
        blocked: new Set<PartitionTasks>(),
        isProbing: false,
        hasProbe: false,
      }
      this.#topics.set(held.topic, topic)
      tasks ??= new PartitionTasks(held, this.#options.ordering, this.usage, topic)
      tasks.dropStale()
      tasks.held = held
      this.#partitions.set(held.key, tasks)
      this.#watch(tasks, held)
    }
    this.offer(tasks)
  }

  /** Queues a partition for a slot. @returns false if it has no record to start */
  offer(tasks: PartitionTasks): boolean {
    if (!tasks.mayHaveNext && !tasks.hasRetry && !this.#mayTake(tasks)) return false
    if (tasks.running > 0) this.#busy.add(tasks)
    else {
      this.#busy.delete(tasks)
      const queue = tasks.quantumLeftMs > 0 ? this.#resumed : this.#idle
      queue.add(tasks)
    }
    return true
  }

  /** Call this when a topic has fewer failures. @returns whether it has queued partitions */
  unblock(topic: TopicFailures): boolean {
    if (topic.blocked.size === 0 || this.#seemsDown(topic)) return false
    for (const tasks of topic.blocked) this.offer(tasks)
    topic.blocked.clear()
    return true
  }

  /** The record for a free slot. The caller starts it, and offers its partition again. */
  pick(): { readonly tasks: PartitionTasks; readonly task: Task } | undefined {
    for (;;) {
      const isFull = this.#isFast || this.usage.bytes >= decodedBytesMax
      let queue = this.#idle.size > 0 ? this.#idle : this.#busy
      if (queue.size === 0 || (!isFull && this.#deferred.size > 0)) queue = this.#deferred
      if (this.#resumed.size > 0) queue = this.#resumed
      if (queue.size === 0) return undefined
      const tasks = queue.values().next().value as PartitionTasks
      queue.delete(tasks)
      const task = this.#next(tasks) ?? this.#refill(tasks, isFull && queue !== this.#deferred)
      if (task === undefined) continue
      tasks.quantumEndMs =
        this.#options.clock.nowMs() + (queue === this.#resumed ? tasks.quantumLeftMs : quantumMs)
      tasks.quantumLeftMs = 0
      return { tasks, task }
    }
  }

  /** The record for a slot that the partition has just freed, unless other partitions go first. */
  reuseSlot(tasks: PartitionTasks): Task | undefined {
    const { clock } = this.#options
    if (++this.#finished >= fastRecordsMin && !this.#isFast) this.#measureRate()
    const isOver =
      (!this.#isFast || this.#finished % fastRecordsMin === 0) &&
      clock.nowMs() >= tasks.quantumEndMs
    const next = isOver ? undefined : this.#next(tasks)
    // Each resumption costs a millisecond, so that a quantum also ends with a coarse clock.
    if (tasks.records === 0 && !this.#isFast)
      tasks.quantumLeftMs = tasks.quantumEndMs - clock.nowMs() - 1
    return next
  }

  #measureRate(): void {
    const { clock, onChange } = this.#options
    const nowMs = clock.nowMs()
    this.#isFast = this.#finished * quantumMs > fastRecordsMin * (nowMs - this.#countedSinceMs)
    this.#finished = 0
    this.#countedSinceMs = nowMs
    if (!this.#isFast) return
    clock.schedule(quantumMs, () => {
      this.#measureRate()
      if (this.#isFast) return
      for (const tasks of this.#partitions.values()) this.offer(tasks)
      onChange()
    })
  }

  #next(tasks: PartitionTasks): Task | undefined {
    if (tasks.retries[0] !== undefined && !mayRetry(tasks.retries[0])) tasks.dropStale()
    if (tasks.hasRetry) return tasks.retries.shift()
    const task = this.#mayStart(tasks) ? tasks.next() : undefined
    if (task !== undefined) tasks.topic.hasProbe = false
    return task
  }

  /** Decodes batches until one has a record that may start. */
  #refill(tasks: PartitionTasks, mayDefer: boolean): Task | undefined {
    while (this.#mayTake(tasks)) {
      const isLarge = tasks.held.bufferedBytes * this.#partitions.size > smallBytesMax
      if (mayDefer && (isLarge || this.#isFast)) {
        this.#deferred.add(tasks)
        break
      }
      const batch = this.#options.take(tasks.held)
      if (batch === undefined) continue
      tasks.add(batch)
      const task = this.#next(tasks)
      if (task !== undefined) return task
      this.#delayLookahead(tasks)
    }
    return undefined
  }

  /** All keys of a batch were busy. Their handlers may be about to finish, which would make more decoding premature. */
  #delayLookahead(tasks: PartitionTasks): void {
    if (tasks.isLookaheadDelayed) return
    tasks.isLookaheadDelayed = true
    this.#options.clock.schedule(lookaheadDelayMs, () => {
      tasks.isLookaheadDelayed = false
      if (this.offer(tasks)) this.#options.onChange()
    })
  }

  /** During an outage, further records would only use up their retries and become dead letters. */
  #seemsDown({ failing, inRow }: TopicFailures): boolean {
    return Math.min(failing, inRow) >= Math.max(outageFailuresMin, this.#options.concurrency)
  }

  #mayStart(tasks: PartitionTasks): boolean {
    const { topic } = tasks
    if (this.#seemsDown(topic) && !topic.hasProbe) {
      topic.blocked.add(tasks)
      if (!topic.isProbing) void this.#probe(topic)
      return false
    }
    return tasks.failing < this.#recordsMax && this.#options.isOpen()
  }

  /** The failures may be those of a few keys, so further records are tried, from the healthiest partition first. */
  async #probe(topic: TopicFailures): Promise<void> {
    const { clock, onChange, signal } = this.#options
    topic.isProbing = true
    for (let probes = 0; ; ) {
      await sleep(clock, backoffMs(probeBackoff, probes), signal)
      if (signal.aborted || !this.#seemsDown(topic)) break
      if (topic.hasProbe) continue
      topic.hasProbe = true
      probes++
      const blocked = [...topic.blocked].sort((a, b) => a.failing - b.failing)
      topic.blocked.clear()
      for (const tasks of blocked) this.offer(tasks)
      onChange()
    }
    topic.isProbing = false
  }

  #mayTake(tasks: PartitionTasks): boolean {
    if (!tasks.needsBatch) return false
    const { held, records, running, failing, bytes } = tasks
    const hasCapacity =
      records === running + failing ||
      this.usage.records < this.#recordsMax ||
      (!this.#isFast &&
        !tasks.isLookaheadDelayed &&
        bytes * this.usage.partitions < this.#options.maxBytes)
    if (!hasCapacity || held.paused || !held.hasBuffered) return false
    return this.#mayStart(tasks)
  }

  #watch(tasks: PartitionTasks, held: HeldPartition): void {
    void held.changed.wait().then(() => {
      this.#watch(tasks, held)
      tasks.dropStale()
      this.offer(tasks)
      this.#options.onChange()
    })
  }
}
