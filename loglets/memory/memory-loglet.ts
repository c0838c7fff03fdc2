// The `memory` loglet: fast, bounded and volatile (architecture.md 4.4). Its content is lost when the process restarts,
// and its range then reads as `lost`. Its provider owns the stores, so that several handles in one process see one
// loglet.

import { joinBytes } from '../../wire/bytes/join-bytes.ts'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletLostError,
  LogletRefusedError,
  LogletSealedError,
  type Position,
  position,
  type Slice,
  type SliceResult,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import { checkSlice } from '../slices.ts'
import { TailWatch } from '../tail-watch.ts'

/** Memory limit shared by all loglets of one provider, in bytes. */
export interface MemoryBudget {
  readonly bytesMax: number
  used: number
}

/** Memory overhead of an entry: the array object, its slot and its header. */
const entryOverheadBytes = 128

/** The content of one memory loglet, shared by its handles. */
export class MemoryStore {
  readonly budget: MemoryBudget
  readonly watches = new Set<TailWatch>()
  /** `entries[p - trim]` is the entry at position p. */
  entries: Uint8Array[] = []
  trim = 0
  sealed = false
  /** Removed by the provider: reads through handles that are still open return `lost`. */
  removed = false

  constructor(budget: MemoryBudget) {
    this.budget = budget
  }

  get tail(): number {
    return this.trim + this.entries.length
  }

  push(bytes: Uint8Array): number {
    const at = this.tail
    this.entries.push(bytes)
    this.budget.used += costOf(bytes)
    this.notifyWatchers()
    return at
  }

  trimTo(before: number): void {
    const count = Math.min(before, this.tail) - this.trim
    if (count <= 0) return
    for (const bytes of this.entries.slice(0, count)) this.budget.used -= costOf(bytes)
    this.entries = this.entries.slice(count)
    this.trim += count
  }

  notifyWatchers(): void {
    for (const watch of this.watches) watch.merge(this.tail, this.sealed)
  }

  drop(): void {
    this.removed = true
    this.sealed = true
    for (const bytes of this.entries) this.budget.used -= costOf(bytes)
    this.entries = []
  }
}

/** A handle to a {@link MemoryStore}. */
export class MemoryLoglet implements Loglet {
  readonly kind = 'memory'
  private readonly store: MemoryStore
  private readonly watch: TailWatch
  private closed = false

  constructor(store: MemoryStore) {
    this.store = store
    this.watch = new TailWatch(store.tail, store.sealed)
    store.watches.add(this.watch)
  }

  append(entry: Entry): Promise<Position> {
    const { store } = this
    if (this.closed) return Promise.reject(closedError('refused'))
    if (store.sealed)
      return Promise.reject(new LogletSealedError('this memory loglet is sealed', 'refused'))
    const error = this.checkCapacity(entryBytes(entry))
    if (error !== undefined) return Promise.reject(error)
    // A copy, because the caller may change its buffers once the append has settled.
    return Promise.resolve(position(store.push(joinBytes(entry))))
  }

  checkTail(signal?: AbortSignal): Promise<TailState> {
    return this.run(signal, () => ({ tail: position(this.store.tail), sealed: this.store.sealed }))
  }

  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.run(signal, () => {
      const { entries, trim, tail } = this.store
      if (from < 0 || to > tail)
        throw new RangeError(`positions ${from} to ${to} are not all below the tail ${tail}`)
      const items: LogItem[] = []
      let at: number = from
      if (at < trim && at < to) {
        const end = Math.min(to, trim)
        items.push({ kind: 'gap', gap: 'trimmed', from, to: position(end) })
        at = end
      }
      for (let bytes = 0; at < to; at++) {
        const stored = entries[at - trim] as Uint8Array
        if (items.length > 0 && bytes + stored.length > maxBytes) break
        bytes += stored.length
        items.push({ kind: 'entry', position: position(at), bytes: stored.slice() })
      }
      return items
    })
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return this.run(signal, () => slices.map(slice => this.slice(slice)))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    return this.watch.wait(beyond, signal)
  }

  prefixTrim(before: Position): Promise<Position> {
    return this.run(undefined, () => {
      this.store.trimTo(before)
      return position(this.store.trim)
    })
  }

  seal(): Promise<void> {
    return this.run(undefined, () => {
      this.store.sealed = true
      this.store.notifyWatchers()
    })
  }

  close(): Promise<void> {
    this.closed = true
    this.store.watches.delete(this.watch)
    this.watch.end(closedError('unknown'))
    return Promise.resolve()
  }

  private checkCapacity(length: number): LogletRefusedError | undefined {
    const error = entrySizeError(length)
    if (error !== undefined) return error
    const { used, bytesMax } = this.store.budget
    if (used + length + entryOverheadBytes > bytesMax)
      return new LogletRefusedError(
        'no-space',
        `memory loglets hold ${used} of ${bytesMax} bytes (memoryLogletBytesMax), ${length} more do not fit: ` +
          `raise the limit, lower retention.bytes, or switch the log to striped:auto:file`,
      )
    return undefined
  }

  private slice(slice: Slice): SliceResult {
    const { position: at, start, length } = slice
    const { entries, trim, tail } = this.store
    if (at < trim) return { gap: 'trimmed' }
    const stored = entries[at - trim]
    if (stored === undefined) throw new RangeError(`position ${at} is not below the tail ${tail}`)
    checkSlice(slice, stored.length)
    return stored.slice(start, start + length)
  }

  private run<T>(signal: AbortSignal | undefined, fn: () => T): Promise<T> {
    if (this.closed) return Promise.reject(closedError('unknown'))
    if (this.store.removed)
      return Promise.reject(new LogletLostError('this memory loglet was removed', 'unknown'))
    if (signal?.aborted) return Promise.reject(signal.reason as Error)
    try {
      return Promise.resolve(fn())
    } catch (error) {
      return Promise.reject(error)
    }
  }
}

function closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
  return new LogletClosedError('this memory loglet is closed', outcome)
}

function costOf(bytes: Uint8Array): number {
  return bytes.length + entryOverheadBytes
}
