// One attempt at a transaction of `aggregate`: it adds queued records to their windows, closes the windows that are
// due, and writes the state, the results and the offsets.
//
// Whether a record is late depends only on the earlier records of its partition. So the results do not depend on where
// transactions begin and end, and an attempt can stop after any record or window once its budget is spent.

import { LogloomError } from '../../wire/errors.ts'
import { encodeUtf8, partitionForKey } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import type { Admin } from '../admin/admin.ts'
import type { ClientClock } from '../base/clock.ts'
import type { TopicPartition } from '../base/positions.ts'
import type { GroupBatch } from '../consumer/group-record.ts'
import type { Transaction } from '../transaction.ts'
import type { AggregateSettings, WindowResult } from './aggregate-options.ts'
import { type Budget, outputWork } from './budget.ts'
import { committedOffsets, type Definition, startOverHint } from './definition.ts'
import { type Input, type InputRecord, inputOf, lookUpRows, recordError } from './inputs.ts'
import { checkState, copyState } from './json-state.ts'
import { type Page, type PageContent, Slots } from './page.ts'
import type { Addition } from './window-kinds.ts'
import { type Source, type StoreContext, WindowStore } from './window-store.ts'

/** The input partitions that share a state: one, or all. */
export interface Task {
  /** The key of its header row. */
  readonly key: string
  readonly batches: QueuedBatch[]
  /** By `sourceName`, the event times to which idle partitions may advance. */
  readonly idleTimes: Map<string, number>
  store: WindowStore | undefined
}

export interface QueuedBatch {
  readonly batch: GroupBatch<unknown, unknown>
  /** How many of its records are committed. */
  done: number
}

export interface StepContext extends StoreContext {
  readonly settings: AggregateSettings
  readonly definition: Definition
  readonly admin: Admin
  readonly clock: ClientClock
  /** The partition count of each topic. It changes only if the state is shared. */
  readonly partitions: Map<string, number>
}

/** The records whose rows are looked up together. */
const chunkRecordsMax = 1000
/** The pages that are read together, or searched for closed windows. */
const pagesAtOnceMax = 64

export const sourceName = ({ topic, partition }: TopicPartition): string => `${topic}[${partition}]`

export class Step {
  /** How many records of each batch are done once the transaction has committed. */
  readonly progress = new Map<QueuedBatch, number>()
  /** The tasks that it has worked on. */
  readonly started: Task[] = []
  readonly budget: Budget
  readonly #context: StepContext
  readonly #settings: AggregateSettings
  readonly #tx: Transaction
  /** The changed slots that contain objects. A full check after each record would take quadratic time. */
  #unchecked = new Slots()

  constructor(context: StepContext, tx: Transaction, budget: Budget) {
    this.#context = context
    this.#settings = context.settings
    this.#tx = tx
    this.budget = budget
  }

