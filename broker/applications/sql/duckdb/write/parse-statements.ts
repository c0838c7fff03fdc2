// Parses the statements of a query for the session, before it runs any of them.
//
// DuckDB has no tree for DDL. So names are parsed as a FROM clause, and a column list is read from its bound plan.

import { sqlColumnsBytesMax } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { leadingWords, quoteName, tokenize } from '../../session/lexer.ts'
import type { CreateTable, DropTable, Execution, ParsedStatement } from '../../session/messages.ts'
import { clearCatalog } from '../catalog.ts'
import { query, sideConnection } from '../duckdb.ts'
import { toSqlError } from '../duckdb-errors.ts'
import { maskArrows, parenthesizeChecks } from '../postgres/arrows.ts'
import { isWrite, type Node, nodesOf } from '../syntax/nodes.ts'
import { parse } from '../syntax/tree.ts'

const createSyntax = 'CREATE TABLE [IF NOT EXISTS] name (columns) | AS query'
const dropSyntax = 'DROP TABLE [IF EXISTS] name, …'

/** @throws SQL_ERROR */
export async function parseStatements(execution: Execution): Promise<ParsedStatement[]> {
  const parsed: ParsedStatement[] = []
  for (const { kind, text } of execution.statements ?? []) {
    if (kind === 'create') parsed.push(await parseCreateTable(execution, text))
    else if (kind === 'drop') parsed.push(await parseDropTable(text))
    else {
      await checkSyntax(execution, text)
      const tree =
        kind === 'write' && /^with\b/i.test(text)
          ? await parse(execution.isPostgres ? maskArrows(text) : text)
          : undefined
      parsed.push({ kind: kind === 'write' && (!tree || isWrite(tree)) ? 'write' : 'read' })
    }
  }
  return parsed
}

async function checkSyntax(execution: Execution, text: string): Promise<void> {
  const call = 'select json_serialize_sql($1::varchar, skip_null := true, skip_empty := true) j'
  const [[message] = []] = await query(
    `select j->>'error_message' from (${call}) where starts_with(j, '{"error":true,"error_type":"parser"')`,
    [execution.isPostgres ? maskArrows(text) : text],
    sideConnection,
  )
  if (message === undefined) return
  // Preparing has no effect now, and its error has an excerpt of the statement.
  const error = await sideConnection.prepare(text).then(
    prepared => prepared.destroySync(),
    (cause: unknown) => cause,
  )
  throw toSqlError(error ?? new Error(`Parser Error: ${String(message)}`), { ...execution, text })
}

