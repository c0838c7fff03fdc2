// Per-partition rows ordered by offset or LSN, appended at the end and trimmed from the front. Only unstored rows are
// in memory. Trimmed rows stay in the store until the next commit, and readers skip them.
//
//   offsets   |-- trimmed --|-- rows in the store --|-- recent --|

import { partitionPoint } from '../../../../wire/binary-search.ts'
import { getU64, setU64 } from '../../../../wire/bytes/u64.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { type PendingCommit, rowsPerStep, type Steps } from '../steps.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { PartitionState } from '../topics/topics.ts'

/** `at` only increases within a partition. */
export interface PartitionRow {
  readonly at: number
}

export interface RowCodec<T> {
  readonly prefix: number
  encode(row: T): Uint8Array
  decode(at: number, value: Uint8Array): T
}

const pageSize = 32
const keyBytes = 17

export class PartitionRows<T extends PartitionRow> {
  private readonly store: StateStore
  private readonly codec: RowCodec<T>
  private readonly recent = new Map<PartitionState, T[]>()
  /** Per partition, the next commit deletes the stored rows below this offset. */
  private trims = new Map<PartitionState, number>()
  /** The same for the commit in progress. */
  private committingTrims = new Map<PartitionState, number>()

  constructor(store: StateStore, codec: RowCodec<T>) {
    this.store = store
    this.codec = codec
  }

  /** Adds a row at the end, or replaces the last one if it has the same offset. */
  put(partition: PartitionState, row: T): void {
    const rows = this.recent.get(partition)
    if (rows === undefined) this.recent.set(partition, [row])
    else rows.splice(rows.at(-1)?.at === row.at ? -1 : rows.length, 1, row)
  }

  /** The row at exactly this offset. */
  get(partition: PartitionState, at: number): T | undefined {
    const [row] = this.from(partition, at)
    return row?.at === at ? row : undefined
  }

  /** The last row, unless the store has it already. */
  lastRecent(partition: PartitionState): T | undefined {
    return this.recent.get(partition)?.at(-1)
  }

  /** Rows at or after `at`. */
  *from(partition: PartitionState, at: number): Generator<T> {
    const recent = this.recent.get(partition) ?? []
    const stop = recent[0]?.at ?? Number.MAX_SAFE_INTEGER
    for (let low = Math.max(at, this.storedFrom(partition)); low < stop; ) {
      const page = this.store.range({
        low: this.key(partition, low),
        high: this.key(partition, stop - 1),
        limit: pageSize,
      })
      for (const [key, value] of page) {
        const row = this.decode(key, value)
        low = row.at + 1
        yield row
      }
      if (page.length < pageSize) break
    }
    for (let i = firstAt(recent, at); i < recent.length; i++) yield recent[i] as T
  }

  /** Rows before `at`, in reverse order. */
  *before(partition: PartitionState, at: number): Generator<T> {
    const recent = this.recent.get(partition) ?? []
    for (let i = firstAt(recent, at) - 1; i >= 0; i--) yield recent[i] as T
    let high = Math.min(at, recent[0]?.at ?? Number.MAX_SAFE_INTEGER) - 1
    const low = this.storedFrom(partition)
    while (high >= low) {
      const page = this.store.range({
        low: this.key(partition, low),
        high: this.key(partition, high),
        reverse: true,
        limit: pageSize,
      })
      for (const [key, value] of page) {
        const row = this.decode(key, value)
        high = row.at - 1
        yield row
      }
      if (page.length < pageSize) return
    }
  }

  /** Removes the rows before `at`. */
  trim(partition: PartitionState, at: number): void {
    if (at > (this.trims.get(partition) ?? 0)) this.trims.set(partition, at)
    this.dropRecent(partition, rows => firstAt(rows, at))
  }

  deletePartition(partition: PartitionState): void {
    this.trim(partition, Number.MAX_SAFE_INTEGER)
  }

  takeChanges(): PendingCommit {
    const { trims } = this
    const taken = new Map([...this.recent].map(([partition, rows]) => [partition, rows.slice()]))
    this.committingTrims = trims
    this.trims = new Map()
    return {
      encode: ops => this.encode(trims, taken, ops),
      done: () => {
        trims.clear()
        for (const [partition, stored] of taken) {
          const last = stored.at(-1) as T
          this.dropRecent(partition, rows => {
            const i = firstAt(rows, last.at)
            // The last row may have been replaced meanwhile.
            return rows[i] === last ? i + 1 : i
          })
        }
      },
    }
  }

  private *encode(
    trims: ReadonlyMap<PartitionState, number>,
    taken: ReadonlyMap<PartitionState, readonly T[]>,
    ops: StoreOp[],
  ): Steps {
    for (const [partition, at] of trims) {
      const [low, high] = [this.key(partition, 0), this.key(partition, at - 1)]
      if (ops.push({ type: 'deleteRange', low, high }) % rowsPerStep === 0) yield
    }
    for (const [partition, rows] of taken)
      for (const row of rows) {
        ops.push({ type: 'put', key: this.key(partition, row.at), value: this.codec.encode(row) })
        if (ops.length % rowsPerStep === 0) yield
      }
  }

  /** The stored rows below this offset are trimmed. */
  private storedFrom(partition: PartitionState): number {
    return Math.max(this.trims.get(partition) ?? 0, this.committingTrims.get(partition) ?? 0)
  }

  /** Drops the first `count` recent rows. */
  private dropRecent(partition: PartitionState, count: (rows: readonly T[]) => number): void {
    const rows = this.recent.get(partition)
    if (rows === undefined) return
    const kept = rows.slice(count(rows))
    if (kept.length === 0) this.recent.delete(partition)
    else this.recent.set(partition, kept)
  }

  private decode(key: Uint8Array, value: Uint8Array): T {
    return this.codec.decode(getU64(viewOf(key), 9), value)
  }

  private key({ topicId, partition }: PartitionState, at: number): Uint8Array {
    const bytes = new Uint8Array(keyBytes)
    const view = viewOf(bytes)
    view.setUint8(0, this.codec.prefix)
    view.setUint32(1, topicId)
    view.setUint32(5, partition)
    setU64(view, 9, at)
    return bytes
  }
}

/** Index of the first row at or after `at`. */
function firstAt(rows: readonly PartitionRow[], at: number): number {
  return partitionPoint(rows, row => row.at < at)
}
