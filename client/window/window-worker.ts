// A group member that aggregates its partitions. It queues the consumer's batches by task, and runs one transaction at
// a time, while the next records are read and decoded.
//
// Only the queue and a cache are in memory, so a rebalance has nothing to flush or to restore. A member that has lost a
// partition cannot commit: the group rejects its offsets, and a transaction without offsets conflicts on the header.

import { onFirstAbort } from '../../wire/async/abortable.ts'
import { hasCode, LogloomError } from '../../wire/errors.ts'
import { callHandler } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { sleep } from '../base/clock.ts'
import { Notifier } from '../base/notifier.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { Client } from '../client.ts'
import type { Connection } from '../connection/connection.ts'
import type { Consumer } from '../consumer/consumer.ts'
import type { ConsumerOptions } from '../consumer/consumer-options.ts'
import { isCodecOutage } from '../reader/codec-outage.ts'
import { WorkLimit } from './budget.ts'
import { IdlePartitions } from './idle-partitions.ts'
import { Step, type StepContext, sourceName, type Task } from './step.ts'
import { statePrefix } from './window-store.ts'

export interface WorkerContext extends StepContext {
  readonly client: Client
  readonly connection: Connection
}

/** Reading pauses at either. The consumer decodes about 64 KiB for a batch, unless a stored batch is larger. */
const queuedBatchesMax = 128
const queuedRecordsMax = 65_536
const tasksPerStepMax = 100
const idleCheckMsMax = 1000
/** Without `idleTimeoutMs`, an idle partition that keeps windows open causes a warning after this time. */
const idleWarningMs = 10_000
/** The wait for the news of a lost partition, after the broker has rejected its offset. */
const fencedRetryMs = 50
const outageRetryMs = 1000

export class WindowWorker {
  readonly #context: WorkerContext
  readonly #consumer: Consumer<unknown, unknown>
  readonly #tasks = new Map<string, Task>()
  /** The tasks that may have work, longest-waiting first. */
  readonly #ready = new Set<Task>()
  readonly #limit = new WorkLimit()
  readonly #changed = new Notifier()
  readonly #stop = new AbortController()
  #queuedBatches = 0
  #queuedRecords = 0

  constructor(context: WorkerContext, options: ConsumerOptions) {
    this.#context = context
    this.#consumer = context.client.consumer(options)
    this.#consumer.on('assigned', (partitions): unknown => this.#onAssigned(partitions))
  }

  /** Resolves once a signal has aborted or the client has closed, and the worker has left its group. */
  async run(...signals: readonly (AbortSignal | undefined)[]): Promise<void> {
    const errors: unknown[] = []
    const stop = (): void => {
      this.#stop.abort()
      this.#changed.notify()
    }
    const unsubscribe = onFirstAbort(signals, stop)
    const [reading, ...others] = [this.#read(), this.#process(), this.#watchIdle()].map(loop =>
      loop.catch((error: unknown) => errors.push(error)).finally(stop),
    )
    await Promise.all(others)
    unsubscribe()
    await this.#consumer.close()
    await reading
    if (errors.length > 0) throw errors[0]
  }

