// A query over WebSocket or HTTP: a text of one or more statements, with one result. Nothing outlives it.

import { runSliced } from '../../../wire/async/time-slice.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { optArray, optBool, optUint, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { mayWrite, type SqlParameter, type SqlSummary } from '../../../wire/sql.ts'
import { sqlError } from './session/errors.ts'
import { splitSteps } from './session/lexer.ts'
import type { ExecuteOptions, SqlEvent, SqlSession } from './session/session.ts'
import { classifyAll, endsTransaction } from './session/statement.ts'

export const sqlStatementsMax = 10_000

export interface Query extends Pick<ExecuteOptions, 'values' | 'asOf' | 'isBulk'> {
  readonly text: string
}

/** @throws INVALID_REQUEST */
export function parseQuery(frame: Frame, textField = 'text'): Query {
  return {
    text: str(frame, textField),
    values: optArray(frame, 'values')?.map(parseParameter),
    asOf: optUint(frame, 'asOf'),
    isBulk: optBool(frame, 'bulk'),
  }
}

function parseParameter(value: unknown, index: number): SqlParameter {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array)
    return value as SqlParameter
  throw invalidRequest(`the value of $${index + 1} is an array or an object`, {
    field: 'values',
    hint: `send it as JSON text, and cast it: $${index + 1}::json`,
  })
}

/** The events of the last statement other than COMMIT. Its `end` comes once everything has committed. */
export async function* runQuery(
  session: SqlSession,
  { text, ...fields }: Query,
  options: Pick<ExecuteOptions, 'signal' | 'onProgress'>,
): AsyncGenerator<SqlEvent, void> {
  const resultIndex = await resultIndexOf(text)
  const summaries: SqlSummary[] = []
  try {
    for await (const event of session.execute(text, { ...fields, ...options }))
      if (event.type === 'end') summaries.push(event.summary)
      else if (summaries.length === resultIndex) yield event
  } catch (error) {
    // `retriable` promises that the whole request had no effect.
    if (!mayWrite(text) || !(error instanceof LogloomError)) throw error
    throw LogloomError.fromWire({ ...error.toWire(), retriable: false })
  }
  const warnings = [...new Set(summaries.flatMap(summary => summary.warnings))]
  yield { type: 'end', summary: { ...(summaries[resultIndex] as SqlSummary), warnings } }
}

/** @throws SQL_ERROR if there are too many */
export async function statementsOf(text: string): Promise<string[]> {
  const texts = await runSliced(splitSteps(text))
  if (texts.length > sqlStatementsMax)
    throw sqlError(
      'programLimitExceeded',
      `the query has ${texts.length} statements, the limit is ${sqlStatementsMax} (sqlStatementsMax)`,
      'insert many rows with one statement, or run the script with `logloom sql`',
    )
  return texts.map(statement => statement.text)
}

/** @throws SQL_ERROR if there are no statements or too many, or a transaction would stay open */
async function resultIndexOf(text: string): Promise<number> {
  const statements = await classifyAll(await statementsOf(text))
  if (statements.length === 0) throw sqlError('syntaxError', 'the query has no statement')
  const commands = statements.map(each => each.kind === 'control' && each.control.command)
  if (commands.lastIndexOf('BEGIN') > statements.findLastIndex(endsTransaction))
    throw sqlError(
      'activeTransaction',
      'the query begins a transaction and does not end it',
      'send the whole transaction, with its COMMIT, in one query',
    )
  return Math.max(
    0,
    commands.findLastIndex(command => command !== 'COMMIT'),
  )
}