async function parseCreateTable(execution: Execution, text: string): Promise<CreateTable> {
  const { rest, hasCondition: ifNotExists } = afterKeywords(text, 'if not exists')
  let bodyAt = rest.length
  for (const token of tokenize(rest))
    if (/^(\(|as)$/i.test(token.text)) {
      bodyAt = token.start
      break
    }
  const [{ name } = invalid(createSyntax), other] = await tablesOf(rest.slice(0, bodyAt), /^$/)
  const body = rest.slice(bodyAt)
  if (other !== undefined || /^\(\s*\)/.test(body)) invalid(createSyntax)
  // DuckDB's grammar has no identity columns.
  const quoted = text.slice(0, -rest.length) + `${quoteName(name)} ${body}`
  await checkSyntax(execution, quoted).catch((error: unknown) => {
    if (/\bas\s+identity\b/i.test(body)) rejectGenerated()
    throw error
  })
  if (!body.startsWith('(')) {
    const source = body.slice(leadingWords(body, 2)[1]?.start)
    return { kind: 'create', name, ifNotExists, query: source }
  }
  const bytes = Buffer.byteLength(body) - 2
  if (bytes > sqlColumnsBytesMax)
    throw sqlError(
      'programLimitExceeded',
      `the list is longer than ${sqlColumnsBytesMax} bytes (sqlColumnsBytesMax)`,
    )
  const [, first, ...others] = tokenize(body)
  const last = others.at(-2) ?? first
  if (first === undefined || last === undefined || !body.endsWith(')') || others.length === 0)
    invalid(createSyntax)
  const list = body.slice(first.start, last.start + last.text.length)
  const definition = execution.isPostgres ? await parenthesizeChecks(list) : list
  return { kind: 'create', name, ifNotExists, definition, key: await primaryKeyOf(definition) }
}

/** @throws SQL_ERROR for the constraints that are not supported. Declaring the columns reports other errors. */
async function primaryKeyOf(definition: string): Promise<string | undefined> {
  // The error for a foreign key would depend on the tables of earlier statements.
  await clearCatalog()
  const [[json] = []] = await query(
    'select json_serialize_plan($1::varchar, skip_null := true)',
    [`create table "logloom new" (${definition}\n)`],
    sideConnection,
  )
  const result = JSON.parse((json as string) || '{}') as Node
  const nodes = [...nodesOf(result)]
  const unsupported = (reason: string, hint?: string): never => {
    throw sqlError('featureNotSupported', reason, hint)
  }
  // Only a foreign key can name another table.
  if (nodes.some(({ type }) => type === 'FOREIGN_KEY' || type === 'Table'))
    unsupported('foreign keys are not supported')
  if (nodes.some(({ category }) => category === 'GENERATED')) rejectGenerated()
  if (nodes.some(({ collation }) => Boolean(collation)))
    unsupported('COLLATE is not supported in a table: use it in queries')
  const unique = nodes.filter(({ type }) => type === 'UNIQUE')
  if (unique.some(({ is_primary_key }) => is_primary_key !== true))
    unsupported('UNIQUE is not supported: only the primary key can be checked without a full scan')
  const [key, second] = (unique[0]?.['columns'] ?? []) as string[]
  if (second !== undefined)
    unsupported(
      'a primary key of several columns is not supported',
      "use one column that combines them, such as 'eu/42'",
    )
  return key
}

function rejectGenerated(): never {
  const reason = 'generated and identity columns are not supported: use a DEFAULT such as uuid()'
  throw sqlError('featureNotSupported', reason)
}

async function parseDropTable(text: string): Promise<DropTable> {
  const { rest, hasCondition: ifExists } = afterKeywords(text, 'if exists')
  // Nothing depends on a table, so these keywords make no difference. In a FROM clause they are an alias.
  const tables = await tablesOf(rest, /^(cascade|restrict|)$/i)
  return { kind: 'drop', ifExists, tables: tables.length > 0 ? tables : invalid(dropSyntax) }
}

/** The text after `CREATE TABLE` or `DROP TABLE`, and after `condition` if that follows. */
function afterKeywords(text: string, condition: string): { rest: string; hasCondition: boolean } {
  const count = condition.split(' ').length
  const words = leadingWords(text, count + 3).slice(2)
  const next = words.slice(0, count).map(({ word }) => word)
  const hasCondition = next.join(' ') === condition
  return { rest: text.slice(words[hasCondition ? count : 0]?.start ?? text.length), hasCondition }
}

/** @returns nothing unless the text is a list of names in the schema `public` */
async function tablesOf(list: string, lastAlias: RegExp): Promise<DropTable['tables']> {
  // Here a keyword needs no quotes.
  if (/^\w+\s*$/.test(list)) return [{ name: list.trim(), isQuoted: false }]
  const bytes = Buffer.from(`from ${list}`)
  const select = await parse(`${bytes.toString()}\n`)
  const isPlain =
    select?.type === 'SELECT_NODE' &&
    !/\sjoin\s/i.test(list) &&
    [...nodesOf({ ...select, select_list: [] })].every(node => node.class === undefined)
  const nodes = [...nodesOf(isPlain ? select['from_table'] : undefined)].filter(({ type }) => type)
  const tables = nodes.filter(({ type }) => type === 'BASE_TABLE')
  const isValid = (node: Node): boolean =>
    node.type === 'JOIN'
      ? node['ref_type'] === 'CROSS'
      : node.type === 'BASE_TABLE' &&
        /^(public)?$/i.test(`${String(node['catalog_name'])}${String(node['schema_name'])}`) &&
        (node === tables.at(-1) ? lastAlias : /^$/).test(node.alias ?? '')
  return (nodes.every(isValid) ? tables : []).map(table => {
    const name = table['table_name'] as string
    const { query_location: from = 0, query_location_length: length = 0 } = table
    return { name, isQuoted: bytes.toString('utf8', from, from + length).includes(`"${name}"`) }
  })
}

function invalid(syntax: string): never {
  const hint = `use ${syntax}; quote a name that is a keyword or has dots or hyphens: "a.b"`
  throw sqlError('syntaxError', `syntax error in ${syntax.split(' ', 2).join(' ')}`, hint)
}
