// Runs statements, and prints their rows to stdout and their progress, warnings and summaries to stderr.

import { appendFile } from 'node:fs/promises'
import { isatty } from 'node:tty'
import type { Connection } from '../../../client/connection/connection.ts'
import { abortable } from '../../../wire/async/abortable.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import type { SqlColumn, SqlSummary } from '../../../wire/sql.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { EngineProcess } from '../../sql/engine-process.ts'
import { sqlError } from '../../sql/errors.ts'
import { namesIn, splitStatements } from '../../sql/lexer.ts'
import { type SqlEvent, SqlSession } from '../../sql/session.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import { BrokenPipe, printStderr, writeText } from '../base/output.ts'
import { printable, printableJson } from '../base/printable.ts'
import { type ProgressCount, progressLine } from '../base/progress.ts'
import { exportFormatOf, replaceFile } from './export.ts'
import { requesterOf, type WriteCounts } from './requester.ts'
import { csvFormat, jsonFormat, type ResultFormat, tableFormat } from './result-formats.ts'
import type { SqlOptions } from './sql-command.ts'

const progressIntervalMs = 250

export const canceled = (outcome = ''): LogloomError =>
  sqlError('queryCanceled', `the statement was canceled${outcome && `; ${outcome}`}`, '')

/** False only if the text certainly writes nothing. */
export function mayWrite(text: string): boolean {
  const names = namesIn(text)
  return 'insert update delete merge truncate create drop alter commit end'
    .split(' ')
    .some(keyword => names.has(keyword))
}

export class Runner {
  readonly session: SqlSession
  /** Stays outside the user's transaction. Its engine starts with the first use. */
  readonly completionSession: SqlSession
  private readonly engines: readonly EngineProcess[]
  private readonly o: SqlOptions
  /** Whether to continue without output once stdout is closed, so that `| head` cannot skip a write. */
  private readonly mustFinish: boolean
  private writes: WriteCounts = { acknowledged: 0, inDoubt: 0 }
  private isPrinting = false

  constructor(connection: Connection, o: SqlOptions, mustFinish: boolean) {
    this.o = o
    this.mustFinish = mustFinish
    const request = requesterOf(connection, () => this.writes)
    const engine = new EngineProcess({ isConfined: false, threads: o.threads })
    const completionEngine = new EngineProcess({ isConfined: true })
    this.engines = [engine, completionEngine]
    this.session = new SqlSession(request, engine)
    this.completionSession = new SqlSession(request, completionEngine)
  }

  /** Runs the statements of `text` as one transaction, and exports the last result to `output` if there is one. */
  async run(text: string, signal: AbortSignal, output?: string): Promise<void> {
    this.writes = { acknowledged: 0, inDoubt: 0 }
    try {
      if (output === undefined) await this.execute(text, signal)
      else await replaceFile(output, partial => this.execute(text, signal, partial))
    } catch (error) {
      throw signal.aborted ? canceled(mayWrite(text) ? outcomeOf(this.writes) : '') : error
    }
  }

  close(): void {
    for (const engine of this.engines) engine.close()
  }

  private async execute(text: string, signal: AbortSignal, path?: string): Promise<void> {
    const { o } = this
    const exported = path === undefined ? undefined : exportFormatOf(o.output as string)
    const line = progressLine(o)
    let progress: ProgressCount | undefined
    const timer = setInterval(() => {
      if (!this.isPrinting) line.show('running', progress)
    }, progressIntervalMs)
    const events = this.session.execute(text, {
      values: o.param,
      asOf: o.asOf,
      isBulk: o.bulk,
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
    // A write is reported only after its implicit transaction has committed.
    const reports: (() => void)[] = []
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
      if (file !== undefined && result === undefined && summary.command !== 'SELECT')
        throw new UsageError(`--output: ${summary.command} has no result to export`)
      for (const warning of [...summary.warnings, result?.warning?.()])
        if (warning !== undefined) warn(warning, this.o.format)
      const seconds = Math.round(performance.now() - startedMs) / 1000
      reports.push(() => this.report(summary, seconds))
      if (this.writes.acknowledged > 0 && summary.command === 'COMMIT')
        for (const report of reports.splice(0)) report()
      startedMs = performance.now()
      result = undefined
      remaining--
    }
    for (const report of reports) report()
  }

  private formatOf(columns: readonly SqlColumn[], isFile: boolean): ResultFormat {
    const { csv, format, output, raw } = this.o
    const name = isFile ? exportFormatOf(output as string) : csv === true ? 'csv' : format
    if (name === 'csv') return csvFormat(columns, { isRaw: raw === true, isFile })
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

  private report({ warnings: _, ...summary }: SqlSummary, seconds: number): void {
    const { command, rowCount, position, recordsRead, recordsUnreadable } = summary
    const hasRows = rowCount > 0 || /^(SELECT|INSERT|UPDATE|DELETE|MERGE)$/.test(command)
    const details = [
      recordsRead > 0 && `${pluralize(recordsRead, 'record')} read`,
      recordsUnreadable > 0 && `${recordsUnreadable} unreadable`,
      position !== undefined && `position ${position}`,
      `${seconds} s`,
    ].filter(Boolean)
    const text = `${command}${hasRows ? ` ${pluralize(rowCount, 'row')}` : ''} (${details.join(', ')})`
    printStderr(`${this.o.format === 'json' ? printableJson({ ...summary, seconds }) : text}\n`)
  }
}

function outcomeOf({ acknowledged, inDoubt }: WriteCounts): string {
  if (inDoubt + acknowledged === 0) return 'nothing was written'
  const committed = `${pluralize(acknowledged, 'transaction')} had been committed`
  if (inDoubt === 0) return committed
  const doubt = 'a write was in flight, and may or may not have been committed'
  return acknowledged === 0 ? doubt : `${committed}; ${doubt}`
}
