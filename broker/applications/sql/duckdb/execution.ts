// Runs one statement: prepares it on empty tables, makes those that it reads views of the log, and runs it. If a record
// widens an inferred type, it starts over. The caller ends its transaction (catalog.ts).

import type { DuckDBPreparedStatement } from '@duckdb/node-api'
import { sqlError } from '../session/errors.ts'
import { namesIn, quoteName, quoteString, tokenize } from '../session/lexer.ts'
import type { Execution, ExecutionResult } from '../session/messages.ts'
import { abortExecution, requireDeclaredTables, requireObject } from './catalog.ts'
import { describeStatement } from './describe.ts'
import { options, query, withPrepared } from './duckdb.ts'
import { StatementType } from './duckdb-api.ts'
import { isBindError } from './duckdb-errors.ts'
import { withBound } from './parameters.ts'
import { hasSentOutput } from './parent.ts'
import { narrowCatalogExecution } from './postgres/translate.ts'
import { type Prepared, prepare } from './prepare.ts'
import { readAll } from './read-all.ts'
import { replaceInType, streamResult } from './results.ts'
import { endScans, scanFailure, selectRecords } from './scan.ts'
import { NewerSchemaError } from './schema-versions.ts'
import { nodesOf } from './syntax/nodes.ts'
import { MisfitError, Widening } from './types/widening.ts'
import { ColumnsChangedError, WithheldOutput } from './withheld-output.ts'
import { parseWrite } from './write/parse-write.ts'
import { runWrite } from './write/run-write.ts'

type Outcome = Pick<ExecutionResult, 'command' | 'rowCount' | 'parameters'> &
  Partial<Pick<ExecutionResult, 'warnings'>>

