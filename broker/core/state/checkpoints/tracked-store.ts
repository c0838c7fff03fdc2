// A state store that records which keys and ranges have changed since a checkpoint, its base. The change log is part of
// the store and is written by the commits that it describes, so it is exact after a crash.
//
//   changeLogKey(n)    the ranges that one commit deleted, and the keys that it was the first to change (op-codec.ts)
//   changeLogHeadKey   the `Head`
//
// Nothing is recorded while there is no base, except during a checkpoint. The base is dropped once so much has changed
// that a full checkpoint is cheaper, which bounds the log. All writes to the store MUST go through this class.

import { Knob } from '../../../../loglets/knob.ts'
import { keyText } from '../../../../wire/bytes/key-range.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { changeLogHeadKey, changeLogKey } from '../store/keys.ts'
import { decodeOps, encodedSizeOf, encodeOps } from '../store/op-codec.ts'
import type { StateStore, StoreFile, StoreOp, StorePair, StoreRange } from '../store/store.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import { pageBytesMax, rowsPerPage } from './scan.ts'

/** Keys remembered as already logged. Forgetting them only causes duplicates in the log. */
const loggedKeysMax = new Knob('checkpoint.loggedKeys', 1 << 17)
const loggedBytesMax = 8 << 20
const idleLoggedKeysMax = 1 << 13
/** Operations examined per event loop iteration. */
const opsPerSlice = 4 * rowsPerPage

/** A position in the change log. */
export interface Mark {
  readonly row: number
  /** Total size of the logged operations, including their values. */
  readonly bytes: number
}

/** The checkpoint that the changes are relative to. */
export interface Base {
  readonly id: string
  /** The base is dropped once the changes exceed this size. */
  readonly changedBytesMax: number
}

interface Head {
  readonly base: Base | undefined
  readonly start: Mark
  readonly end: Mark
}

const origin: Mark = { row: 0, bytes: 0 }
const emptyHead: Head = { base: undefined, start: origin, end: origin }

export class TrackedStore implements StateStore {
  private readonly inner: StateStore
  private readonly defer: (fn: () => void) => void
  private readonly logged = new Set<string>()
  private loggedBytes = 0
  private head: Head
  /** The head as of the last commit. */
  private stored: Head
  private isCheckpointing = false

  /** `defer` runs a function in the next event loop iteration. */
  constructor(inner: StateStore, defer: (fn: () => void) => void) {
    this.inner = inner
    this.defer = defer
    const row = inner.get(changeLogHeadKey)
    this.head = row === undefined ? emptyHead : headOf(row)
    this.stored = this.head
  }

  /** The id of the checkpoint since which all changes are known, and its position in the change log. */
  get base(): { readonly id: string; readonly mark: Mark } | undefined {
    const { base, start } = this.head
    return base === undefined || this.hasOverflowed ? undefined : { id: base.id, mark: start }
  }

  /** The size of the changes since the base; undefined if there is none. */
  get changedBytes(): number | undefined {
    return this.base && this.head.end.bytes - this.head.start.bytes
  }

  /** False from a checkpoint until the next commit. A restart would then fall back to the previous base. */
  get isBaseStored(): boolean {
    return this.base === undefined || this.head.base === this.stored.base
  }

  get file(): StoreFile | undefined {
    return this.inner.file
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.inner.get(key)
  }

  range(range: StoreRange): readonly StorePair[] {
    return this.inner.range(range)
  }

  rowCount(): number {
    const { start, end } = this.stored
    return this.inner.rowCount() - (end.row - start.row) - (isInUse(this.stored) ? 1 : 0)
  }

  async commit(ops: readonly StoreOp[]): Promise<void> {
    if (!this.isCheckpointing && this.base === undefined) this.rebase(undefined)
    const isRecording = this.isCheckpointing || this.base !== undefined
    if (!isRecording && !isInUse(this.stored)) return this.inner.commit(ops)
    try {
      const { rows, end } = await this.logRowsOf(isRecording ? ops : [])
      const head = { ...this.head, end }
      await this.inner.commit([...ops, ...rows, ...headOps(head, this.stored)])
      this.stored = head
      // `rebase` may have been called meanwhile.
      this.head = { ...this.head, end }
    } catch (error) {
      // Part of the commit may be stored, so the retry must write the log rows and the head again.
      this.logged.clear()
      this.stored = { ...this.stored, base: { id: '', changedBytesMax: 0 } }
      throw error
    }
  }

  async clear(): Promise<void> {
    this.rebase(undefined)
    await this.inner.clear()
    this.head = emptyHead
    this.stored = emptyHead
  }

  close(): Promise<void> {
    return this.inner.close()
  }

  /** Forgets the logged keys if they take much memory. An idle store logs few duplicates. */
  releaseMemory(): void {
    if (this.logged.size > idleLoggedKeysMax) this.logged.clear()
  }

