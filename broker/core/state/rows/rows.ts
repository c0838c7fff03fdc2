// An application's state: an ordered key-value map under one prefix of the state store (architecture.md 5.6).
//
//   reads ─► current command ─► not stored yet ─► being stored ─► store
//
// The first three are memtables. The one being stored is dropped only when its commit is durable, so a partly visible
// or failed commit changes no read. Each write is mixed into the state hash.

import type { KeyRange } from '../../../../wire/bytes/key-range.ts'
import { latin1Bytes, latin1Of } from '../../batches/latin1.ts'
import type { StateHash } from '../state-hash.ts'
import { type PendingCommit, rowsPerStep, type Steps } from '../steps.ts'
import { isFull, type StateStore, type StoreOp, type StorePair } from '../store/store.ts'
import { type Level, Memtable, type Value } from './memtable.ts'

export interface RowsRange extends KeyRange {
  readonly reverse?: boolean | undefined
  readonly limit: number
}

/** A string stands for one byte per character. It saves two conversions, but is hashed differently. */
export type RowKey = Uint8Array | string

/** Only apply may write. Arguments are copied. Results stay valid, and must not be modified. */
export interface Rows {
  get(key: RowKey): Uint8Array | undefined
  /** Its amortized cost depends on the size of the result, not on the number of uncommitted changes. */
  range(range: RowsRange): readonly StorePair[]
  /** @throws RangeError for a key above {@link rowsKeyBytesMax}, which stops the broker: validate input first */
  put(key: RowKey, value: Uint8Array): void
  delete(key: RowKey): void
  /** Its cost does not depend on the number of stored rows. */
  deleteRange(range: KeyRange): void
}

/** LMDB allows 1,978 bytes. */
export const rowsKeyBytesMax = 1536
/** The memory that a change takes besides its key and value, until it is stored. */
const changeOverheadBytes = 256
/** Scans read the store in pages that grow from the first size to the second. */
const pageRowsMin = 4
const pageRowsMax = 256
const pageBytesMax = 64 << 10

export class StoredRows implements Rows {
  /** An estimate of the memory that all changes since startup have taken. */
  writtenBytes = 0
  private readonly hash: StateHash
  /** The keys in the store are in `[prefix, end)`. */
  private readonly prefix: string
  private readonly end: string
  private readonly stored: Level
  /** The newest memtable. */
  private top: Memtable

  constructor(store: StateStore, prefix: number, hash: StateHash) {
    this.hash = hash
    this.prefix = String.fromCharCode(prefix)
    this.end = String.fromCharCode(prefix + 1)
    this.stored = storeLevel(store)
    this.top = new Memtable(this.stored)
  }

  get(key: RowKey): Uint8Array | undefined {
    const value = key.length > rowsKeyBytesMax ? undefined : this.top.get(this.keyOf(key))
    return value === undefined ? undefined : bytesOf(value)
  }

  range(range: RowsRange): readonly StorePair[] {
    const [from, to] = this.boundsOf(range)
    const rows: StorePair[] = []
    if (from >= to || range.limit <= 0) return rows
    for (const [key, value, bytes] of this.top.scan(from, to, range.reverse === true))
      if (rows.push([bytes?.subarray(1) ?? bytesOf(key.slice(1)), bytesOf(value)]) >= range.limit)
        break
    return rows
  }

  put(key: RowKey, value: Uint8Array): void {
    if (key.length > rowsKeyBytesMax)
      throw new RangeError(`a row key has ${key.length} bytes (rowsKeyBytesMax)`)
    this.top.put(this.keyOf(key), latin1Of(value))
    if (typeof key === 'string') this.hash.string(key)
    else this.hash.bytes(key)
    this.hash.bytes(value)
    this.writtenBytes += key.length + value.length + changeOverheadBytes
  }

  delete(key: RowKey): void {
    const from = this.keyOf(key)
    this.deleteBetween(from, `${from}\0`)
  }

  deleteRange(range: KeyRange): void {
    this.deleteBetween(...this.boundsOf(range))
  }

  /** Starts a group of changes, which {@link endCommand} keeps or undoes. */
  beginCommand(): void {
    this.top = new Memtable(this.top)
  }

  endCommand(isAccepted: boolean): void {
    const changes = this.top
    this.top = changes.below as Memtable
    if (!isAccepted || changes.isEmpty) return
    for (const [from, to] of changes.tombstones()) this.top.deleteRange(from, to)
    for (const [key, value] of changes.puts()) this.top.put(key, value)
  }

  takeChanges(): PendingCommit {
    const changes = this.top
    const next = new Memtable(changes)
    this.top = next
    return {
      encode: ops => encode(changes, ops),
      done: () => {
        next.below = this.stored
      },
    }
  }

  private deleteBetween(from: string, to: string): void {
    if (from >= to) return
    this.top.deleteRange(from, to)
    this.hash.string(from)
    this.hash.string(to)
    this.writtenBytes += from.length + to.length + changeOverheadBytes
  }

  /** Truncates a bound that is longer than any key, which does not change how it compares with keys. */
  private keyOf(key: RowKey): string {
    if (typeof key === 'string') return this.prefix + key.slice(0, rowsKeyBytesMax + 1)
    const isLong = key.length > rowsKeyBytesMax
    return this.prefix + latin1Of(isLong ? key.subarray(0, rowsKeyBytesMax + 1) : key)
  }

  private boundsOf({ from, to }: KeyRange): readonly [from: string, to: string] {
    return [this.keyOf(from), to === undefined ? this.end : this.keyOf(to)]
  }
}

function storeLevel(store: StateStore): Level {
  return {
    get: key => store.get(bytesOf(key)),
    *scan(start, end, reverse) {
      let [from, to] = [start, end]
      for (let limit = pageRowsMin; from < to; limit = Math.min(limit * 4, pageRowsMax)) {
        const range = {
          low: bytesOf(from),
          high: bytesOf(lastKeyBefore(to)),
          reverse,
          limit,
          bytesMax: pageBytesMax,
        }
        const page = store.range(range)
        for (const [bytes, value] of page) {
          const key = latin1Of(bytes)
          if (reverse) to = key
          else from = `${key}\0`
          yield [key, value, bytes]
        }
        if (!isFull(page, range)) return
      }
    },
  }
}

function* encode(changes: Memtable, ops: StoreOp[]): Steps {
  for (const [from, to] of changes.tombstones()) {
    const last = lastKeyBefore(to)
    const key = bytesOf(from)
    ops.push(
      last === from
        ? { type: 'delete', key }
        : { type: 'deleteRange', low: key, high: bytesOf(last) },
    )
    if (ops.length % rowsPerStep === 0) yield
  }
  for (const [key, value] of changes.puts())
    if (ops.push({ type: 'put', key: bytesOf(key), value: bytesOf(value) }) % rowsPerStep === 0)
      yield
}

/** The inclusive upper bound that covers the same keys as the exclusive bound `to`. */
function lastKeyBefore(to: string): string {
  const last = to.charCodeAt(to.length - 1)
  const rest = to.slice(0, -1)
  if (last === 0) return rest
  return (rest + String.fromCharCode(last - 1)).padEnd(rowsKeyBytesMax + 2, '\xff')
}

function bytesOf(value: Value): Uint8Array {
  return typeof value === 'string' ? latin1Bytes(value) : value
}
