// A statement as DuckDB's parser sees it, and the way back to text. The format is that of `json_serialize_sql` in the
// exact version of DuckDB that we require, without null properties.

import { query, sideConnection } from '../duckdb.ts'
import { type Clause, splitMerge } from './merge.ts'

/** A query, a table reference, an expression, or a part of one. Only the properties that we read are listed. */
export interface Node {
  type?: string
  /** Only an expression has one. */
  class?: string
  alias?: string
  /** In UTF-8 bytes of the text that was parsed. */
  query_location?: number
  query_location_length?: number
  [property: string]: unknown
}

/** DuckDB serializes only queries, but a query can have a write in its `WITH` clause. */
const writePrefix = 'WITH w AS ('
const writeSuffix = ') SELECT 1'
const materialized = 'CTE_MATERIALIZE_DEFAULT'
const writeType = /^(INSERT|UPDATE|DELETE|MERGE)_QUERY_NODE$/

/** `JSON.parse` would round these numbers or drop their point, so they are kept as strings that start with NUL. */
const exactNumber = /("(?:value|sample_rate|seed)":)(-?\d[\d.eE+-]*)/g
const keptNumber = /("(?:value|sample_rate|seed)":)"\\u0000([\d.eE+-]+)"/g

interface Serialized {
  readonly statements?: readonly { readonly node: Node }[]
  readonly error_type?: string
}

/**
 * Parses a query or a write. It does not look up names.
 * @returns undefined if the text is invalid or another statement, or has a `PIVOT` whose columns depend on the data
 */
export async function parse(text: string): Promise<Node | undefined> {
  const { statements, error_type } = await serialize(text)
  if (error_type !== 'not implemented')
    return statements?.length === 1 ? statements[0]?.node : undefined
  const split = splitMerge(text)
  if (split !== undefined)
    return (await parseClauses(text, split.clauses)) ? split.merge : undefined
  let write: Node | undefined
  const store = (parsed: Node): void => void (write = parsed)
  await parseClauses(text, [{ prefix: '', from: 0, to: text.length, suffix: '', store }])
  return write
}

/** Parses them as the CTEs of one query, so that their `?` parameters are numbered together. */
async function parseClauses(text: string, clauses: readonly Clause[]): Promise<boolean> {
  let sql = ''
  const shifts = clauses.map(({ prefix, from, to, suffix }, i) => {
    sql += `${i === 0 ? 'WITH' : ','} w${i} AS (${prefix}`
    const shift = Buffer.byteLength(sql) - Buffer.byteLength(text.slice(0, from))
    sql += `${text.slice(from, to)}\n${suffix})`
    return shift
  })
  const wrapper = (await serialize(`${sql} SELECT 1`)).statements?.[0]?.node
  if (wrapper === undefined) return false
  for (const [i, { query }] of ctesOf(wrapper).entries()) {
    for (const node of nodesOf(query))
      if (node.query_location !== undefined) node.query_location -= shifts[i] as number
    clauses[i]?.store(query)
  }
  return true
}

/** `parser` for a syntax error, and `not implemented` for a valid statement other than a query with a tree. */
export async function errorTypeOf(text: string): Promise<string | undefined> {
  return (await serialize(text)).error_type
}

async function serialize(text: string): Promise<Serialized> {
  const call = 'select json_serialize_sql($1::varchar, skip_null := true)'
  const json = (await query(call, [text], sideConnection))[0]?.[0] as string
  return JSON.parse(
    json
      .replaceAll('"query_location":18446744073709551615,', '')
      .replace(exactNumber, '$1"\\u0000$2"'),
  ) as Serialized
}

/** The text of a query or a write. Parameters are numbered. */
export async function render(statement: Node): Promise<string> {
  const node = isWrite(statement)
    ? {
        ...selectOf([constant(1)]),
        cte_map: { map: [{ key: 'w', value: { materialized, query_node: statement } }] },
      }
    : statement
  const json = JSON.stringify({ statements: [{ node }] }).replace(keptNumber, '$1$2')
  const text = (
    await query('select json_deserialize_sql($1::json)', [json], sideConnection)
  )[0]?.[0] as string
  return node === statement ? text : text.slice(writePrefix.length, -writeSuffix.length)
}

/** Its text, which is also the name of its column if it has no alias. */
export async function renderExpression(expression: Node): Promise<string> {
  return (await render(selectOf([{ ...expression, alias: '' }]))).slice('SELECT '.length)
}

export const isWrite = ({ type = '' }: Node): boolean => writeType.test(type)

export function ctesOf(statement: Node): { name: string; aliases: string[]; query: Node }[] {
  const { map = [] } = (statement['cte_map'] ?? {}) as { map?: { key: string; value: Node }[] }
  return map.map(({ key, value }) => ({
    name: key,
    aliases: (value['aliases'] ?? []) as string[],
    query: value['query_node'] as Node,
  }))
}

/** All objects of a tree, parents first. */
export function* nodesOf(root: unknown): Generator<Node> {
  const pending = [root]
  while (pending.length > 0) {
    const value = pending.pop()
    if (typeof value !== 'object' || value === null) continue
    if (!Array.isArray(value)) yield value as Node
    const children = Object.values(value)
    for (let i = children.length - 1; i >= 0; i--) pending.push(children[i])
  }
}

/** Turns `node` into another expression, which may contain a copy of it. It keeps its alias. */
export function replace(node: Node, by: (copy: Node) => Node): void {
  const { alias = '' } = node
  const next = by({ ...node, alias: '' })
  for (const property of Object.keys(node)) delete node[property]
  Object.assign(node, next, { alias })
  replacements++
}