  /**
   * Runs `work`, which may call `mark` while no commit is in progress. From its first call, changes are recorded and
   * kept even without a base. Calls must not overlap.
   */
  async whileCheckpointing<T>(work: (mark: () => Mark) => Promise<T>): Promise<T> {
    try {
      return await work(() => {
        this.isCheckpointing = true
        this.logged.clear()
        return this.head.end
      })
    } finally {
      this.isCheckpointing = false
    }
  }

  /**
   * Makes `base` the checkpoint of the store as it was at `mark`, by default now. The next commit stores this and
   * deletes the earlier log rows; after a crash before that, the previous base still holds.
   */
  rebase(base: Base | undefined, mark = this.head.end): void {
    this.logged.clear()
    this.head = { base, start: mark, end: this.head.end }
  }

  /**
   * Yields pages of operations that redo the changes between two marks: first the deleted ranges, then the changed keys
   * with the values that they have when the page is read.
   */
  *changes(from: Mark, to: Mark): Generator<readonly StoreOp[]> {
    for (const page of this.logPages(from, to)) yield page.filter(op => op.type === 'deleteRange')
    for (const page of this.logPages(from, to)) yield* this.redoPages(page)
  }

  /** The operation that gives a key its current value. */
  redo(key: Uint8Array): StoreOp {
    const value = this.inner.get(key)
    return value === undefined ? { type: 'delete', key } : { type: 'put', key, value }
  }

  private get hasOverflowed(): boolean {
    const { base, start, end } = this.head
    return end.bytes - start.bytes >= (base?.changedBytesMax ?? 0)
  }

  /** Reads the current values of the logged keys. Large values fill several pages. */
  private *redoPages(logged: readonly StoreOp[]): Generator<readonly StoreOp[]> {
    let page: StoreOp[] = []
    let bytes = 0
    for (const entry of logged) {
      if (entry.type === 'deleteRange') continue
      const op = this.redo(entry.key)
      page.push(op)
      bytes += encodedSizeOf(op)
      if (bytes < pageBytesMax) continue
      yield page
      page = []
      bytes = 0
    }
    yield page
  }

  /** Joins the rows of small commits into pages. */
  private *logPages(from: Mark, to: Mark): Generator<readonly StoreOp[]> {
    let page: StoreOp[] = []
    for (let row = from.row; row < to.row; row++) {
      const bytes = this.inner.get(changeLogKey(row))
      const ops = bytes === undefined ? undefined : decodeOps(bytes)
      if (ops === undefined) {
        this.rebase(undefined)
        throw new Error(`row ${row} of the state store's change log is missing or corrupt`)
      }
      if (page.push(...ops) < rowsPerPage && row < to.row - 1) continue
      yield page
      page = []
    }
  }

  private async logRowsOf(ops: readonly StoreOp[]): Promise<{ rows: StoreOp[]; end: Mark }> {
    let { row, bytes } = this.head.end
    const rows: StoreOp[] = []
    let entries: StoreOp[] = []
    for (const [i, op] of ops.entries()) {
      if (op.type === 'deleteRange' || this.isFirstChange(op.key)) {
        entries.push(op.type === 'put' ? { type: 'delete', key: op.key } : op)
        bytes += encodedSizeOf(op)
      }
      if (entries.length === rowsPerPage || (i === ops.length - 1 && entries.length > 0)) {
        rows.push({ type: 'put', key: changeLogKey(row++), value: encodeOps(entries) })
        entries = []
      }
      if ((i + 1) % opsPerSlice === 0) await new Promise<void>(this.defer)
    }
    return { rows, end: { row, bytes } }
  }

  private isFirstChange(key: Uint8Array): boolean {
    const text = keyText(key)
    if (this.logged.has(text)) return false
    if (loggedKeysMax.isReachedBy(this.logged.size) || this.loggedBytes >= loggedBytesMax)
      this.logged.clear()
    this.loggedBytes = key.length + (this.logged.size === 0 ? 0 : this.loggedBytes)
    this.logged.add(text)
    return true
  }
}

/** Whether the store has a row for this head. */
function isInUse({ base, start, end }: Head): boolean {
  return base !== undefined || start.row < end.row
}

function headOf(row: Uint8Array): Head {
  const { base, start, end } = unpackTrusted(row) as unknown as Head
  return { base: base ?? undefined, start, end }
}

/** The operations that replace the stored head and delete the log rows before the new one's start. */
function headOps(head: Head, stored: Head): readonly StoreOp[] {
  const ops: StoreOp[] = []
  if (head.start.row > stored.start.row)
    ops.push({ type: 'deleteRange', low: changeLogKey(0), high: changeLogKey(head.start.row - 1) })
  if (!isInUse(head)) ops.push({ type: 'delete', key: changeLogHeadKey })
  else if (head.base !== stored.base || head.end.row !== stored.end.row || ops.length > 0)
    ops.push({ type: 'put', key: changeLogHeadKey, value: packFrame({ ...head }) })
  return ops
}
