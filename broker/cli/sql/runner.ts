// Runs statements, and prints their rows to stdout and their progress, warnings and summaries to stderr.

import { fstatSync } from 'node:fs'
import { appendFile } from 'node:fs/promises'
import { isatty } from 'node:tty'
import type { Connection } from '../../../client/connection/connection.ts'
import { abortable } from '../../../wire/async/abortable.ts'
import { onAbort } from '../../../wire/async/on-abort.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { mayWrite, type SqlColumn, type SqlSummary } from '../../../wire/sql.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { EngineProcess } from '../../applications/sql/session/engine-process.ts'
import { sqlError } from '../../applications/sql/session/errors.ts'
import { splitStatements } from '../../applications/sql/session/lexer.ts'
import { type SqlEvent, SqlSession } from '../../applications/sql/session/session.ts'
import { warn } from '../base/failure.ts'
import { BrokenPipe, printStderr, writeText } from '../base/output.ts'
import { printable, printableJson } from '../base/printable.ts'
import { type ProgressCount, progressLine } from '../base/progress.ts'
import { exportFormatOf, replaceFile } from './export.ts'
import { FileEngine } from './files/file-engine.ts'
import { requesterOf, type Writes } from './requester.ts'
import { csvFormat, jsonFormat, type ResultFormat, tableFormat } from './result-formats.ts'
import type { SqlOptions } from './sql-options.ts'

const progressIntervalMs = 250
/** How long a canceled statement waits for the outcome of a commit that it has sent. */
const commitGraceMs = 1000

export const canceled = (outcome = ''): LogloomError =>
  sqlError('queryCanceled', `the statement was canceled${outcome && `; ${outcome}`}`, '')

/** All statements read at the same position. */
type RunOptions = Omit<SqlOptions, 'asOf'> & { readonly asOf: number | undefined }

export class Runner {
  readonly session: SqlSession
  /** Stays outside the user's transaction. Its engine starts with the first use. */
  readonly completionSession: SqlSession
  private readonly engines: readonly EngineProcess[]
  private readonly files: FileEngine
  private readonly o: RunOptions
  /** Whether to continue without output once stdout is closed, so that `| head` cannot skip a write. */
  private readonly mustFinish: boolean
  private writes: Writes = { acknowledged: 0, abandon: AbortSignal.abort() }
  private isPrinting = false

  /** Takes ownership of `engine`. */
  constructor(connection: Connection, engine: EngineProcess, o: RunOptions, mustFinish: boolean) {
    this.o = o
    this.mustFinish = mustFinish
    const request = requesterOf(connection, () => this.writes)
    const completionEngine = new EngineProcess({ isConfined: true })
    this.engines = [engine, completionEngine]
    this.files = new FileEngine(engine, { ...o, warn: warning => warn(warning, o.format) })
    this.session = new SqlSession(request, this.files)
    this.completionSession = new SqlSession(request, completionEngine)
  }

  /** Runs the statements of `text` as one transaction, and exports the last result to `output` if there is one. */
  async run(text: string, signal: AbortSignal, output?: string): Promise<void> {
    const abandon = new AbortController()
    const timeout = new LogloomError('TIMEOUT', 'canceled while waiting for the broker')
    const onCancel = (): void => void setTimeout(() => abandon.abort(timeout), commitGraceMs)
    onAbort(signal, onCancel)
    this.writes = { acknowledged: 0, abandon: abandon.signal }
    try {
      if (output === undefined) await this.execute(text, signal)
      else await replaceFile(output, partial => this.execute(text, signal, partial))
    } catch (error) {
      const statesOutcome =
        error instanceof LogloomError &&
        (error.code === 'OUTCOME_UNKNOWN' || 'rowsWritten' in error.details)
      if (!signal.aborted || statesOutcome) throw error
      const { acknowledged } = this.writes
      if (acknowledged > 0) throw canceled(`${pluralize(acknowledged, 'write')} had been committed`)
      throw canceled(mayWrite(text) ? 'nothing was written' : '')
    } finally {
      signal.removeEventListener('abort', onCancel)
      await this.files.reset()
    }
  }

