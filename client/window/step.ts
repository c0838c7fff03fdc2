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
import type { Page, PageContent } from './page.ts'
import type { OpenWindow, Slot } from './window-kinds.ts'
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

/** An input, with the slots of its windows and their pages. */
interface Located {
  readonly input: Input
  readonly ids: readonly string[]
  readonly pages: readonly Page[]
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
    const all = records.map((record, i): Located | LogloomError => {
      const input = inputOf(this.#settings, record, rows[i], wallMs)
      if (input instanceof LogloomError) return input
      const ids = kind.slotIds(input.key, input.time)
      return { input, ids, pages: ids.map(id => store.pageOf(id)) }
    })
    let i = 0
    do {
      const located = all[i] as Located | LogloomError
      this.budget.workLeft--
      if (located instanceof LogloomError) {
        await this.#reject(records[i] as InputRecord, located)
        continue
      }
      const { input } = located
      source.time = Math.max(source.time, store.watermark, input.time)
      if (kind.isLate(input.time, source.time)) {
        await this.#skipLate(input)
        continue
      }
      if (!located.pages.every(isLoaded)) await store.load(missingPages(all, i))
      const updates = this.#add(store, located, source.time)
      if (updates === undefined) continue
      for (const update of updates) {
        const value = copyState(update.key, update.value)
        const emitting = this.#emit({ ...update, value }, input.time)
        if (emitting !== undefined) await emitting
      }
    } while (++i < all.length && !this.budget.isSpent)
    return i
  }

  /** @returns the changed windows, if they are to be emitted */
  #add(
    store: WindowStore,
    { input, ids, pages }: Located,
    streamTime: number,
  ): readonly WindowResult<unknown>[] | undefined {
    const { record, row, key, time } = input
    const settings = this.#settings
    const reduce = (state: unknown): unknown => {
      const next = settings.reduce(state, record, row)
      checkState(key, next, false)
      return next
    }
    const updates = settings.emit === 'update' ? [] : undefined
    const addition = { key, time, streamTime, reduce, updates }
    for (let i = 0; i < ids.length; i++) {
      const id = ids[i] as string
      const page = pages[i] as Page
      const stored = (page.content as PageContent).slots.get(id)
      if (stored === undefined && !settings.isShared) this.#checkPartition(input)
      const slot = stored ?? []
      this.#context.kind.add(slot, i, addition)
      if (slot.length > 0) store.set(page, id, slot, this.budget)
    }
    return updates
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
    // The first pass can be in vain if pages are due later than their `due` says, but it corrects that.
    for (let pass = 0; pass < 2 && !this.budget.isSpent; pass++) {
      const pages = store.duePages()
      if (pages.length === 0) return
      const [nextPage] = pages.splice(pagesAtOnceMax)
      const until = nextPage === undefined || kind.isSlotPerKey ? store.watermark : nextPage.due
      await store.load(pages)
      const closed: { page: Page; id: string; slot: Slot; due: number }[] = []
      for (const page of pages)
        for (const [id, slot] of (page.content as PageContent).slots)
          for (const window of slot) {
            const due = kind.dueOf(window)
            if (due > until) break
            closed.push({ page, id, slot, due })
          }
      for (const { page, id, slot } of closed.sort((a, b) => a.due - b.due)) {
        if (this.budget.isSpent) break
        const result = kind.resultOf(id, slot.shift() as OpenWindow)
        store.set(page, id, slot, this.budget)
        this.budget.workLeft--
        if (this.#settings.emit === 'update') continue
        checkState(result.key, result.value, true)
        const emitting = this.#emit(result, kind.lastTimeOf(result))
        if (emitting !== undefined) await emitting
      }
      for (const page of pages) store.updateDue(page)
    }
  }

  #emit(result: WindowResult<unknown>, timestamp: number): unknown {
    const { output } = this.#settings
    this.budget.workLeft -= outputWork
    if (typeof output === 'function') return output(result, this.#tx)
    return this.#tx.send<WindowResult<unknown>>(output, {
      key: result.key,
      value: result,
      timestamp,
    })
  }
}

function sourceOf({ sources }: WindowStore, name: string): Source {
  const source = sources.get(name) ?? { time: -1, next: 0 }
  sources.set(name, source)
  return source
}

const isLoaded = (page: Page): boolean => page.content !== undefined

/** The pages to load for the record at `from`, and for as many of the next ones as one request should have. */
function missingPages(all: readonly (Located | LogloomError)[], from: number): ReadonlySet<Page> {
  const missing = new Set<Page>()
  for (const each of all.slice(from)) {
    if (missing.size >= pagesAtOnceMax) break
    if (each instanceof LogloomError) continue
    for (const page of each.pages) if (!isLoaded(page)) missing.add(page)
  }
  return missing
}