const queryStart =
  /^(\(|select|from|with|values|table|(un)?pivot(_\w+)?|desc|describe|show|summarize)$/
const writeStart = /^(insert|update|delete|merge|truncate)$/
const otherCommands =
  'alter analyze attach call checkpoint comment connect copy deallocate detach drop execute export force ' +
  'import install load pragma prepare reset set use vacuum'

export async function runExecution(received: Execution): Promise<Outcome> {
  const execution = await narrowCatalogExecution(received)
  // Each attempt knows more schemas, up to `readersMax`.
  for (;;)
    try {
      return await runWithWidening(execution)
    } catch (error) {
      const cause = scanFailure() ?? error
      if (!(cause instanceof NewerSchemaError)) throw error
      if (hasSentOutput()) {
        endScans()
        throw sqlError(
          'dataException',
          cause.message,
          'add ORDER BY, so that all records are read first',
        )
      }
      await abortExecution()
    }
}

async function runWithWidening(execution: Execution): Promise<Outcome> {
  const { statement, isExplained } = withoutExplain(execution.text)
  rejectStatefulCalls(execution.text)
  let widening = new Widening(true)
  for (;;) {
    let error: unknown
    try {
      const prepared = await prepare(execution, statement, widening)
      if (prepared !== undefined) {
        const text = execution.text.slice(0, -statement.length) + prepared.text
        const described = widening.hasWidenedScan ? execution.described : undefined
        const outcome = await run(
          { ...execution, text, described, readsFile: prepared.readsFile },
          prepared,
          isExplained,
        )
        return { ...outcome, warnings: prepared.warnings }
      }
    } catch (thrown) {
      error = scanFailure() instanceof MisfitError ? scanFailure() : thrown
    }
    await abortExecution()
    if (error instanceof ColumnsChangedError) widening = new Widening(false)
    else if (error instanceof MisfitError) {
      endScans()
      if (!widening.afterMisfit(error)) throw error.cause
    } else if (error !== undefined && !(isBindError(error) && widening.afterBindError()))
      throw error
  }
}

async function run(
  execution: Execution,
  { relations, plan, hasChecks, absentField }: Prepared,
  isExplained: boolean,
): Promise<Outcome> {
  if (plan === undefined || execution.type === 'describe') {
    await requireDeclaredTables()
    return { command: 'DESCRIBE', rowCount: 0, parameters: await describeStatement(execution) }
  }
  const { statement } = withoutExplain(execution.text)
  const write = isExplained ? undefined : await parseWrite(statement)
  const target = relations.find(({ name }) => name.toLowerCase() === write?.target.toLowerCase())
  if (plan.targets.length > (target === undefined ? 0 : 1))
    throw sqlError(
      'featureNotSupported',
      `a write inside ${isExplained ? 'EXPLAIN' : 'WITH'} is not supported`,
    )
  for (const relation of relations) {
    const filter = plan.scans.get(relation.name)
    if (filter !== undefined) {
      const { name } = relation.table
      const definition = `create view ${name} as ${selectRecords(relation, filter)}`
      await requireObject({ kind: 'view', name, definition })
    } else if (
      relation !== target ||
      nodesOf(write?.tree).some(({ type }) => type === 'BASE_TABLE')
    )
      // A statement such as `typeof((from t))` binds it without a scan. The target of a plain INSERT is only copied.
      await requireObject(relation.table)
  }
  if (write !== undefined && target !== undefined) {
    // Bulk mode has searched all records, and commits as it goes. Other writes have read them only at their end.
    const hasRecords = relations.some(({ recordsEstimate }) => recordsEstimate > 0)
    const isDestructive = write.command !== 'INSERT'
    if (isDestructive && execution.isBulk && hasRecords) rejectAbsent(absentField)
    const rowCount = await runWrite(execution, write, target, plan)
    if (isDestructive && rowCount > 0) rejectAbsent(absentField)
    return { command: write.command, rowCount }
  }
  if (execution.output !== undefined) return exportResult(execution, execution.output.path)
  return withBound(execution.text, execution.values, async prepared => {
    requireQuery(prepared)
    const output = new WithheldOutput(hasChecks, execution.described)
    const rowCount = await streamResult(await prepared.stream(), event => output.send(event))
    output.flush()
    return { command: isExplained ? 'EXPLAIN' : 'SELECT', rowCount }
  })
}

/** A misspelled field is null in each row, so a write would change them all. */
function rejectAbsent(field: string | undefined): void {
  if (field === undefined) return
  const hint = "correct its name, or if it may be missing, read it with ->>, as in address->>'zip'"
  throw sqlError('undefinedColumn', `no record has a value in ${field}`, hint)
}

/** Also rejects other kinds of statement, before DuckDB sees them: for some, preparing already has effects. */
function withoutExplain(text: string): { statement: string; isExplained: boolean } {
  let isExplained = false
  let isInOptions = false
  const tokens = [...tokenize(text)]
  for (const [i, token] of tokens.entries()) {
    const word = token.text.toLowerCase()
    const next = tokens[i + 1]?.text.toLowerCase() ?? ''
    if (i === 0 && word === 'explain') isExplained = true
    else if (isInOptions) isInOptions = word !== ')'
    else if (isExplained && word === '(' && /^(analy[sz]e|format)$/.test(next)) isInOptions = true
    else if (queryStart.test(word) || writeStart.test(word))
      return { statement: text.slice(token.start), isExplained }
    else if (!isExplained || !/^analy[sz]e$/.test(word)) throw unsupported(token.text)
  }
  throw sqlError('syntaxError', 'syntax error at end of input')
}

/** These functions would change the engine for later statements. */
function rejectStatefulCalls(text: string): void {
  for (const name of namesIn(text))
    if (/^(en|dis)able_(logging|profiling)$/.test(name))
      throw sqlError('featureNotSupported', `${name} is not supported`)
    else if (name === 'setseed' && options.isConfined)
      throw sqlError(
        'featureNotSupported',
        'setseed is not supported in the broker, where it would repeat the uuid() values of other sessions',
        'use `logloom sql`, or USING SAMPLE … REPEATABLE',
      )
}

function unsupported(word: string): Error {
  if (word.toLowerCase() === 'create')
    return sqlError(
      'featureNotSupported',
      'only CREATE TABLE [IF NOT EXISTS] is supported',
      'there are no views, indexes, streams or temporary tables: use WITH, or CREATE TABLE … AS',
    )
  return otherCommands.split(' ').includes(word.toLowerCase())
    ? sqlError('featureNotSupported', `${word.toUpperCase()} is not supported`)
    : sqlError('syntaxError', `syntax error at or near "${word.slice(0, 100)}"`)
}

function requireQuery({ statementType }: DuckDBPreparedStatement): void {
  // MULTI is a PIVOT, which first creates a type for its columns.
  const allowed: StatementType[] = [
    StatementType.SELECT,
    StatementType.EXPLAIN,
    StatementType.MULTI,
  ]
  if (!allowed.includes(statementType))
    throw sqlError(
      'featureNotSupported',
      `this ${StatementType[statementType]} statement is not supported`,
    )
}

async function exportResult({ text, values }: Execution, path: string): Promise<Outcome> {
  await withPrepared(text, requireQuery)
  // DuckDB would store a 128-bit integer, such as a sum, as a double.
  const widened = (await readAll(`from (${text}\n) limit 0`, values)).columns.flatMap(
    ({ name, type }) => {
      const exact = replaceInType(type, /\bU?HUGEINT(?=$|[,)[])/, 'DECIMAL(38)')
      return exact === type ? [] : `${quoteName(name)}::${exact} as ${quoteName(name)}`
    },
  )
  const source =
    widened.length === 0 ? text : `select * replace (${widened.join()}) from (${text}\n)`
  const target = `${quoteString(path)} (format parquet, use_tmp_file false)`
  const { rows } = await readAll(`copy (${source}\n) to ${target}`, values)
  // With a PIVOT, COPY returns no count.
  const [count] =
    rows.length > 0 ? rows : await query(`select count(*) from read_parquet(${quoteString(path)})`)
  return { command: 'SELECT', rowCount: Number(count?.[0]) }
}
