// A statement as DuckDB's parser sees it, and the way back to text. The format is that of `json_serialize_sql` in the
// exact version of DuckDB that we require, without null properties.

import { query, sideConnection } from '../duckdb.ts'
import { Memo, textBytes } from '../memo.ts'
import { type Clause, splitMerge } from './merge.ts'
import {
  constant,
  ctesOf,
  isWrite,
  type Node,
  nodesOf,
  replace,
  replacementCount,
  selectOf,
} from './nodes.ts'

/** DuckDB serializes only queries, but a query can have a write in its `WITH` clause. */
const writePrefix = 'WITH w AS ('
const writeSuffix = ') SELECT 1'
const materialized = 'CTE_MATERIALIZE_DEFAULT'

/** `JSON.parse` would round these numbers or drop their point, so they are kept as strings that start with NUL. */
const exactNumber = /("(?:value|sample_rate|seed)":)(-?\d[\d.eE+-]*)/g
const keptNumber = /("(?:value|sample_rate|seed)":)"\\u0000([\d.eE+-]+)"/g

/** A tree is kept as JSON, since each use changes it. */
const treesByText = new Memo('trees', textBytes)
const textsByTree = new Memo('texts', textBytes)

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
  const json = await treesByText.getOrCompute(text, async () =>
    String((await query(call, [text], sideConnection))[0]?.[0])
      .replaceAll('"query_location":18446744073709551615,', '')
      .replace(exactNumber, '$1"\\u0000$2"'),
  )
  return JSON.parse(json) as Serialized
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
  const call = 'select json_deserialize_sql($1::json)'
  const text = await textsByTree.getOrCompute(
    json,
    async () => (await query(call, [json], sideConnection))[0]?.[0] as string,
  )
  return node === statement ? text : text.slice(writePrefix.length, -writeSuffix.length)
}

/** Its text, which is also the name of its column if it has no alias. */
export async function renderExpression(expression: Node): Promise<string> {
  return (await render(selectOf([{ ...expression, alias: '' }]))).slice('SELECT '.length)
}

/**
 * Lets `change` {@link replace} parts of a statement. Its columns keep their names, which DuckDB derives from their
 * expressions. @returns whether anything was replaced
 */
export async function rewrite(statement: Node, change: () => unknown): Promise<boolean> {
  const items = [...nodesOf(statement)]
    .flatMap(node => (node['select_list'] ?? node['returning_list'] ?? []) as Node[])
    .flatMap(item => (item.alias ? [] : { item, json: JSON.stringify(item) }))
  const before = replacementCount()
  await change()
  if (replacementCount() === before) return false
  const changed = items.filter(({ item, json }) => JSON.stringify(item) !== json)
  for (const { item, json } of changed) {
    const original = JSON.parse(json) as Node
    const name = (original['column_names'] as string[] | undefined)?.at(-1)
    if (!json.includes('"class":"STAR"') || original.class === 'SUBQUERY')
      item.alias = name ?? (await renderExpression(original))
  }
  return true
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
    const nodes = [...nodesOf(expression)]
    for (const node of nodes) {
      delete node.query_location
      if (node.class === 'PARAMETER')
        replace(node, () => operands[Number(node['identifier']) - 1] as Node)
    }
    return expression
  }
}