  get #isRunning(): boolean {
    return !this.#stop.signal.aborted
  }

  async #read(): Promise<void> {
    for await (const batch of this.#consumer.batches()) {
      // Leaving the loop would leave the group before the last transaction has committed.
      if (!this.#isRunning) {
        this.#consumer.pause(batch.topic, batch.partition)
        continue
      }
      const task = this.#taskOf(batch)
      task.batches.push({ batch, done: 0 })
      task.idleTimes.delete(sourceName(batch))
      this.#queuedBatches++
      this.#queuedRecords += batch.records.length
      this.#schedule(task)
      while (
        this.#isRunning &&
        (this.#queuedBatches >= queuedBatchesMax || this.#queuedRecords >= queuedRecordsMax)
      )
        await this.#changed.wait()
    }
  }

  async #onAssigned(assigned: readonly TopicPartition[]): Promise<void> {
    const { settings, partitions, admin } = this.#context
    if (
      settings.isShared &&
      assigned.some(each => each.partition >= (partitions.get(each.topic) ?? 0))
    )
      for (const topic of settings.topics)
        partitions.set(topic, (await admin.describeTopic(topic)).partitions.length)
    // The previous owner may have left closed windows to emit.
    for (const each of assigned) this.#schedule(this.#taskOf(each))
  }

  async #process(): Promise<void> {
    const { cache, settings } = this.#context
    while (this.#isRunning) {
      const tasks = this.#nextTasks()
      if (tasks.length === 0) await this.#changed.wait()
      else await this.#runStep(tasks)
      cache.shrinkTo(settings.cacheBytes)
    }
  }

  /** The ready tasks of this member, without the batches of partitions that it has lost. */
  #nextTasks(): readonly Task[] {
    const tasks: Task[] = []
    const owned = new Set(this.#consumer.assignment.map(each => this.#taskKeyOf(each)))
    for (const task of this.#ready) {
      if (tasks.length === tasksPerStepMax) break
      this.#removeBatches(task)
      if (owned.has(task.key)) tasks.push(task)
      else {
        discardStore(task)
        task.idleTimes.clear()
        this.#ready.delete(task)
      }
    }
    return tasks
  }

  async #runStep(tasks: readonly Task[]): Promise<void> {
    let attempt: Step | undefined
    const discardAttempt = (): void => attempt?.started.forEach(discardStore)
    const { client, connection } = this.#context
    const transact = (): Promise<unknown> =>
      client.transaction(tx => {
        discardAttempt()
        attempt = new Step(this.#context, tx, this.#limit.next())
        return attempt.run(tasks)
      })
    try {
      // As a handler, it waits only for its own writes, and its failure is not blamed on a batch that is being read.
      await callHandler(transact, undefined, undefined, undefined, connection.writes?.openHandler())
    } catch (error) {
      discardAttempt()
      const isTooLarge = hasCode(error, ['LIMIT_EXCEEDED', 'MESSAGE_TOO_LARGE'])
      if (isTooLarge && attempt !== undefined && this.#limit.shrink(attempt.budget)) return
      if (!(error instanceof LogloomError) && isCodecOutage(error)) return this.#awaitService(error)
      if (!hasCode(error, ['STALE_GENERATION', 'UNKNOWN_MEMBER'])) throw error
      return sleep(this.#context.clock, fencedRetryMs, this.#stop.signal)
    }
    const { progress, started, budget } = attempt as Step
    this.#limit.onCommitted(budget)
    for (const [queued, done] of progress) queued.done = done
    for (const task of started) {
      const { store, batches, idleTimes } = task
      idleTimes.clear()
      this.#removeBatches(task)
      this.#ready.delete(task)
      if (batches.length > 0 || (store && store.due <= store.watermark)) this.#ready.add(task)
    }
  }

  /** Nothing was committed, so the step can start over. */
  #awaitService(error: unknown): Promise<void> {
    const { clock, settings } = this.#context
    const message = (): string =>
      `group ${settings.groupId} retries until a service is available: ${String(error)}`
    warnOnce('aggregate outage', settings.groupId, message)
    return sleep(clock, outageRetryMs, this.#stop.signal)
  }

  /** Removes the batches that are committed, or that the partition's next owner will read again. */
  #removeBatches({ batches }: Task): void {
    for (const queued of batches.splice(0)) {
      const { records, signal } = queued.batch
      if (queued.done < records.length && !signal.aborted) batches.push(queued)
      else {
        this.#queuedBatches--
        this.#queuedRecords -= records.length
        this.#changed.notify()
      }
    }
  }

  async #watchIdle(): Promise<void> {
    const { settings, connection, admin, clock } = this.#context
    const { idleTimeoutMs, isShared } = settings
    const timeoutMs = idleTimeoutMs ?? (isShared ? idleWarningMs : Infinity)
    const checkMs = idleTimeoutMs === undefined ? timeoutMs : Math.min(timeoutMs, idleCheckMsMax)
    const idle = new IdlePartitions(connection, admin, this.#consumer)
    while (this.#isRunning) {
      const time = Math.floor(clock.wallMs()) - timeoutMs
      for (const partition of await idle.find(timeoutMs))
        this.#onIdle(sourceName(partition), this.#taskOf(partition), time)
      await sleep(clock, checkMs, this.#stop.signal)
    }
  }

  #onIdle(name: string, task: Task, time: number): void {
    const { store, batches } = task
    const { idleTimeoutMs, groupId } = this.#context.settings
    if (batches.some(({ batch }) => sourceName(batch) === name)) return
    if (store === undefined) return this.#schedule(task)
    const { due, sources } = store
    if ((sources.get(name)?.time ?? -1) >= due) return
    if (idleTimeoutMs !== undefined && time >= due) {
      task.idleTimes.set(name, time)
      this.#schedule(task)
    } else if (idleTimeoutMs === undefined && [...sources.values()].some(each => each.time >= due))
      warnOnce(
        'aggregate idle',
        groupId,
        () =>
          `${name} has no new records, and keeps the windows of group ${groupId} open: set idleTimeoutMs`,
      )
  }

  #schedule(task: Task): void {
    this.#ready.add(task)
    this.#changed.notify()
  }

  #taskKeyOf({ partition }: TopicPartition): string {
    return `${statePrefix}${this.#context.settings.isShared ? 'all' : partition}`
  }

  #taskOf(partition: TopicPartition): Task {
    const key = this.#taskKeyOf(partition)
    const task = this.#tasks.get(key) ?? {
      key,
      batches: [],
      idleTimes: new Map(),
      store: undefined,
    }
    this.#tasks.set(key, task)
    return task
  }
}

function discardStore(task: Task): void {
  task.store?.discard()
  task.store = undefined
}
