// Helpers for expressions in DuckDB's syntax tree.

import { argumentsOf, type Node } from './tree.ts'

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
