// A SQL query: a promise of its whole result that can be iterated instead (docs/develop/sql.md).
//
// It starts when it is created and buffers its result, like any promise, so one that nobody awaits still runs, and its
// error is an unhandled rejection. A loop takes over the buffered pages, and fetches the rest under backpressure.

import { onFirstAbort } from '../../wire/async/abortable.ts'
import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError, warn } from '../../wire/index.ts'
import {
  mayWrite,
  type SqlCell,
  type SqlColumn,
  type SqlSummary,
  uniqueNames,
} from '../../wire/sql.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { interruptible } from '../base/interruptible.ts'
import { endWith } from '../base/pending-writes.ts'
import { nonNegativeInteger } from '../base/validate-number.ts'
import { typeName } from '../base/values.ts'
import type { Connection } from '../connection/connection.ts'
import { fetchPages, interrupted, type SqlProgress } from './cursor.ts'
import { decodeRows, parametersOf, type SqlValue } from './values.ts'

export interface SqlOptions {
  /** Reads at this position from `snapshot()` or an earlier result, and rejects writes. */
  readonly asOf?: number | undefined
  /** Lets a write that exceeds the limits of a transaction commit in several. */
  readonly bulk?: boolean | undefined
  /** Cancels the statement. A write may have committed by then. */
  readonly signal?: AbortSignal | undefined
  /** Called for each warning, such as for unreadable records. Default: emits a process warning. */
  readonly onWarning?: ((message: string) => void) | undefined
}

export const sqlOptions: KnownOptions<SqlOptions> = {
  call: 'sql',
  names: { asOf: true, bulk: [true, false], signal: true, onWarning: true },
  aliases: { position: 'asOf' },
}

export type SqlRow = Record<string, unknown>

export interface SqlResult<T = SqlRow> extends SqlSummary {
  /** Their names are the keys of the rows. Empty without a result set. */
  readonly columns: readonly SqlColumn[]
  readonly rows: T[]
}

/** Arrives about once a second even if it has no rows. */
export interface SqlBatch<T = SqlRow> {
  /** Empty until they are known. */
  readonly columns: readonly SqlColumn[]
  readonly rows: T[]
  /** The same rows as text, in the order of the columns. */
  readonly cells: readonly (readonly SqlCell[])[]
  readonly progress: SqlProgress | undefined
}

/** What a query needs from its client. */
export interface SqlClient {
  readonly connection: Connection
  /** The queries that may write, until they have ended or are iterated. A close waits for them. */
  readonly writes: Set<Promise<unknown>>
  assertUsable(): void
}

/** The size of an awaited result. */
export const sqlResultBytesMax = 64 << 20
/** What a cell counts in addition to its text. */
const cellOverheadBytes = 16

/** Await it for the whole result, or iterate over it once to stream the rows. */
export class SqlQuery<T = SqlRow> implements Promise<SqlResult<T>>, AsyncIterable<T> {
  readonly [Symbol.toStringTag] = 'SqlQuery'
  readonly #stop = new AbortController()
  readonly #isWrite: boolean
  readonly #source: AsyncGenerator<SqlBatch<T>, void>
  readonly #buffered: Promise<SqlBatch<T>[]>
  #result: Promise<SqlResult<T>> | undefined
  #isIterated = false
  #columns: readonly SqlColumn[] = []
  #summary: SqlSummary | undefined

