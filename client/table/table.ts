// A table handle: linearizable reads and idempotent writes of single rows, and range reads (docs/develop/tables.md).

import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import { checkOptions, type DryRunOption } from '../base/check-options.ts'
import { awaitedLater, type MaybePromise, mapValue } from '../base/maybe-promise.ts'
import { endWith } from '../base/pending-writes.ts'
import type { Offset } from '../base/positions.ts'
import type { Ack } from '../base/records.ts'
import { typeName } from '../base/values.ts'
import {
  type CommitRequest,
  leavesExpiry,
  putOf,
  type TableCommit,
  type Write,
} from '../commit/commit-request.ts'
import type { UnitResult } from '../producer/merged-request.ts'
import { retryOnConflict } from './attempt.ts'
import { type Requirement, type TableContext, tableContexts } from './context.ts'
import {
  type Lock,
  type LockOptions,
  LockRequest,
  lockOptions,
  type TryLockOptions,
  type TryLockResult,
  tryLockOptions,
} from './lock.ts'
import { lookup, type Page, pagesOf, scanOf } from './lookup.ts'
import { encodeKey, type RawRow, type Row } from './row.ts'
import {
  type DeleteOptions,
  deleteOptions,
  type GetOptions,
  getOptions,
  type ListOptions,
  listOptions,
  type PutOptions,
  putOptions,
  requirementOf,
  type UpdateOptions,
  updateOptions,
} from './table-options.ts'
import { TransactionWrite } from './transaction-write.ts'
import { type TableState, type WatchOptions, watchTable } from './watch.ts'

type Change<V, Input> = (value: V | undefined) => Input | undefined | PromiseLike<Input | undefined>
type UpdatedRow<V, K> = Pick<Row<V, K>, 'key' | 'value' | 'revision'>

/**
 * A table with values of type `V` and keys of type `K`. Writes take `Input`. Get one from {@link Client.table}.
 *
 * A call sees every write that was acknowledged before it, to any client. Of calls that are not awaited, a client's
 * unconditional puts and deletes take effect in call order, and so do its updates of one key. Others have no order.
 *
 * All methods can throw UNKNOWN_TOPIC and NOT_A_TABLE. Writes take effect once, however often they are retried; after
 * OUTCOME_UNKNOWN, or TIMEOUT with `details.outcome` set to `'unknown'`, they may or may not have.
 */
export class Table<V = string, K = string, in Input = V> {
  readonly #context: TableContext<V, K>

  /** Use {@link Client.table} instead. */
  constructor(context: TableContext<V, K>) {
    this.#context = context
    tableContexts.set(this, context)
  }

  get name(): string {
    return this.#context.name
  }

  /** Returns the key's row, or undefined if there is none. */
  async get(key: K, options: GetOptions = {}): Promise<Row<V, K> | undefined> {
    checkOptions(getOptions, options)
    const row = await this.#readRow(encodeKey(key), options.signal)
    return row && this.#context.codec.decode(row, options.signal, this.#context.committer.closed)
  }

  /**
   * Yields rows in key order. They are read in pages of up to 1,000, and only each page is a consistent snapshot.
   * @throws UNKNOWN_TOPIC if the table is deleted or recreated during the iteration
   */
  async *list(options: ListOptions<K> = {}): AsyncGenerator<Row<V, K>, void, void> {
    checkOptions(listOptions, options)
    const { signal } = options
    const scan = scanOf(options)
    let left = scan.limit
    let sameTable = {}
    const read = (fields: Frame): Promise<Page> => this.#lookup({ ...sameTable, ...fields }, signal)
    const pages = pagesOf(read, scan, () => left)
    for (let page = await pages.next(), isFirst = true; !page.done; isFirst = false) {
      const [{ topicId, rows }] = page.value
      sameTable = { topicId }
      left -= rows.length
      // A loop that has finished a page is likely to need the next one.
      const readAhead = isFirst ? undefined : pages.next()
      // Its error is thrown below, unless the loop ends before it needs that page.
      readAhead?.catch(() => {})
      for (const row of rows) {
        signal?.throwIfAborted()
        yield this.#context.codec.decode(row, signal, this.#context.committer.closed)
      }
      page = await (readAhead ?? pages.next())
    }
  }

