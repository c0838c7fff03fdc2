// Runs a client's statements as commands or in the SQL session, and ends the transactions of both together.

import type { Clock } from '../../../../loglets/ports/ports.ts'
import { runAfter } from '../../../../loglets/ports/timers.ts'
import { mapSliced } from '../../../../wire/async/time-slice.ts'
import type { SqlColumn, SqlSummary } from '../../../../wire/sql.ts'
import { parseControl } from '../session/control.ts'
import { sqlError } from '../session/errors.ts'
import { commandLengthMax, parsePostgres } from '../session/postgres-parser.ts'
import { loadCatalog } from './catalog/catalog-data.ts'
import type { ClientState } from './catalog/client-state.ts'
import { commandOf } from './catalog/commands.ts'
import { parameterNames } from './catalog/settings.ts'
import { translateClauses } from './clauses.ts'
import { inferredOid, type Parameter, withCasts } from './parameters.ts'
import type { RunningStatement, Statement } from './portal.ts'

export class Executor {
  private readonly state: ClientState
  private readonly clock: Clock
  private readonly warn: (text: string) => void
  /** One for all portals, since the error of one ends the others too. */
  private controller = new AbortController()
  /** Whether the session has an implicit transaction that waits for Sync. */
  private isPipelineOpen = false

  constructor(state: ClientState, clock: Clock, warn: (text: string) => void) {
    this.clock = clock
    this.state = state
    this.warn = warn
  }

  get signal(): AbortSignal {
    return this.controller.signal
  }

  get isInTransaction(): boolean {
    return this.isPipelineOpen || this.state.session.status !== 'idle'
  }

  cancel(cause: string, hint = ''): void {
    this.controller.abort(sqlError('queryCanceled', `canceling statement due to ${cause}`, hint))
  }

  /** Keeps a cancellation from affecting later statements. */
  reset(): void {
    if (this.signal.aborted) this.controller = new AbortController()
  }

  /** Applies `statement_timeout`. As in PostgreSQL, each Execute has its own, and a suspended portal has none. */
  async withTimeout(run: () => Promise<void>): Promise<void> {
    const { statementTimeoutMs: ms } = this.state.settings
    const onTimeout = (): void => this.cancel('statement timeout', 'raise statement_timeout')
    const cancelTimer = ms > 0 ? runAfter(this.clock, ms, onTimeout, { unref: true }) : undefined
    await run().finally(cancelTimer)
  }

  /** @throws the error of the first statement that is valid in neither DuckDB's grammar nor PostgreSQL's */
  async checkSyntax(texts: readonly string[]): Promise<void> {
    const { session } = this.state
    if ((await session.syntaxErrorIn(texts, this.signal)) === undefined) return
    const isRejected = await mapSliced(
      texts,
      async text => text.length <= commandLengthMax && (await parsePostgres(text)) instanceof Error,
    )
    const rejected = texts.filter((_, i) => isRejected[i])
    const error = await session.syntaxErrorIn(rejected, this.signal)
    if (error !== undefined) throw error
  }

  async describe(
    { text, declaredTypes }: Statement,
    parameters: readonly Parameter[] | undefined,
  ): Promise<{ parameterTypes: number[]; columns: readonly SqlColumn[] | undefined }> {
    const command = await this.commandOf(text)
    if (command !== undefined || text === '')
      return {
        parameterTypes: declaredTypes.map(oid => oid || inferredOid('', false)),
        columns: command?.columns,
      }
    const typed = parameters ?? declaredTypes.map(oid => ({ value: null, oid }))
    const { sql, options } = await this.prepare(text, typed, 'describe')
    const values = parameters === undefined ? [] : options.values
    const description = await this.state.session.describe(sql, { ...options, values })
    const isInCatalog = options.postgres.catalog !== undefined
    const parameterTypes = declaredTypes.map(
      (oid, i) => oid || inferredOid(description.parameters[i] ?? 'UNKNOWN', isInCatalog),
    )
    return { parameterTypes, columns: description.columns }
  }

  /** Without `isPipelined`, and outside a transaction, it commits. */
  async *execute(
    { text }: Statement,
    parameters: readonly Parameter[],
    isPipelined: boolean,
    described?: readonly SqlColumn[],
  ): RunningStatement {
    const command = await this.commandOf(text)
    if (command !== undefined) {
      const { columns, tag, warning } = command
      const rows = await command.run()
      if (warning !== undefined) this.warn(warning)
      if (columns !== undefined) yield { type: 'columns', columns }
      yield { type: 'rows', rows }
      return tag
    }
    const { sql, options } = await this.prepare(text, parameters, 'execute')
    this.isPipelineOpen ||= isPipelined
    const events = this.state.session.execute(sql, {
      ...options,
      described,
      isPipelined: this.isPipelineOpen,
    })
    let tag = ''
    for await (const event of events)
      if (event.type === 'end') tag = await this.complete(text, event.summary)
      else yield event
    return tag
  }

  /** Call at Sync, outside `BEGIN` … `COMMIT`. */
  async commitImplicit(): Promise<void> {
    if (this.isPipelineOpen) await this.state.session.sync(this.signal)
    this.endTransaction(true)
  }

  /** Call after any error. Rolls an implicit transaction back, and makes an explicit one fail. */
  fail(): void {
    const { session } = this.state
    session.fail()
    if (session.status === 'idle') this.endTransaction(false)
  }

  private async commandOf(text: string) {
    this.signal.throwIfAborted()
    if (/^copy\b/i.test(text))
      throw sqlError(
        'featureNotSupported',
        'COPY is not supported',
        'use INSERT and SELECT, or import and export files with `logloom sql`',
      )
    // The session rejects everything in a failed transaction.
    if (this.state.session.status === 'failed') return undefined
    return commandOf(text, this.state, this.signal)
  }

  /** What the session gets for a statement. Its options contain the current catalog. */
  private async prepare(
    text: string,
    parameters: readonly Parameter[],
    use: 'describe' | 'execute',
  ) {
    const { session, settings, user, database } = this.state
    const { signal } = this
    const warn = use === 'execute' ? this.warn : () => {}
    const sql = await withCasts(await translateClauses(text), parameters)
    const values = parameters.map(({ value }) => value)
    const current = new Map(parameterNames.map(name => [name, settings.get(name)]))
    const client = { user, database, settings: current }
    const request = { text: sql, client, session, signal, warn }
    const catalog =
      session.status === 'failed'
        ? undefined
        : await loadCatalog({ ...request, values: use === 'execute' ? values : undefined })
    const postgres = { ...client, catalog }
    return { sql, options: { ...settings.executeOptions, values, postgres, signal } }
  }

  /** @returns the command tag */
  private async complete(text: string, { command, rowCount, warnings }: SqlSummary) {
    for (const warning of warnings) this.warn(warning)
    const { savepoint } = /^(SAVEPOINT|RELEASE|ROLLBACK)$/.test(command)
      ? await parseControl(text)
      : {}
    if (savepoint !== undefined) this.state.settings.savepoint(command, savepoint)
    else if (command === 'COMMIT' || command === 'ROLLBACK')
      this.endTransaction(command === 'COMMIT')
    if (command === 'INSERT') return `INSERT 0 ${rowCount}`
    return /^(SELECT|UPDATE|DELETE|MERGE)$/.test(command) ? `${command} ${rowCount}` : command
  }

  private endTransaction(isCommitted: boolean): void {
    this.isPipelineOpen = false
    this.state.settings.endTransaction(isCommitted)
  }
}
