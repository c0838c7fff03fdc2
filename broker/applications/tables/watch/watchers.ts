// The watchers of this broker. Apply hands over the records that it has already decoded, and a write reaches only the
// watchers of its key. The others learn the table's progress periodically, so that they can resume from near its end.

import type { HandlerContext } from '../../../service/context.ts'
import type { TableRecord } from '../state/table-batch.ts'
import { tableState } from '../state/table-machine.ts'
import { type Change, changeOf } from './change.ts'
import { History } from './history.ts'
import { KeyIndex, type KeySelector } from './key-index.ts'
import { WaitQueues } from './wait-queues.ts'

const progressIntervalMs = 5000

export interface ChangeListener {
  /** Called inside apply, so it must only queue the change. */
  onChange(change: Change): void
  /** Called periodically, when log time is corrected, and when the table is deleted. */
  reportProgress(): void
}

interface WatchedTable {
  readonly listeners: Set<ChangeListener>
  readonly index: KeyIndex<ChangeListener>
  readonly stopListening: () => void
}

export class Watchers {
  readonly context: HandlerContext
  readonly history: History
  readonly waitQueues: WaitQueues
  count = 0
  private readonly tables = new Map<number, WatchedTable>()
  private isTimerSet = false

  constructor(context: HandlerContext) {
    this.context = context
    this.history = new History(context.broker)
    this.waitQueues = new WaitQueues(context, (topicId, bytes, onChange) =>
      this.add(topicId, { bytes, isPrefix: false }, { onChange, reportProgress: () => {} }, false),
    )
    const machine = context.broker.machineOf(tableState)
    machine.onAppended = (...append) => this.dispatch(...append)
    machine.timeCorrected = () => this.reportProgress()
  }

  /** Only a client's watch counts in {@link count}. @returns a function that removes the listener */
  add(topicId: number, keys: KeySelector, listener: ChangeListener, isWatch = true): () => void {
    const table = this.tables.get(topicId) ?? this.open(topicId)
    table.listeners.add(listener)
    table.index.add(keys, listener)
    if (isWatch) this.count++
    this.scheduleProgress()
    return () => {
      if (!table.listeners.delete(listener)) return
      table.index.remove(keys, listener)
      if (isWatch) this.count--
      if (table.listeners.size > 0) return
      table.stopListening()
      this.tables.delete(topicId)
    }
  }

  private open(topicId: number): WatchedTable {
    const { broker } = this.context
    const listeners = new Set<ChangeListener>()
    const stopListening = broker.onAppend(topicId, 0, () => {
      if (broker.topicById(topicId) === undefined)
        for (const each of listeners) each.reportProgress()
    })
    const table = { listeners, index: new KeyIndex<ChangeListener>(), stopListening }
    this.tables.set(topicId, table)
    return table
  }

  private dispatch(topicId: number, baseOffset: number, records: readonly TableRecord[]): void {
    const index = this.tables.get(topicId)?.index
    if (index === undefined) return
    for (const record of records) {
      let change: Change | undefined
      index.forEachMatch(record.key, listener => {
        change ??= changeOf(baseOffset, record)
        listener.onChange(change)
      })
    }
  }

  private reportProgress(): void {
    for (const { listeners } of this.tables.values()) {
      for (const each of listeners) each.reportProgress()
    }
  }

  private scheduleProgress(): void {
    if (this.isTimerSet || this.count === 0) return
    this.isTimerSet = true
    this.context.timers.after(progressIntervalMs, () => {
      this.isTimerSet = false
      this.history.clear()
      this.reportProgress()
      this.scheduleProgress()
    })
  }
}