  /**
   * Yields the current rows, and again after each change, until the client is closed. Each state is one that the table
   * really had, and none is older than the one before, whichever broker the client reconnects to. Changes that arrive
   * while the loop body runs are yielded together.
   * @throws UNKNOWN_TOPIC if the table is deleted; AUTHORIZATION_FAILED; the signal's reason
   */
  watch(options: WatchOptions<K> = {}): AsyncGenerator<TableState<V, K>, void, void> {
    return watchTable(this.#context, options)
  }

  /**
   * Creates or replaces a row, including its TTL or lease. With a revision in `ifRevision` it updates the row instead,
   * which keeps them unless the options change them.
   * @throws CONFLICT if `ifRevision` does not match; LEASE_EXPIRED, LIMIT_EXCEEDED
   */
  async put(
    key: K,
    value: Input,
    options: PutOptions = {},
  ): Promise<{ readonly revision: number }> {
    checkOptions(putOptions, options)
    const bytes = encodeKey(key)
    const encoded = this.#context.codec.encodeValue(value)
    return this.#write(
      key,
      mapValue(encoded, each => putOf(bytes, each, options)),
      options,
    )
  }

  /**
   * Deletes a row. It is not an error if there is none.
   * @returns the revision of the tombstone, or -1 in a dry run
   * @throws CONFLICT if `ifRevision` does not match
   */
  async delete(
    key: K,
    options: DeleteOptions & DryRunOption = {},
  ): Promise<{ readonly revision: number }> {
    checkOptions(deleteOptions, options)
    const bytes = encodeKey(key)
    if (!options.dryRun) return this.#write(key, { key: bytes }, options)
    const required = requirementOf(this.#context, bytes, options)
    const actual = (await this.#readRow(bytes, options.signal))?.revision ?? null
    if (required === undefined || required.revision === actual) return { revision: -1 }
    const details = { table: this.name, expected: required.revision, actual }
    throw new LogloomError(
      'CONFLICT',
      `the row has revision ${actual}, not ${required.revision}`,
      details,
    )
  }

  /**
   * Atomically replaces a row's value with the result of `change`, which gets undefined if there is no row, and runs
   * again after a conflict. If it returns undefined, nothing is written. The row keeps its expiry time or lease
   * unless the options change it.
   * @returns the value and revision after the update, or undefined if there is no row
   * @throws the error of `change`; CONFLICT if every attempt within the delivery timeout conflicted;
   * INVALID_REQUEST if the new value has a rounded form of a number that JavaScript cannot hold
   */
  async update(
    key: K,
    change: Change<V, Input>,
    options: UpdateOptions = {},
  ): Promise<UpdatedRow<V, K> | undefined> {
    checkOptions(updateOptions, options)
    if (typeof change !== 'function')
      throw invalidRequest(`update expects a function, not ${typeName(change)}`)
    const { name, committer, updates, connection } = this.#context
    const bytes = encodeKey(key)
    committer.assertOpen()
    const write = TransactionWrite.begin(connection)
    const run = (): Promise<UpdatedRow<V, K> | undefined> =>
      this.#update(bytes, change, options, write)
    const queued = (): Promise<UpdatedRow<V, K> | undefined> =>
      updates.run(name, bytes, run, options.signal, committer.closed)
    return endWith(write, committer.track(connection.tracing?.transaction(queued) ?? queued()))
  }

  #update(
    key: Uint8Array,
    change: Change<V, Input>,
    options: UpdateOptions,
    write: TransactionWrite | undefined,
  ): Promise<UpdatedRow<V, K> | undefined> {
    const { codec, committer } = this.#context
    const { signal } = options
    return retryOnConflict(this.#context, signal, write, attempt => ({
      work: async () => {
        const row = await attempt.get(this.#context, key)
        const value = await change(row?.value)
        // `change` may have modified the value in place, so decode it again.
        if (value === undefined)
          return { row: await attempt.get(this.#context, key), written: undefined }
        const encoded = codec.encodeUpdate(value, attempt.view(this.name).seen(key) ?? undefined)
        attempt.write(
          this.#context,
          mapValue(encoded, bytes => putOf(key, bytes, options)),
          value,
        )
        // Only a schema transforms the value, and it is synchronous.
        const written =
          encoded instanceof Promise ? (value as V) : codec.writtenValue(value, encoded)
        return { row, written: { value: written } }
      },
      commit: async ({ row, written }) => {
        const request = attempt.end() as CommitRequest
        if (written === undefined) {
          await attempt.validate(request)
          return row as Row<V, K> | undefined
        }
        const revision = this.#revisionOf(await committer.commit(request, { signal }))
        return { key: codec.decodeKey(key), value: written.value, revision }
      },
    }))
  }

  /**
   * Waits until the key has no row, holds it as a lock while `work` runs, and then releases it. `work` cannot be
   * interrupted, so it should heed `lock.signal`, and fence its writes with `tx.require(lock)`.
   * @returns the result of `work`, if the lock was held to the end
   * @throws the error of `work`; TIMEOUT; LEASE_EXPIRED or CONFLICT if the lock was lost, even if `work` has returned
   */
  async lock<R>(
    key: K,
    work: (lock: Lock) => R | PromiseLike<R>,
    options: LockOptions<Input> = {},
  ): Promise<R> {
    return new LockRequest(this.#context, key, work, options, lockOptions).run()
  }

  /**
   * Like {@link lock}, but does not run `work` if the lock is taken.
   * @throws TIMEOUT if the broker has not responded within `requestTimeoutMs`
   */
  async tryLock<R>(
    key: K,
    work: (lock: Lock) => R | PromiseLike<R>,
    options: TryLockOptions<Input> = {},
  ): Promise<TryLockResult<R>> {
    return new LockRequest(this.#context, key, work, options, tryLockOptions).tryRun(options.signal)
  }

  async #readRow(key: Uint8Array, signal: AbortSignal | undefined): Promise<RawRow | undefined> {
    const { topicId, row } = await this.#context.rows.read({ table: this.name, key, signal })
    this.#context.topicId = topicId
    return row
  }

  async #lookup(fields: Frame, signal: AbortSignal | undefined): Promise<Page> {
    const page = await lookup(this.#context.connection, { table: this.name, ...fields }, { signal })
    this.#context.topicId = page.topicId
    for (const { revision } of page.rows) this.#context.revisions.add(this.name, revision)
    return page
  }

  #write(
    key: K,
    write: MaybePromise<Write>,
    options: DeleteOptions,
  ): Promise<{ readonly revision: number }> {
    const { committer } = this.#context
    void awaitedLater(write)
    committer.assertOpen()
    return committer.afterCodec(
      this.name,
      write,
      each => this.#commit(key, each, options),
      options.signal,
    )
  }

  #commit(key: K, write: Write, options: DeleteOptions): Promise<{ readonly revision: number }> {
    const { committer, connection } = this.#context
    const required = requirementOf(this.#context, write.key, options)
    if (required?.outdatedError) throw required.outdatedError
    const table: TableCommit =
      required === undefined ? { table: this.name, writes: [write] } : conditional(write, required)
    const span = connection.tracing?.send(this.name, { key, value: write.value ?? null })
    const sent = committer.commit({ tables: [table] }, { signal: options.signal })
    span?.end(sent.then(ackOf))
    return endWith(connection.writes?.begin(), sent).then(result => ({
      revision: this.#revisionOf(result),
    }))
  }

  #revisionOf({ tables }: UnitResult): number {
    const { topicId, revision } = tables[0] as UnitResult['tables'][number]
    this.#context.topicId = topicId
    this.#context.revisions.add(this.name, revision)
    return revision
  }
}

function conditional(write: Write, { table, topicId, key, revision }: Requirement): TableCommit {
  const keepsExpiry = revision !== null && leavesExpiry(write)
  const writes = [keepsExpiry ? { ...write, keepsExpiry } : write]
  const checks = [{ key, revision }]
  return topicId === undefined ? { table, checks, writes } : { table, topicId, checks, writes }
}

function ackOf({
  tables,
  sealedAndRetried,
}: UnitResult): Pick<Ack, 'partition' | 'offset' | 'sealedAndRetried'> {
  const offset = tables[0]?.revision as Offset
  return { partition: 0, offset, ...(sealedAndRetried && { sealedAndRetried }) }
}
