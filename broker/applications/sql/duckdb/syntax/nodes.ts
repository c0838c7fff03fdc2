// Reads, builds and replaces the nodes of DuckDB's syntax tree (tree.ts).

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

const writeType = /^(INSERT|UPDATE|DELETE|MERGE)_QUERY_NODE$/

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

/** How often {@link replace} has been called. */
export const replacementCount = (): number => replacements

export function selectOf(list: readonly Node[], from: Node = { type: 'EMPTY' }): Node {
  return {
    type: 'SELECT_NODE',
    cte_map: {},
    select_list: list,
    from_table: from,
    aggregate_handling: 'STANDARD_HANDLING',
  }
}

export const selectFrom = (list: readonly Node[], query: Node): Node =>
  selectOf(list, { type: 'SUBQUERY', subquery: { node: query } })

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

/** Another function with the clauses of `call`, such as `FILTER` and `OVER`. */
export function withCall(call: Node, name: string, ...operands: Node[]): Node {
  const { function_name, qualified_name, arguments: list } = functionCall(name, ...operands)
  return { ...call, function_name, qualified_name, arguments: list }
}

/** The parameter of the lambda in a {@link listTransform}. */
export const itemRef = (): Node => columnRef('logloom item')

export function listTransform(list: Node, map: (item: Node) => Node): Node {
  const lambda = { class: 'LAMBDA', type: 'LAMBDA', syntax_type: 'LAMBDA_KEYWORD' }
  return functionCall('list_transform', list, { ...lambda, lhs: itemRef(), expr: map(itemRef()) })
}

/** As in `#1`, the first column of the `FROM` clause. */
export const positionRef = (index: number): Node => ({
  class: 'POSITIONAL_REFERENCE',
  type: 'POSITIONAL_REFERENCE',
  index,
})

export const comparison = (type: string, left: Node, right: Node): Node => ({
  class: 'COMPARISON',
  type,
  left,
  right,
})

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

/** A deep copy, in which `map` may replace any node. It gets the original, and a function that copies. */
export function mapTree(
  root: Node,
  map: (node: Node, copy: (node: Node) => Node) => Node | undefined,
): Node {
  const copy = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value
    if (Array.isArray(value)) return value.map(copy)
    const node = value as Node
    const mapped = map(node, copy as (node: Node) => Node)
    if (mapped !== undefined) return { ...mapped, alias: node.alias ?? '' }
    return Object.fromEntries(Object.entries(node).map(([key, child]) => [key, copy(child)]))
  }
  return copy(root) as Node
}

export function literal(kind: 'BOOLEAN' | 'HEX', text: string): Node {
  return { class: 'CONSTANT', type: 'VALUE_CONSTANT', literal: { kind, text } }
}

/** @param children at least one */
export function conjunction(type: 'AND' | 'OR', children: readonly Node[]): Node {
  const [only = {}, second] = children
  return second === undefined
    ? only
    : { class: 'CONJUNCTION', type: `CONJUNCTION_${type}`, children }
}

/** The index of a parameter, 0 for `$1`. */
export const parameterIndexOf = (node: Node): number | undefined =>
  node.class === 'PARAMETER' ? Number(node['identifier']) - 1 : undefined

/** The text of a string literal, or the value of a parameter. */
export const valueOf = <T>(node: Node, values: readonly T[]): string | T | undefined =>
  stringOf(node) ?? values[parameterIndexOf(node) ?? -1]

/** The array of `x = ANY(array)` and the like, which the parser turns into `x = ANY(SELECT unnest(array))`. */
export function comparedArrayOf(node: Node): Node | undefined {
  if (node['subquery_type'] !== 'ANY') return undefined
  const select = (node['subquery'] as Node)['node'] as Node
  const [call] = (select['select_list'] ?? []) as Node[]
  const [array, option] = call?.['function_name'] === 'unnest' ? argumentsOf(call) : []
  const isPlain =
    (select['from_table'] as Node | undefined)?.type === 'EMPTY' &&
    !(select['modifiers'] as Node[] | undefined)?.length &&
    (select['where_clause'] ?? select['having'] ?? option) === undefined
  return isPlain ? array : undefined
}
