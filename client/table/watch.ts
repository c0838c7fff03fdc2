// `table.watch`: a replica of some rows, built from the pushes of change-stream.ts.
//
// Changes are staged until a push marks a state of the table, so the application never sees part of a snapshot or of
// a transaction. A snapshot after the first one is yielded as its difference from the replica.

import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { keyText } from '../../wire/tables.ts'
import { checkOptions, checkSelector, type KnownOptions } from '../base/check-options.ts'
import { numberOption } from '../base/validate-number.ts'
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
  return statesOf(
    new Replica(context, maxRows),
    streamChanges(connection, { table: name, ...request }, signal, context.draining),
  )
}

async function* statesOf<V, K>(
  replica: Replica<V, K>,
  stream: ReturnType<typeof streamChanges>,
): AsyncGenerator<TableState<V, K>, void, void> {
  for await (const pushes of stream) {
    if (pushes === undefined) replica.discardStaged()
    const state = pushes && replica.apply(pushes)
    if (state !== undefined) yield state
  }
}

class Replica<V, K> {
  readonly #context: TableContext<V, K>
  readonly #maxRows: number
  readonly #rows = new RowMap<K, Row<V, K>>()
  #isOtherHistory = false
  #staged: RawChange[] = []
  /** The rows of a snapshot that is being received, by key ID. */
  #snapshot: Map<string, RawRow> | undefined

  constructor(context: TableContext<V, K>, maxRows: number) {
    this.#context = context
    this.#maxRows = maxRows
  }

  /** @returns the new state, if there is one @throws INVALID_REQUEST if a value cannot be decoded; LIMIT_EXCEEDED */
  apply(pushes: readonly Push[]): TableState<V, K> | undefined {
    const changes: RowChange<V, K>[] = []
    let isSnapshot = false
    for (const push of pushes) {
      this.#stage(push)
      this.#checkSize(this.#snapshot?.size ?? 0)
      if (push.position === undefined) continue
      if (this.#snapshot !== undefined) this.#commitSnapshot(this.#snapshot, changes)
      isSnapshot ||= this.#snapshot !== undefined
      for (const change of this.#staged) this.#commit(change, changes)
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

  #commitSnapshot(snapshot: ReadonlyMap<string, RawRow>, changes: RowChange<V, K>[]): void {
    const deleted = [...this.#rows.entriesById()].filter(([id]) => !snapshot.has(id))
    for (const [id, { key }] of deleted) {
      this.#rows.replace(id, undefined)
      changes.push({ type: 'delete', key })
    }
    for (const [id, row] of snapshot)
      if (this.#isOtherHistory || this.#rows.byId(id)?.revision !== row.revision)
        this.#commit(row, changes)
    this.#isOtherHistory = false
  }

  #commit(change: RawChange, changes: RowChange<V, K>[]): void {
    const row = change.value === null ? undefined : this.#context.codec.decode(change as RawRow)
    this.#context.revisions.add(this.#context.name, change.revision)
    const previous = this.#rows.replace(keyText(change.key), row)
    if (row !== undefined) changes.push({ type: 'put', ...row })
    else if (previous !== undefined)
      changes.push({ type: 'delete', key: previous.key, revision: change.revision })
  }
}