  /** Use {@link Client.sql} instead. */
  constructor(client: SqlClient, text: string, values: readonly SqlValue[], options: SqlOptions) {
    this.#isWrite = typeof text === 'string' && options?.asOf === undefined && mayWrite(text)
    this.#source = this.#run(client, text, values, options)
    const buffering = this.#buffer()
    if (this.#isWrite) client.writes.add(buffering)
    const write = this.#isWrite ? client.connection.writes?.begin() : undefined
    this.#buffered = endWith(write, buffering).finally(() => client.writes.delete(buffering))
  }

  /** Empty until the first row, or the end. */
  get columns(): readonly SqlColumn[] {
    return this.#columns
  }

  /** Undefined until the statement has ended. */
  get summary(): SqlSummary | undefined {
    return this.#summary
  }

  // oxlint-disable-next-line unicorn/no-thenable
  then<A = SqlResult<T>, B = never>(
    onFulfilled?: ((result: SqlResult<T>) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.#result ??= this.#collect()
    return this.#result.then(onFulfilled, onRejected)
  }

  catch<B = never>(
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<SqlResult<T> | B> {
    return this.then(undefined, onRejected)
  }

  finally(onFinally?: (() => void) | null): Promise<SqlResult<T>> {
    return this.then().finally(onFinally)
  }

  /** Leaving the loop early cancels the statement. */
  [Symbol.asyncIterator](): AsyncIterableIterator<T> {
    return this.#iterate(batch => batch.rows)
  }

  /** Like iterating over the rows, but faster, and with progress. */
  batches(): AsyncIterableIterator<SqlBatch<T>> {
    return this.#iterate(batch => [batch])
  }

  #iterate<Item>(itemsOf: (batch: SqlBatch<T>) => readonly Item[]): AsyncIterableIterator<Item> {
    if (this.#isIterated || this.#result !== undefined) throw alreadyRead()
    this.#isIterated = true
    // The loop gets the error.
    this.#buffered.catch(() => {})
    const left = new Error('the loop was left')
    const { signal } = this.#stop
    const items = async function* (query: SqlQuery<T>): AsyncGenerator<Item, void, void> {
      try {
        for (const batches of [await query.#buffered, query.#source])
          for await (const batch of batches)
            for (const item of itemsOf(batch)) {
              signal.throwIfAborted()
              yield item
            }
      } catch (error) {
        if (error !== left) throw error
      } finally {
        await query.#source.return()
      }
    }
    return interruptible(items(this), () => this.#stop.abort(left))
  }

  async #collect(): Promise<SqlResult<T>> {
    if (this.#isIterated) throw alreadyRead()
    const rows = (await this.#buffered).flatMap(batch => batch.rows)
    return { ...(this.#summary as SqlSummary), columns: this.#columns, rows }
  }

  async #buffer(): Promise<SqlBatch<T>[]> {
    const batches: SqlBatch<T>[] = []
    let bytes = 0
    while (!this.#isIterated) {
      if (bytes > sqlResultBytesMax && this.#summary === undefined) {
        await this.#source.return()
        throw this.#isWrite ? interrupted(tooLarge(), true) : tooLarge()
      }
      const { done, value: batch } = await this.#source.next()
      if (done) break
      batches.push(batch)
      for (const row of batch.cells)
        for (const cell of row) bytes += cellOverheadBytes + (cell?.length ?? 0)
    }
    return batches
  }

  async *#run(
    client: SqlClient,
    text: string,
    values: readonly SqlValue[],
    options: SqlOptions,
  ): AsyncGenerator<SqlBatch<T>, void> {
    client.assertUsable()
    const fields = requestOf(text, values, options)
    const { signal, onWarning } = options
    const pages = fetchPages(client.connection, fields, this.#isWrite, this.#stop.signal)
    const unlink = onFirstAbort([signal], reason => this.#stop.abort(reason))
    try {
      for await (const { columns: sent, rows: cells, progress, summary } of pages) {
        if (sent !== undefined)
          this.#columns = uniqueNames(sent).map((name, i) => ({ ...(sent[i] as SqlColumn), name }))
        this.#summary = summary
        for (const warning of summary?.warnings ?? [])
          if (onWarning) onWarning(warning)
          else warn(`sql: ${warning}`, 'LOGLOOM_SQL')
        const columns = this.#columns
        let rows: T[] | undefined
        yield {
          columns,
          cells,
          progress,
          get rows() {
            rows ??= decodeRows(columns, cells)
            return rows
          },
        }
      }
    } finally {
      unlink()
    }
  }
}

/** @throws INVALID_REQUEST */
function requestOf(text: string, values: readonly SqlValue[], options: SqlOptions): Frame {
  if (typeof text !== 'string')
    throw invalidRequest(`sql expects a string, not ${typeName(text)}`, {
      hint: "write sql('select $1', [value])",
    })
  checkOptions(sqlOptions, options)
  const asOf = options.asOf === undefined ? undefined : nonNegativeInteger('asOf', options.asOf)
  return withoutUndefined({ text, values: parametersOf(values), asOf, bulk: options.bulk })
}

const alreadyRead = (): LogloomError =>
  invalidRequest('a query can be awaited, or iterated once, but not both', {
    hint: 'after a loop, read query.summary; to run it again, call client.sql again',
  })

const tooLarge = (): LogloomError =>
  new LogloomError(
    'LIMIT_EXCEEDED',
    `an awaited result may have ${sqlResultBytesMax} bytes (sqlResultBytesMax), and this one has more`,
    { limit: sqlResultBytesMax },
    { hint: 'stream it with `for await (const row of client.sql(…))`, or add LIMIT' },
  )
