// `table.watch`: a replica of some rows, built from the pushes of change-stream.ts.
//
// Changes are staged until a push marks a state of the table, so the application never sees part of a snapshot or of
// a transaction. A snapshot after the first one is yielded as its difference from the replica.

import { linkSignals } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { keyText } from '../../wire/tables.ts'
import { checkOptions, checkSelector, type KnownOptions } from '../base/check-options.ts'
import type { MaybePromise } from '../base/maybe-promise.ts'
import { numberOption } from '../base/validate-number.ts'
import { awaitThroughOutage } from '../reader/codec-outage.ts'
import { type Push, type RawChange, streamChanges } from './change-stream.ts'
import type { TableContext } from './context.ts'
import { encodeBound, encodeKey, type RawRow, type Row } from './row.ts'
import { RowMap } from './row-map.ts'

/** Without `prefix` or `key`, the whole table is watched. */
export interface WatchOptions<K = string> {
  readonly prefix?: K
  readonly key?: K
  /** With more rows than this, the watch fails with LIMIT_EXCEEDED instead of loading them. Default: no limit. */
  readonly maxRows?: number | undefined
  /** A watch that is behind gets a new snapshot if that is smaller than the changes it has missed. Default: false. */
  readonly conflate?: boolean | undefined
  readonly signal?: AbortSignal | undefined
}

/** A delete has no revision if it was found by comparing with a snapshot. */
export type RowChange<V, K = string> =
  | (Row<V, K> & { readonly type: 'put' })
  | { readonly type: 'delete'; readonly key: K; readonly value?: never; readonly revision?: number }

/** What {@link Table.watch} yields. */
export interface TableState<V, K = string> {
  /** In the byte order of the keys. It is the same Map each time, so copy it to keep an earlier state. */
  readonly rows: ReadonlyMap<K, Row<V, K>>
  /** What leads from the previous state to this one, in order. The first state has a put for each row. */
  readonly changes: readonly RowChange<V, K>[]
  /**
   * True for the first state, and when the watch had to start over because compaction had removed changes that it had
   * not received, or because of `conflate`. `changes` then has only the net difference. After the log has lost what the
   * client saw, it has a put for each row.
   */
  readonly isSnapshot: boolean
}

export const watchOptions: KnownOptions<WatchOptions> = {
  call: 'table.watch',
  names: { prefix: true, key: true, maxRows: true, conflate: [true, false], signal: true },
  selectors: ['key'],
}

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED, CONNECTION_CLOSED */
export function watchTable<V, K>(
  context: TableContext<V, K>,
  options: WatchOptions<K>,
): AsyncGenerator<TableState<V, K>, void, void> {
  checkOptions(watchOptions, options)
  if (!('key' in options) && 'prefix' in options)
    checkSelector('table.watch', 'prefix', options.prefix)
  const { key, prefix = '', signal } = options
  if ('key' in options && options.prefix !== undefined)
    throw invalidRequest('watch takes key or prefix, not both', { field: 'key' })
  const keys =
    'key' in options ? { key: encodeKey(key) } : { prefix: encodeBound('prefix', prefix) }
  const maxRows = numberOption('maxRows', options.maxRows, Infinity, 1)
  return watchRows(
    context,
    options.conflate ? { ...keys, snapshotBytes: 0 } : keys,
    signal,
    maxRows,
  )
}

/** Like {@link watchTable}, with the fields of the request. */
export function watchRows<V, K>(
  context: TableContext<V, K>,
  request: Frame,
  signal: AbortSignal | undefined,
  maxRows = Infinity,
): AsyncGenerator<TableState<V, K>, void, void> {
  const { connection, name } = context
  if (connection.closedBy) throw connection.closedBy
  return statesOf(context, { table: name, ...request }, signal, maxRows)
}

async function* statesOf<V, K>(
  context: TableContext<V, K>,
  request: Frame,
  signal: AbortSignal | undefined,
  maxRows: number,
): AsyncGenerator<TableState<V, K>, void, void> {
  const { committer, connection, draining } = context
  const stop = linkSignals(signal, draining, committer.closed)
  const replica = new Replica(context, maxRows, stop.signal)
  try {
    for await (const pushes of streamChanges(connection, request, signal, draining)) {
      if (pushes === undefined) replica.discardStaged()
      const state = pushes && (await replica.apply(pushes))
      if (state !== undefined) yield state
    }
  } catch (error) {
    // A close ends the wait for a codec like that for changes.
    if (signal?.aborted || !stop.signal.aborted || error !== stop.signal.reason) throw error
  } finally {
    stop.release()
  }
}