  close(): void {
    for (const engine of this.engines) engine.close()
  }

  private async execute(text: string, signal: AbortSignal, path?: string): Promise<void> {
    const { o } = this
    const exported = path === undefined ? undefined : exportFormatOf(o.output as string)
    const isCsv = exported === undefined ? o.csv === true : exported === 'csv'
    const line = progressLine(o)
    let progress: ProgressCount | undefined
    const timer = setInterval(() => {
      if (!this.isPrinting) line.show('running', progress)
    }, progressIntervalMs)
    const events = this.session.execute(text, {
      values: o.param,
      asOf: o.asOf,
      isBulk: o.bulk,
      isExhaustive: path !== undefined,
      textFormat: exported === 'json' ? 'json' : isCsv ? 'csv' : undefined,
      output: exported === 'parquet' ? { path: path as string, format: exported } : undefined,
      onProgress: ({ recordsRead: done, recordsTotal: total }) => {
        progress = { done, total: Math.max(done, total), unit: 'records' }
      },
      signal,
    })
    try {
      await this.consume(events, text, signal, path)
    } finally {
      clearInterval(timer)
      line.end()
    }
  }

  private async consume(
    events: AsyncIterable<SqlEvent>,
    text: string,
    signal: AbortSignal,
    path?: string,
  ): Promise<void> {
    let startedMs = performance.now()
    let remaining = splitStatements(text).length
    let result: ResultFormat | undefined
    for await (const event of events) {
      const file = remaining === 1 ? path : undefined
      if (event.type === 'columns') {
        result = this.formatOf(event.columns, file !== undefined)
        continue
      }
      const chunk = result?.format(event.type === 'rows' ? event.rows : [], event.type === 'end')
      if (chunk) await (file === undefined ? this.print(chunk, signal) : appendFile(file, chunk))
      if (event.type === 'rows') continue
      const { summary } = event
      for (const warning of [...summary.warnings, result?.warning?.()])
        if (warning !== undefined) warn(warning, this.o.format)
      const seconds = Math.round(performance.now() - startedMs) / 1000
      this.report(summary, seconds)
      startedMs = performance.now()
      result = undefined
      remaining--
    }
  }

  private formatOf(columns: readonly SqlColumn[], isFile: boolean): ResultFormat {
    const { csv, format, output, raw } = this.o
    const name = isFile ? exportFormatOf(output as string) : csv === true ? 'csv' : format
    // A pipe leads to a program, which needs the exact values, and a file may be opened in a spreadsheet.
    if (name === 'csv')
      return csvFormat(columns, {
        isRaw: raw === true || !(isFile || fstatSync(1).isFile()),
        isFile,
      })
    return name === 'table' ? tableFormat(columns) : jsonFormat(columns)
  }

  private async print(text: string, signal: AbortSignal): Promise<void> {
    this.isPrinting = true
    try {
      await abortable(writeText(isatty(1) ? printable(text) : text), signal)
    } catch (error) {
      if (!(error instanceof BrokenPipe && this.mustFinish)) throw error
    } finally {
      this.isPrinting = false
    }
  }

  private report(summary: SqlSummary, seconds: number): void {
    const { command, rowCount, position, recordsRead, recordsUnreadable } = summary
    const hasRows = rowCount > 0 || /^(SELECT|INSERT|UPDATE|DELETE|MERGE)$/.test(command)
    const details = [
      recordsRead > 0 && `${pluralize(recordsRead, 'record')} read`,
      recordsUnreadable > 0 && `${recordsUnreadable} unreadable`,
      position !== undefined && `position ${position}`,
      `${seconds} s`,
    ].filter(Boolean)
    const text = `${command}${hasRows ? ` ${pluralize(rowCount, 'row')}` : ''} (${details.join(', ')})`
    const json = { command, rowCount, position, recordsRead, recordsUnreadable, seconds }
    printStderr(`${this.o.format === 'json' ? printableJson(json) : text}\n`)
  }
}
