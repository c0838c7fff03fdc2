// The last switches of the log, with their verdicts. Measurements differ from broker to broker and end with a process,
// so the result is replicated: the first one that is applied for a switch stays, and all brokers report it.

import { packFrame } from '../../../wire/frames/frame.ts'
import { isSameSwitch, type SwitchRecord, switchesKept } from '../load/history/switch-record.ts'
import type { StateHash } from './state-hash.ts'
import { switchesKey } from './store/keys.ts'
import type { StateStore, StoreOp } from './store/store.ts'
import { unpackRow } from './trusted-frame.ts'

/** Adds a switch, or adds fields to one that has no result yet. */
export interface RecordSwitch {
  readonly type: 'recordSwitch'
  readonly record: SwitchRecord
}

export class SwitchRecords {
  /** Oldest first. */
  all: readonly SwitchRecord[]
  private readonly hash: StateHash
  private isDirty = false

  constructor(store: StateStore, hash: StateHash) {
    const row = store.get(switchesKey)
    this.all = row === undefined ? [] : unpackRow<{ all: SwitchRecord[] }>(row).all
    this.hash = hash
  }

  apply({ record }: RecordSwitch): void {
    const known = this.all.find(each => isSameSwitch(each, record))
    if (known?.result !== undefined) return
    this.all =
      known === undefined
        ? [...this.all.filter(({ index }) => index !== record.index), record].slice(-switchesKept)
        : this.all.map(each => (each === known ? { ...known, ...record } : each))
    this.isDirty = true
    this.hash.number(record.index)
    this.hash.string(record.result?.verdict.outcome ?? '')
  }

  takeChanges(ops: StoreOp[]): void {
    if (this.isDirty)
      ops.push({ type: 'put', key: switchesKey, value: packFrame({ all: this.all }) })
    this.isDirty = false
  }
}
