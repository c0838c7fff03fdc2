// Runs the statements of one client, one at a time, and groups them into transactions as PostgreSQL does. The command
// line, HTTP, the SDK and PostgreSQL's protocol all use it, and differ only in their requester and engine.

import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlCell, SqlSummary } from '../../../../wire/sql.ts'
import type { Control } from './control.ts'
import type { Engine } from './engine-process.ts'
import { afterPartialWrite, sqlError, sqlStates } from './errors.ts'
import type { Relation, ResultEvent } from './messages.ts'
import type { Requester } from './read/requester.ts'
import {
  type Description,
  describeExecution,
  type ExecutionOptions,
  runExecution,
  type StatementContext,
  summaryOf,
} from './run-execution.ts'
import {
  classifyAll,
  endsTransaction,
  parseAll,
  parseInEngine,
  type Statement,
} from './statement.ts'
import { backOff, Committer, retryTimeoutMs } from './write/committer.ts'
import { createTable, dropTable } from './write/ddl.ts'
import { Transaction } from './write/transaction.ts'

export type { Description }

export interface ExecuteOptions extends ExecutionOptions {
  /** Reads at this log position, also inside a transaction, and rejects writes. */
  readonly asOf?: number | undefined
  /** Rejects writes, unless the transaction was begun with `READ WRITE`. */
  readonly isReadOnly?: boolean | undefined
  /** Leaves the implicit transaction open for further calls, until {@link SqlSession.sync}. */
  readonly isPipelined?: boolean | undefined
}

export interface SessionOptions {
  /** No response can then be lost, so the session needs no producer id. */
  readonly isInBroker?: boolean
}

/** For each statement: `columns` and any `rows` if it has a result set, and then `end`. */
export type SqlEvent = ResultEvent | { readonly type: 'end'; readonly summary: SqlSummary }

/** The characters of results that are withheld until their transaction has committed. */
const withheldLengthMax = 4 << 20

export class SqlSession {
  /** `open` after `BEGIN`, and `failed` from an error in that transaction until it ends. */
  status: 'idle' | 'open' | 'failed' = 'idle'
  private readonly request: Requester
  private readonly engine: Engine
  private readonly options: SessionOptions
  private readonly committer: Committer
  /** Implicit while the status is `idle`. */
  private transaction: Transaction | undefined
  /** For a fork: the transaction whose DDL it sees. */
  private outer: Transaction | undefined

  constructor(request: Requester, engine: Engine, options: SessionOptions = {}) {
    this.request = request
    this.engine = engine
    this.options = options
    this.committer = new Committer(request, options.isInBroker !== true)
  }

  /**
   * Runs the statements of a text. Those outside `BEGIN` are one implicit transaction, which commits before
   * its last `end`. All are parsed first. Returning early cancels the statement, and rolls that transaction back
   * unless `isPipelined`.
   */
  async *execute(text: string, options: ExecuteOptions = {}): AsyncGenerator<SqlEvent, void> {
    let committed = 0
    try {
      const statements = await parseAll(
        text,
        this.engine,
        options.signal,
        options.postgres !== undefined,
      )
      let group: Statement[] = []
      for (const [i, statement] of statements.entries()) {
        group.push(statement)
        const isLast = i === statements.length - 1
        const isBulk = options.isBulk === true && this.transaction === undefined
        const isAlone = isBulk && group.length === 1 && statement.kind !== 'control'
        if (!isLast && !isAlone && !endsTransaction(statement)) continue
        const output = isLast ? options.output : undefined
        const { succeeded } = this.committer
        yield* this.runWithRetries(group, { ...options, isBulk: isAlone, output })
        if (this.committer.succeeded > succeeded) committed = i + 1
        group = []
      }
      if (options.isPipelined !== true) await this.sync(options.signal)
    } catch (error) {
      this.fail()
      if (committed === 0 || !(error instanceof LogloomError)) throw error
      const written = `the query had committed up to its statement ${committed}`
      throw afterPartialWrite(error, written, 'leave those statements out')
    } finally {
      if (this.status === 'idle' && options.isPipelined !== true) this.transaction = undefined
    }
  }

