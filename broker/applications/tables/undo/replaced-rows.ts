// Collects the rows that a statement has replaced, while a replay follows the log from the statement on. They are kept
// in the scratch store, so their number is not limited.

import { keyAfter, rangeOfPrefix } from '../../../../wire/bytes/key-range.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { latin1Of } from '../../../core/batches/latin1.ts'
import type { Follower } from '../../../core/engine/undo/rebuild-past.ts'
import type { Rows } from '../../../core/state/application.ts'
import type { ParsedCommand } from '../../../core/state/commands.ts'
import type { StateMachine } from '../../../core/state/state-machine.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import { sectionKey, sectionKeyBytes, sections } from '../state/row-format.ts'
import { decodeTableBatch, type TableRecord } from '../state/table-batch.ts'
import { type Row, type TableMachine, tableState } from '../state/table-machine.ts'

export interface ReplacedRow {
  readonly key: Uint8Array
  /** Absent if the statement has inserted the row. */
  readonly before?: Omit<Row, 'key' | 'revision'>
  /** The revision that the statement has left; null if it has deleted the row. */
  readonly revision: number | null
  /** Whether another write has followed. */
  readonly isChanged?: true
}

export class ReplacedRows implements Follower {
  /** By table, its end when the replay began. */
  private readonly ends: ReadonlyMap<number, number>
  private readonly request: string | undefined
  private past: { machine: StateMachine; tables: TableMachine; rows: Rows } | undefined
  private isFirst = true
  /** For the command that is being applied, if it belongs to the statement: the rows before it, by table and key. */
  private pending: Map<string, Row | undefined> | undefined

  /** `request` is that of a statement with several commits. */
  constructor(tables: readonly TopicState[], request: string | undefined) {
    this.ends = new Map(tables.map(({ id, partitions }) => [id, partitions[0]?.next ?? 0]))
    this.request = request
  }

  begin(machine: StateMachine, rows: Rows): void {
    const tables = machine.applications.machineOf(tableState)
    tables.onAppended = (topicId, base, records) => this.onAppended(topicId, base, records)
    this.past = { machine, tables, rows }
  }

  beforeCommand(command: ParsedCommand): void {
    const isOwn =
      this.isFirst || (this.request !== undefined && command.event?.request === this.request)
    this.isFirst = false
    this.pending = undefined
    if (!isOwn || command.type !== 'publish') return
    this.pending = new Map()
    for (const { topicId, batch } of command.batches) {
      if (!this.ends.has(topicId)) continue
      for (const { key } of decodeTableBatch(batch as Uint8Array))
        this.pending.set(latin1Of(keyOf(topicId, key)), this.past?.tables.get(topicId, key))
    }
  }

  isDone(): boolean {
    const topics = this.past?.machine.topics
    return this.ends.entries().every(([id, end]) => (topics?.partition(id, 0)?.next ?? 0) >= end)
  }

  /** The replaced rows of a table in the order of their keys, a few at a time. */
  *pages(topicId: number, limit: number): Generator<readonly ReplacedRow[]> {
    const range = rangeOfPrefix(keyOf(topicId))
    for (let { from } = range; ; ) {
      const pairs = this.past?.rows.range({ ...range, from, limit }) ?? []
      const last = pairs.at(-1)
      if (last === undefined) return
      from = keyAfter(last[0])
      yield pairs.map(([key, value]) => ({ ...decode(value), key: key.subarray(sectionKeyBytes) }))
    }
  }

  private onAppended(topicId: number, base: number, records: readonly TableRecord[]): void {
    const { past, pending } = this
    if (past === undefined || !this.ends.has(topicId)) return
    for (const { key, value, offsetDelta } of records) {
      const rowKey = keyOf(topicId, key)
      const stored = past.rows.get(rowKey)
      const known = stored && decode(stored)
      if (pending === undefined) {
        if (known && !known.isChanged)
          past.rows.put(rowKey, packFrame({ ...known, isChanged: true }))
        continue
      }
      // A row that another client has written between two commits returns to that client's value.
      const before =
        known && !known.isChanged ? known.before : contentOf(pending.get(latin1Of(rowKey)))
      const revision = value === null ? null : base + offsetDelta
      past.rows.put(rowKey, packFrame({ revision, ...(before && { before }) }))
    }
  }
}

function keyOf(topicId: number, key?: Uint8Array): Uint8Array {
  return sectionKey(topicId, sections.heads, key)
}

function decode(value: Uint8Array): Omit<ReplacedRow, 'key'> {
  return unpackTrusted(value) as unknown as Omit<ReplacedRow, 'key'>
}

function contentOf(row: Row | undefined): ReplacedRow['before'] {
  if (row === undefined) return undefined
  const { key: _key, revision: _revision, ...content } = row
  return content
}