let replacements = 0

/**
 * Lets `change` {@link replace} parts of a statement. Its columns keep their names, which DuckDB derives from their
 * expressions. @returns whether anything was replaced
 */
export async function rewrite(statement: Node, change: () => unknown): Promise<boolean> {
  const items = [...nodesOf(statement)]
    .flatMap(node => (node['select_list'] ?? node['returning_list'] ?? []) as Node[])
    .flatMap(item => (item.alias ? [] : { item, json: JSON.stringify(item) }))
  const before = replacements
  await change()
  if (replacements === before) return false
  const changed = items.filter(({ item, json }) => JSON.stringify(item) !== json)
  for (const { item, json } of changed) {
    const original = JSON.parse(json) as Node
    const name = (original['column_names'] as string[] | undefined)?.at(-1)
    if (!json.includes('"class":"STAR"') || original.class === 'SUBQUERY')
      item.alias = name ?? (await renderExpression(original))
  }
  return true
}

export function selectOf(list: readonly Node[], from: Node = { type: 'EMPTY' }): Node {
  return {
    type: 'SELECT_NODE',
    cte_map: {},
    select_list: list,
    from_table: from,
    aggregate_handling: 'STANDARD_HANDLING',
  }
}

export function constant(value: string | number): Node {
  const kind = typeof value === 'string' ? 'STRING' : 'INTEGER'
  return { class: 'CONSTANT', type: 'VALUE_CONSTANT', literal: { kind, text: String(value) } }
}

export function numberLiteral(text: string): Node {
  return { ...constant(0), literal: { kind: /[.e]/i.test(text) ? 'NUMERIC' : 'INTEGER', text } }
}

export const nullLiteral = (): Node => ({ ...constant(0), literal: { kind: 'NULL_LITERAL' } })

export const isNull = ({ literal }: Node): boolean =>
  (literal as Node | undefined)?.['kind'] === 'NULL_LITERAL'

/** The same for two nodes of the same expression. */
export const withoutLocations = (node: Node): string =>
  JSON.stringify(node, (name, value: unknown) =>
    name.startsWith('query_location') || name === 'alias' ? undefined : value,
  )

/** What the macro `nullif` stands for. The comparison has the original operands. */
export function nullifAsCase(call: Node): Node {
  const [left, right] = argumentsOf(call)
  const when_expr = { class: 'COMPARISON', type: 'COMPARE_EQUAL', left, right }
  const case_checks = [{ when_expr, then_expr: nullLiteral() }]
  return { class: 'CASE', type: 'CASE_EXPR', case_checks, else_expr: structuredClone(left) }
}

export const star = (): Node => ({ class: 'STAR', type: 'STAR', columns: false })

export function tableRef(name: string): Node {
  return { type: 'BASE_TABLE', table_name: name, qualified_name: { path: [name] } }
}

/** `type` is a name, `DECIMAL(w,s)`, or a list of either. */
export function cast(child: Node, type: string): Node {
  return { class: 'CAST', type: 'OPERATOR_CAST', child, try_cast: false, type_expr: typeNode(type) }
}

function typeNode(type: string): Node {
  const [base = '', ...digits] = type.split(/[(,)]/).filter(Boolean)
  const isList = type.endsWith('[]')
  const name = isList ? 'list' : base
  const children = isList
    ? [typeNode(type.slice(0, -2))]
    : digits.map(each => constant(Number(each)))
  return {
    class: 'TYPE',
    type: 'TYPE',
    type_name: name,
    qualified_name: { path: [name] },
    children,
  }
}

export function columnRef(...names: string[]): Node {
  return { class: 'COLUMN_REF', type: 'COLUMN_REF', column_names: names }
}

export function functionCall(name: string, ...operands: Node[]): Node {
  return {
    class: 'FUNCTION',
    type: 'FUNCTION',
    function_name: name,
    qualified_name: { path: [name] },
    order_bys: { type: 'ORDER_MODIFIER' },
    distinct: false,
    is_operator: false,
    export_state: false,
    arguments: operands.map(expression => ({ expression })),
  }
}

export function argumentsOf(call: Node): Node[] {
  return ((call['arguments'] ?? []) as { expression: Node }[]).map(({ expression }) => expression)
}

/** The parts of the name of a table or a function. */
export function pathOf({ qualified_name }: Node): string[] {
  return (qualified_name as { path?: string[] } | undefined)?.path ?? []
}

/** The value of an integer literal. */
export function integerOf({ literal }: Node): number | undefined {
  const { kind, text } = (literal ?? {}) as { kind?: string; text?: string }
  return kind === 'INTEGER' ? Number(text?.replaceAll('_', '')) : undefined
}

/** The text of a string literal. */
export function stringOf({ literal }: Node): string | undefined {
  const { kind, text = '' } = (literal ?? {}) as { kind?: string; text?: string }
  return kind === 'STRING' ? text : undefined
}

/**
 * Parses one of our own expressions.
 * @returns a function that puts its arguments in place of `$1`, `$2` and so on
 */
export async function template(sql: string): Promise<(...operands: Node[]) => Node> {
  const [parsed] = ((await parse(`select ${sql}`))?.['select_list'] ?? []) as Node[]
  if (parsed === undefined) throw new Error(`not an expression: ${sql}`)
  return (...operands) => {
    const expression = structuredClone(parsed)
    for (const node of [...nodesOf(expression)]) {
      delete node.query_location
      if (node.class === 'PARAMETER')
        replace(node, () => operands[Number(node['identifier']) - 1] as Node)
    }
    return expression
  }
}