  /**
   * For a caller that runs the statements of a query one by one.
   * @returns the first syntax error in DuckDB's grammar with PostgreSQL's `->`, if any. Other errors come when a
   * statement runs.
   */
  async syntaxErrorIn(texts: readonly string[], signal?: AbortSignal): Promise<Error | undefined> {
    try {
      const statements = (await classifyAll(texts)).filter(({ kind }) => kind !== 'control')
      await parseInEngine(statements, this.engine, signal, true)
      return undefined
    } catch (error) {
      if (!(error instanceof LogloomError) || error.code !== 'SQL_ERROR' || signal?.aborted)
        throw error
      return error.details['sqlState'] === sqlStates.syntaxError ? error : undefined
    }
  }

  /** Describes one statement without running it. */
  async describe(text: string, options: ExecuteOptions = {}): Promise<Description> {
    const [statement] = await parseAll(
      text,
      this.engine,
      options.signal,
      options.postgres !== undefined,
    )
    const { kind = 'control' } = statement ?? {}
    if (kind !== 'control') this.requireNotFailed()
    const query = statement?.kind === 'create' ? statement.query : statement?.text
    if (kind === 'control' || kind === 'drop' || query === undefined)
      return { parameters: [], columns: undefined }
    const transaction = this.transaction ?? new Transaction(this.request)
    const description = await describeExecution(await this.contextOf(transaction, options), query)
    return kind === 'create' ? { ...description, columns: undefined } : description
  }

  /** Commits the implicit transaction that `isPipelined` has left open, if any. */
  async sync(signal?: AbortSignal): Promise<void> {
    if (this.status === 'idle') await this.end()?.commit(this.committer, signal)
  }

  /** Reports an error from outside the session: it fails an open transaction, and rolls an implicit one back. */
  fail(): void {
    if (this.status === 'idle') this.end()
    else this.status = 'failed'
  }

  /** The access mode that the current transaction has chosen, if any. */
  get isReadOnly(): boolean | undefined {
    return this.transaction?.isReadOnly
  }

  /** A session of the same client for reading. It sees the DDL of the current transaction, but not its writes. */
  fork(): SqlSession {
    const session = new SqlSession(this.request, this.engine, this.options)
    session.outer = this.transaction
    return session
  }

  /** The topics and tables that the caller may describe, with the DDL of the current transaction. */
  async relations(signal?: AbortSignal): Promise<readonly Relation[]> {
    const transaction = new Transaction(this.request, undefined, this.transaction)
    await transaction.beginStatement(signal)
    return transaction.relations(undefined, signal)
  }

  /**
   * Runs statements of one transaction. If they are all of it, a conflict runs them again for as long as that cannot be
   * observed, so the results of a transaction that writes are withheld until it has committed.
   */
  private async *runWithRetries(
    statements: readonly Statement[],
    options: ExecuteOptions,
  ): AsyncGenerator<SqlEvent, void> {
    const isWriting = statements.some(({ kind }) => kind !== 'read' && kind !== 'control')
    const deadline = performance.now() + retryTimeoutMs
    const { succeeded } = this.committer
    let canRetry = this.transaction === undefined
    for (let attempt = 0; ; attempt++) {
      const withheld: SqlEvent[] = []
      /** Those that stay true if the transaction is rolled back. */
      let unaffected = 0
      let length = 0
      try {
        for (const [i, statement] of statements.entries()) {
          const isLast = i === statements.length - 1
          const output = isLast ? options.output : undefined
          for await (const event of this.run(statement, { ...options, output })) {
            withheld.push(event)
            if (event.type === 'rows') length += lengthOf(event.rows)
            if (event.type === 'columns' || (event.type === 'end' && isLast)) continue
            if (isWriting && (event.type === 'end' || length <= withheldLengthMax)) continue
            canRetry = false
            unaffected = 0
            yield* withheld.splice(0)
          }
          const { hasWrites = false, hasPendingDdl = false } = this.transaction ?? {}
          if (!hasWrites && !hasPendingDdl) unaffected = withheld.length
        }
        if (options.isPipelined !== true) await this.sync(options.signal)
        return yield* withheld
      } catch (error) {
        const isConflict = error instanceof LogloomError && error.code === 'CONFLICT'
        canRetry &&= this.committer.succeeded === succeeded && performance.now() < deadline
        if (!isConflict || !canRetry) {
          const ended = withheld.findLastIndex(({ type }) => type === 'end') + 1
          const count = this.status === 'idle' ? unaffected : ended
          this.fail()
          yield* withheld.slice(0, count)
          throw error
        }
        this.end()
        await backOff(attempt, options.signal)
      }
    }
  }

