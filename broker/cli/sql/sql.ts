// Implements `logloom sql`: runs an argument, a script or a prompt, in a DuckDB process with the user's files.

import { isatty } from 'node:tty'
import type { Connection } from '../../../client/connection/connection.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { mayWrite } from '../../../wire/sql.ts'
import { decodeText } from '../../../wire/text/text-input.ts'
import type { EngineProcess } from '../../applications/sql/session/engine-process.ts'
import { sqlError } from '../../applications/sql/session/errors.ts'
import { splitStatements } from '../../applications/sql/session/lexer.ts'
import { classify } from '../../applications/sql/session/statement.ts'
import { withConnection } from '../base/broker-client.ts'
import { canPrompt } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import { formatFailure } from '../base/failure.ts'
import { printStderr } from '../base/output.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { readWhole } from '../produce/read-whole.ts'
import { positionOf } from '../undo/as-of.ts'
import { exportFormatOf } from './export.ts'
import { expand, prompt } from './prompt.ts'
import { brokerTimeoutMs } from './requester.ts'
import { canceled, Runner } from './runner.ts'
import type { SqlOptions } from './sql-options.ts'

const scriptBytesMax = 256 * 2 ** 20

export async function sql(
  argument: string | undefined,
  engine: EngineProcess,
  o: SqlOptions,
): Promise<void> {
  const isInteractive = argument === undefined && o.file === undefined && isatty(0)
  checkOptions(argument, isInteractive, o)
  const source = (o.file ?? '-') === '-' ? 'stdin' : (o.file as string)
  const text = argument ?? (isInteractive ? '' : await readScript(o.file ?? '-', source))
  if (o.output !== undefined && !endsWithQuery(text))
    throw new UsageError('--output requires a query as the last statement')
  const stop = new AbortController()
  let stoppedBy: NodeJS.Signals | undefined
  let release = (): void => {}
  const run = async (connection: Connection): Promise<void> => {
    const options = { ...o, asOf: await positionOf(connection, o.asOf) }
    const runner = new Runner(connection, engine, options, isInteractive || mayWrite(text))
    release = onInterrupt(signal => {
      stoppedBy = signal
      stop.abort(canceled())
    })
    try {
      const previews = canPrompt() && o.yes !== true ? connection : undefined
      if (isInteractive) return await prompt(runner, o.format, stop.signal, previews)
      if (argument === undefined) await runScript(runner, text, source, o.output, stop.signal)
      else await runner.run(await expand(text, runner.session, stop.signal), stop.signal, o.output)
      if (runner.session.status === 'idle') return
      const message = 'the last transaction has no COMMIT, so it was rolled back'
      throw sqlError('activeTransaction', message, 'end it with COMMIT')
    } finally {
      runner.close()
    }
  }
  try {
    await withConnection(o.url, run, { brokerTimeoutMs })
  } catch (error) {
    if (stoppedBy === undefined) throw error
    printStderr(formatFailure(error, o.format))
    // Unlike an exit code, the signal also ends a shell loop, and does not wait for a blocked write to stdout.
    release()
    process.kill(process.pid, stoppedBy)
  }
}

function checkOptions(argument: string | undefined, isInteractive: boolean, o: SqlOptions): void {
  if (argument !== undefined && o.file !== undefined)
    throw new UsageError('sql: specify statements or --file, not both')
  if (argument !== undefined && splitStatements(argument).length === 0)
    throw new UsageError('sql: the argument has no statement')
  if (o.csv === true && o.format === 'json')
    throw new UsageError('--csv cannot be used with --json or --format json')
  if (o.output !== undefined && isInteractive)
    throw new UsageError('--output requires a statement or --file')
  const isCsv = o.output === undefined ? o.csv === true : exportFormatOf(o.output) === 'csv'
  if (o.raw === true && !isCsv) throw new UsageError('--raw requires --csv or --output FILE.csv')
}

function endsWithQuery(text: string): boolean {
  const last = splitStatements(text).at(-1)
  return last !== undefined && classify(last.text).kind === 'read'
}

async function readScript(file: string, source: string): Promise<string> {
  const hint = "split the script, or load its data with INSERT … SELECT * FROM 'FILE.csv'"
  const bytes = await readWhole(file, scriptBytesMax, 'scriptBytesMax', hint)
  if (bytes === undefined) throw new LogloomError('INVALID_REQUEST', 'stdin was interrupted')
  return decodeText(bytes, source)
}

/** Stops at the first error, and adds the statement's line to it. */
async function runScript(
  runner: Runner,
  script: string,
  source: string,
  output: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  const statements = splitStatements(script)
  for (const statement of statements)
    try {
      await runner.run(statement.text, signal, statement === statements.at(-1) ? output : undefined)
    } catch (error) {
      const line = script.slice(0, statement.start).split(/\r\n?|\n/).length
      if (error instanceof Error) error.message = `line ${line} of ${source}: ${error.message}`
      throw error
    }
}
