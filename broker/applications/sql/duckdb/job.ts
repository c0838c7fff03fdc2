// Runs one statement: declares its relations as empty tables, plans it on them, replaces those that it reads with views
// of the log, and then runs its unchanged text. The caller rolls all of that back.

import type { DuckDBPreparedStatement } from '@duckdb/node-api'
import { sqlError } from '../session/errors.ts'
import { namesIn, quoteName, quoteString, tokenize } from '../session/lexer.ts'
import type { Job, JobResult } from '../session/messages.ts'
import { describeStatement } from './describe.ts'
import { options, query, withPrepared } from './duckdb.ts'
import { StatementType } from './duckdb-api.ts'
import { withNumericOperands, withoutRoundedStrings } from './numeric-strings.ts'
import { withBound } from './parameters.ts'
import { planOf } from './plan.ts'
import { readAll } from './read-all.ts'
import { declareRelations, type TypedRelation } from './relations.ts'
import { streamResult } from './results.ts'
import { selectRecords } from './scan.ts'
import { parseWrite } from './write/parse-write.ts'
import { runWrite } from './write/run-write.ts'

type Outcome = Pick<JobResult, 'command' | 'rowCount' | 'parameters'>

const queryStart =
  /^(\(|select|from|with|values|table|(un)?pivot(_\w+)?|desc|describe|show|summarize)$/
const writeStart = /^(insert|update|delete|merge|truncate)$/
const otherCommands =
  'alter analyze attach call checkpoint comment connect copy deallocate detach drop execute export force ' +
  'import install load pragma prepare reset set use vacuum'

export async function runJob(original: Job): Promise<Outcome> {
  const { statement } = withoutExplain(original.text)
  rejectStatefulCalls(original.text)
  const relations = await declareRelations(original)
  const explain = original.text.slice(0, -statement.length)
  const text = explain + (await withNumericOperands({ ...original, text: statement }))
  const job = { ...original, text }
  if (job.type === 'execute') return execute(job, relations)
  return { command: 'DESCRIBE', rowCount: 0, parameters: await describeStatement(job) }
}

async function execute(job: Job, relations: readonly TypedRelation[]): Promise<Outcome> {
  const { statement, isExplained } = withoutExplain(job.text)
  const plan = await planOf(statement, job.values, relations)
  // Reports an invalid statement in terms of tables, not of the views below.
  if (!plan.isKnown) await withPrepared(job.text, () => {})
  const exact = withoutRoundedStrings(job, plan.root)
  if (exact !== job.text) return execute({ ...job, text: exact }, relations)
  const write = isExplained ? undefined : await parseWrite(statement)
  const target = relations.find(({ name }) => name.toLowerCase() === write?.target.toLowerCase())
  if (plan.targets.length > (target === undefined ? 0 : 1))
    throw sqlError(
      'featureNotSupported',
      `a write inside ${isExplained ? 'EXPLAIN' : 'WITH'} is not supported`,
    )
  for (const relation of relations) {
    const filter = plan.scans.get(relation.name)
    if (filter === undefined) continue
    const name = `public.${quoteName(relation.name)}`
    await query(`drop table ${name}; create view ${name} as ${selectRecords(relation, filter)}`)
  }
  if (write !== undefined && target !== undefined)
    return { command: write.command, rowCount: await runWrite(job, write, target, plan) }
  if (job.output !== undefined) return exportResult(job, job.output.path)
  return withBound(job.text, job.values, async prepared => {
    requireQuery(prepared)
    const rowCount = await streamResult(await prepared.stream())
    return { command: isExplained ? 'EXPLAIN' : 'SELECT', rowCount }
  })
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

async function exportResult({ text, values }: Job, path: string): Promise<Outcome> {
  await withPrepared(text, requireQuery)
  // DuckDB would store a 128-bit integer, such as a sum, as a double.
  const widened = (await readAll(`from (${text}\n) limit 0`, values)).columns.flatMap(
    ({ name, type }) => {
      const exact = type.replace(
        /("[^"]*"|'[^']*')|\bU?HUGEINT(?=$|[,)[])/g,
        (_, quoted?: string) => quoted ?? 'DECIMAL(38)',
      )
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