  async run(tasks: readonly Task[]): Promise<void> {
    const { definition, table } = this.#context
    const [headers] = await Promise.all([
      Promise.all(tasks.map(({ key }) => this.#tx.get(table, key))),
      definition.require(this.#tx),
    ])
    const stores: WindowStore[] = []
    for (const [i, task] of tasks.entries()) {
      if (this.budget.isSpent) break
      this.started.push(task)
      const store = this.#storeOf(task, headers[i]?.value)
      stores.push(store)
      // Windows that an earlier transaction had no room for come first, so that the state cannot outgrow them.
      await this.#close(store)
      for (const queued of task.batches)
        if (!this.budget.isSpent) await this.#addBatch(store, queued)
      this.#advanceWatermark(task, store)
      this.#checkStates()
      await this.#close(store)
    }
    for (const finish of stores.map(store => store.write(this.#tx, this.budget))) finish()
  }

  #storeOf(task: Task, header: Uint8Array | undefined): WindowStore {
    if (task.store?.matches(header)) return task.store
    task.store?.discard()
    task.store = new WindowStore(this.#context, task.key, header)
    return task.store
  }

  async #addBatch(store: WindowStore, queued: QueuedBatch): Promise<void> {
    const { batch } = queued
    const { records } = batch
    const source = sourceOf(store, sourceName(batch))
    const from = await this.#skipIncluded(queued, source)
    let at = from
    while (at < records.length && !this.budget.isSpent) {
      const count = Math.min(chunkRecordsMax, Math.ceil(this.budget.workLeft))
      at += await this.#addRecords(store, source, records.slice(at, at + count))
    }
    this.progress.set(queued, at)
    if (at === from) return
    const last = records[at - 1] as InputRecord
    // A replayed dead letter has its original offset.
    if (!last.replayed) source.next = last.offset + 1
    store.isChanged = true
    this.#tx.commit(at === records.length ? batch : last)
  }

  /**
   * The state can include records already if another member has taken the partition over, or if it was read again.
   * @returns the index of the first record that the state lacks
   */
  async #skipIncluded({ batch, done }: QueuedBatch, source: Source): Promise<number> {
    const { records } = batch
    let at = done
    for (let each = records[at]; each && !each.replayed && each.offset < source.next; )
      each = records[++at]
    if (at === done) return at
    const { groupId, table } = this.#settings
    const offsets = await committedOffsets(this.#context.admin, groupId)
    const committed = offsets.find(each => sourceName(each) === sourceName(batch))?.offset ?? 0
    if (committed >= source.next) return at
    throw recordError(
      records[done] as InputRecord,
      `is already part of the windows in ${table}, so the group was reset or the topic was recreated`,
      startOverHint(this.#settings),
    )
  }

  /** @returns how many of the records it has handled, which is at least one */
  async #addRecords(
    store: WindowStore,
    source: Source,
    records: readonly InputRecord[],
  ): Promise<number> {
    const { kind, clock } = this.#context
    const rows = await lookUpRows(this.#settings, records)
    const wallMs = clock.wallMs()
    const all = records.map((record, i) => inputOf(this.#settings, record, rows[i], wallMs))
    let i = 0
    do {
      const input = all[i] as Input | LogloomError
      this.budget.workLeft--
      if (input instanceof LogloomError) {
        await this.#reject(records[i] as InputRecord, input)
        continue
      }
      source.time = Math.max(source.time, store.watermark, input.time)
      const first = kind.firstPeriod(input.time, source.time)
      const last = kind.lastPeriod(input.time)
      if (first > last) {
        await this.#skipLate(input)
        continue
      }
      const addition = this.#additionOf(input)
      for (let period = first, page: Page | undefined; period <= last; period++) {
        if (page === undefined || period % kind.periodsPerPage === 0)
          page = store.pageOf(period, input.key)
        if (page.content === undefined) await store.load(this.#missingPages(store, all.slice(i)))
        this.#add(store, page, period, input, addition)
      }
      const { updates } = addition
      if (updates === undefined) continue
      for (const update of updates) {
        const value = copyState(update.key, update.value)
        const emitting = this.#emit({ ...update, value }, input.time)
        if (emitting !== undefined) await emitting
      }
    } while (++i < all.length && !this.budget.isSpent)
    return i
  }

  #additionOf({ record, row, key, time }: Input): Addition {
    const settings = this.#settings
    const reduce = (state: unknown): unknown => {
      const next = settings.reduce(state, record, row)
      checkState(key, next, false)
      return next
    }
    return { key, time, reduce, updates: settings.emit === 'update' ? [] : undefined }
  }

  #add(store: WindowStore, page: Page, period: number, input: Input, addition: Addition): void {
    const { key } = input
    const stored = (page.content as PageContent).slots.get(period, key)
    if (stored === undefined && !this.#settings.isShared) this.#checkPartition(input)
    const slot = this.#context.kind.add(period, stored, addition)
    store.set(page, period, key, slot, this.budget)
    if (typeof slot === 'object') this.#unchecked.set(period, key, slot)
  }

  #checkStates(): void {
    for (const slots of this.#unchecked.periods.values())
      for (const [key, slot] of slots)
        for (const state of this.#context.kind.statesOf(slot)) checkState(key, state, true)
    this.#unchecked = new Slots()
  }

  /** The pages to load for the first input, and for as many of the next ones as one request should have. */
  #missingPages(store: WindowStore, inputs: readonly (Input | LogloomError)[]): ReadonlySet<Page> {
    const { kind } = this.#context
    const missing = new Set<Page>()
    for (const input of inputs) {
      if (missing.size >= pagesAtOnceMax) break
      if (input instanceof LogloomError) continue
      const { key, time } = input
      for (let period = kind.firstPeriod(time, time); period <= kind.lastPeriod(time); period++) {
        const page = store.pageOf(period, key)
        if (page.content === undefined) missing.add(page)
      }
    }
    return missing
  }

  /** A partition has its own state, so a key that also occurred in another one would have two partial results. */
  #checkPartition({ record, key }: Input): void {
    const count = this.#context.partitions.get(record.topic) as number
    const expected = count === 1 ? 0 : partitionForKey(encodeUtf8(key), count)
    if (record.partition === expected) return
    throw recordError(
      record,
      `has the key ${JSON.stringify(key)}, which belongs in partition ${expected} of ${count}`,
      'its producer uses another partitioner, or partitions were added; ' +
        `pass key: record => record.key, which allows any partition; ${startOverHint(this.#settings)}`,
    )
  }

  #reject(record: InputRecord, error: LogloomError): unknown {
    const { onRejected } = this.#settings
    if (onRejected === undefined) throw error
    this.budget.workLeft -= outputWork
    return onRejected(record, error, this.#tx)
  }

  #skipLate({ record }: Input): unknown {
    const { onLate, groupId } = this.#settings
    this.budget.workLeft -= outputWork
    if (onLate !== undefined) return onLate(record, this.#tx)
    const message = (): string =>
      `group ${groupId} skips records that are too late for their windows, ` +
      `such as offset ${record.offset} of ${sourceName(record)}: raise graceMs, or pass onLate`
    return warnOnce('aggregate late', groupId, message)
  }

  /** The watermark is the lowest event time of the task's partitions. */
  #advanceWatermark(task: Task, store: WindowStore): void {
    if (this.#settings.isShared)
      for (const [topic, count] of this.#context.partitions)
        for (let partition = 0; partition < count; partition++)
          sourceOf(store, sourceName({ topic, partition }))
    const due = task.idleTimes.size > 0 ? store.due : Infinity
    for (const [name, time] of task.idleTimes) {
      const source = sourceOf(store, name)
      // An idle partition causes no writes unless it keeps a window open.
      if (source.time >= due || time < due) continue
      source.time = time
      store.isChanged = true
    }
    if (store.sources.size === 0) return
    let lowest = Infinity
    for (const { time } of store.sources.values()) lowest = Math.min(lowest, time)
    store.watermark = Math.max(store.watermark, lowest)
  }

  /** Removes the closed windows, and emits each key's in the order of time. */
  async #close(store: WindowStore): Promise<void> {
    const { kind } = this.#context
    const pages = this.budget.isSpent ? [] : store.duePages()
    if (pages.length === 0) return
    const [nextPage] = pages.splice(pagesAtOnceMax)
    // The other pages can have an earlier window of the same key, but not an earlier session.
    const until = nextPage !== undefined && kind.isAligned ? nextPage.due : store.watermark
    await store.load(pages)
    const periods = pages.flatMap(page =>
      [...(page.content as PageContent).slots.periods].map(([period, slots]) => ({
        page,
        period,
        slots,
      })),
    )
    for (const { page, period, slots } of periods.sort((a, b) => a.period - b.period))
      for (let [key, slot] of slots) {
        if (this.budget.isSpent || (kind.isAligned && kind.dueOf(period, slot) > until)) break
        while (slot !== undefined && kind.dueOf(period, slot) <= until && !this.budget.isSpent) {
          const { result, rest } = kind.shift(period, key, slot)
          slot = rest
          store.set(page, period, key, rest, this.budget)
          this.budget.workLeft--
          if (this.#settings.emit === 'update') continue
          const emitting = this.#emit(result, kind.lastTimeOf(result))
          if (emitting !== undefined) await emitting
        }
      }
    for (const page of pages) store.updateDue(page)
  }

  #emit(result: WindowResult<unknown>, timestamp: number): Promise<unknown> | undefined {
    const { output } = this.#settings
    this.budget.workLeft -= outputWork
    if (typeof output === 'function') return Promise.resolve(output(result, this.#tx))
    this.#tx.send<WindowResult<unknown>>(output, { key: result.key, value: result, timestamp })
    return undefined
  }
}

function sourceOf({ sources }: WindowStore, name: string): Source {
  const source = sources.get(name) ?? { time: -1, next: 0 }
  sources.set(name, source)
  return source
}