class Replica<V, K> {
  readonly #context: TableContext<V, K>
  readonly #maxRows: number
  readonly #signal: AbortSignal
  readonly #rows = new RowMap<K, Row<V, K>>()
  #isOtherHistory = false
  #staged: RawChange[] = []
  /** The rows of a snapshot that is being received, by key ID. */
  #snapshot: Map<string, RawRow> | undefined

  constructor(context: TableContext<V, K>, maxRows: number, signal: AbortSignal) {
    this.#signal = signal
    this.#context = context
    this.#maxRows = maxRows
  }

  /** @returns the new state, if there is one @throws INVALID_REQUEST if a value cannot be decoded; LIMIT_EXCEEDED */
  async apply(pushes: readonly Push[]): Promise<TableState<V, K> | undefined> {
    const changes: RowChange<V, K>[] = []
    let isSnapshot = false
    for (const push of pushes) {
      this.#stage(push)
      this.#checkSize(this.#snapshot?.size ?? 0)
      if (push.position === undefined) continue
      const snapshot = this.#snapshot
      const raw = snapshot === undefined ? this.#staged : this.#changedRows(snapshot)
      // The application may be holding the rows, so they change only once all values are decoded.
      const rows: (Row<V, K> | undefined)[] = []
      for (const change of raw) {
        const row = change.value === null ? undefined : this.#decode(change as RawRow)
        rows.push(row instanceof Promise ? await row : row)
      }
      if (snapshot !== undefined) this.#deleteMissing(snapshot, changes)
      isSnapshot ||= snapshot !== undefined
      for (const [i, change] of raw.entries()) this.#commit(change, rows[i], changes)
      this.discardStaged()
      this.#checkSize(this.#rows.size)
    }
    return isSnapshot || changes.length > 0 ? { rows: this.#rows, changes, isSnapshot } : undefined
  }

  discardStaged(): void {
    this.#staged = []
    this.#snapshot = undefined
  }

  #checkSize(rows: number): void {
    const limit = this.#maxRows
    if (rows <= limit) return
    const message = `watching at least ${rows} rows of ${this.#context.name}, the limit is ${limit} (maxRows)`
    const hint = 'watch a longer prefix, or raise maxRows'
    throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual: rows }, { hint })
  }

  #stage({ reset, topicId, changes, isOtherHistory }: Push): void {
    if (isOtherHistory) this.#isOtherHistory = true
    if (reset) {
      this.#staged = []
      this.#snapshot = new Map()
      this.#context.topicId = topicId
    }
    for (const change of changes ?? []) {
      if (this.#snapshot === undefined) this.#staged.push(change)
      else if (change.value === null) this.#snapshot.delete(keyText(change.key))
      else this.#snapshot.set(keyText(change.key), change as RawRow)
    }
  }

  #decode(row: RawRow): MaybePromise<Row<V, K>> {
    const { codec, connection, name } = this.#context
    const signal = this.#signal
    const decoded = codec.decode(row, signal)
    if (!(decoded instanceof Promise)) return decoded
    return awaitThroughOutage(decoded, () => codec.decode(row, signal), name, {
      clock: connection.clock,
      signal,
    })
  }

  #changedRows(snapshot: ReadonlyMap<string, RawRow>): readonly RawRow[] {
    const changed: RawRow[] = []
    for (const [id, row] of snapshot)
      if (this.#isOtherHistory || this.#rows.byId(id)?.revision !== row.revision) changed.push(row)
    this.#isOtherHistory = false
    return changed
  }

  #deleteMissing(snapshot: ReadonlyMap<string, RawRow>, changes: RowChange<V, K>[]): void {
    const deleted = [...this.#rows.entriesById()].filter(([id]) => !snapshot.has(id))
    for (const [id, { key }] of deleted) {
      this.#rows.replace(id, undefined)
      changes.push({ type: 'delete', key })
    }
  }

  #commit(change: RawChange, row: Row<V, K> | undefined, changes: RowChange<V, K>[]): void {
    this.#context.revisions.add(this.#context.name, change.revision)
    const previous = this.#rows.replace(keyText(change.key), row)
    if (row !== undefined) changes.push({ type: 'put', ...row })
    else if (previous !== undefined)
      changes.push({ type: 'delete', key: previous.key, revision: change.revision })
  }
}