  private async *run(
    statement: Statement,
    options: ExecuteOptions,
  ): AsyncGenerator<SqlEvent, void> {
    options.signal?.throwIfAborted()
    const transaction = (this.transaction ??= new Transaction(this.request, undefined, this.outer))
    if (statement.kind === 'control') {
      yield { type: 'end', summary: await this.control(statement.control, transaction, options) }
      return
    }
    this.requireNotFailed()
    const { kind, text } = statement
    if (kind !== 'read' && options.asOf !== undefined)
      throw sqlError(
        'readOnlyTransaction',
        'cannot write at an earlier position',
        'leave out asOf (--as-of)',
      )
    if (kind !== 'read' && (transaction.isReadOnly ?? options.isReadOnly))
      throw sqlError('readOnlyTransaction', 'cannot write in a read-only transaction')
    if (kind !== 'read' && options.output !== undefined)
      throw sqlError('featureNotSupported', 'only a query can be exported to Parquet')
    const isBulk = options.isBulk === true && kind !== 'read'
    const context = await this.contextOf(transaction, { ...options, isBulk })
    let summary: SqlSummary
    if (statement.kind === 'create') summary = yield* createTable(context, statement)
    else if (statement.kind === 'drop') summary = await dropTable(context, statement)
    else {
      summary = (yield* runExecution(context, text)).summary
      transaction.endStatement()
    }
    if (options.isBulk === true) await this.end()?.applyDdl(this.committer, options.signal)
    yield { type: 'end', summary }
  }

  private async control(
    { command, isReadOnly, savepoint }: Control,
    transaction: Transaction,
    { signal }: ExecuteOptions,
  ): Promise<SqlSummary> {
    const { status } = this
    const noTransaction = 'there is no transaction in progress'
    if (command !== 'ROLLBACK' && command !== 'COMMIT') this.requireNotFailed()
    if (savepoint !== undefined) {
      if (status === 'idle') throw sqlError('noActiveTransaction', noTransaction, 'use BEGIN first')
      transaction.savepoint(command, savepoint)
      this.status = 'open'
      return summaryOf(command)
    }
    if (command === 'BEGIN' || command === 'SET') {
      transaction.isReadOnly = isReadOnly ?? transaction.isReadOnly
      if (command === 'SET') return summaryOf(command)
      this.status = 'open'
      return summaryOf(command, status === 'open' ? ['a transaction is already in progress'] : [])
    }
    this.end()
    if (status === 'failed') return summaryOf('ROLLBACK')
    if (command === 'COMMIT') await transaction.commit(this.committer, signal)
    return summaryOf(command, status === 'idle' ? [noTransaction] : [])
  }

  private async contextOf(
    current: Transaction,
    options: ExecuteOptions,
  ): Promise<StatementContext> {
    const { request, engine, committer } = this
    const transaction =
      options.asOf === undefined ? current : new Transaction(request, options.asOf)
    const view = await transaction.beginStatement(options.signal)
    return { ...options, request, engine, committer, transaction, view }
  }

  private requireNotFailed(): void {
    if (this.status !== 'failed') return
    const message = 'the transaction has failed, so statements are ignored until it ends'
    throw sqlError('failedTransaction', message, 'use ROLLBACK')
  }

  /** @returns the transaction that has ended */
  private end(): Transaction | undefined {
    const { transaction } = this
    this.transaction = undefined
    this.status = 'idle'
    return transaction
  }
}

function lengthOf(rows: readonly (readonly SqlCell[])[]): number {
  let length = 0
  for (const row of rows) for (const cell of row) length += 8 + (cell?.length ?? 0)
  return length
}
