// Operators on arrays, which differ in how they treat null and negative subscripts.

import { invalidArray, parseArray } from '../../session/postgres-input.ts'
import {
  argumentsOf,
  comparedArrayOf,
  constant,
  functionCall,
  integerOf,
  type Node,
  nullLiteral,
  replace,
} from '../syntax/nodes.ts'
import type { Operand, Operation } from './operation.ts'
import {
  castTypeOf,
  columnNamesOf,
  functionNameOf,
  substitute,
  type Translation,
} from './translation.ts'

/** A null array counts as empty, unless both are null. */
const concatenation =
  'list_slice(list_concat($1, $2), 1, if($1 is not null or $2 is not null, -1, null))'
const templates: ReadonlyMap<string, string> = new Map([
  ['||', concatenation],
  ['array_cat', concatenation],
  // No array contains a null.
  ['@>', '$1 @> $2 and ($1 is null or list_count($2) = len($2))'],
  ['<@', '$1 <@ $2 and ($2 is null or list_count($1) = len($1))'],
  ['cardinality', 'len($1)::int'],
])

export async function translateArrayCall(node: Node, translation: Translation): Promise<void> {
  const sql = templates.get(functionNameOf(node))
  const operands = argumentsOf(node)
  const array = sql && operands.find(each => isArray(each, translation))
  if (!array) return
  const typed = operands.map(each =>
    translation.textOf(each) === undefined && each.class !== 'PARAMETER'
      ? each
      : functionCall('cast_to_type', each, array),
  )
  await substitute(node, sql, ...typed)
}

/** For arrays that only their bound types reveal. */
export function concatenateArrays(node: Node): Promise<void> {
  return substitute(node, concatenation, ...argumentsOf(node))
}

/** DuckDB counts a negative subscript from the end, and in PostgreSQL it lies before the start. */
export function subscriptOf(node: Node): Operation | undefined {
  if (node.type !== 'ARRAY_EXTRACT' && node.type !== 'ARRAY_SLICE') return undefined
  const [array = {}, ...bounds] = node['children'] as Node[]
  // An omitted bound is an empty list.
  const mayBeNegative = (bound: Node): boolean =>
    functionNameOf(bound) !== 'list_value' && !((integerOf(bound) ?? -1) >= 0)
  if (!bounds.some(mayBeNegative)) return undefined
  const translate = async ([operand]: readonly Operand[]): Promise<boolean> => {
    for (const bound of operand?.type.endsWith(']') ? bounds.filter(mayBeNegative) : [])
      await substitute(bound, 'if($1::int < 0, 0, $1::int)', bound)
    return false
  }
  return { node, operands: [array], translate }
}

/** Whether it is known to be an array without binding the statement. */
function isArray(node: Node, translation: Translation): boolean {
  const name = columnNamesOf(node).at(-1)
  const named = translation.columns.filter(column => column.name.toLowerCase() === name)
  return (
    node.type === 'ARRAY_CONSTRUCTOR' ||
    (node.class === 'SUBQUERY' && /^array\b/i.test(translation.sourceOf(node))) ||
    (node.type === 'ARRAY_SLICE' && isArray((node['children'] as Node[])[0] ?? {}, translation)) ||
    castTypeOf(node) === 'list' ||
    /^(array_(append|cat|prepend)|list_slice|string_to_array)$/.test(functionNameOf(node)) ||
    (named.length > 0 && named.every(({ type }) => type.endsWith(']')))
  )
}

/** `x = ANY('{1,2}')` becomes `x IN ('1', '2')`, whose strings take the type of `x`, and which can be pushed down. */
export async function translateAny(node: Node, translation: Translation): Promise<void> {
  const array = comparedArrayOf(node)
  const [call] = (((node['subquery'] as Node)['node'] as Node)['select_list'] ?? []) as Node[]
  const isWritten = call?.query_location !== undefined
  // A `SELECT unnest(…)` that the client wrote has no rows for a null array in PostgreSQL either.
  if (array === undefined || isWritten) return
  const isEquality = node['comparison_type'] === 'COMPARE_EQUAL'
  const elements = elementsOf(array, translation)
  if (elements === undefined) {
    // DuckDB takes a null array for an empty one.
    if (array.class !== 'PARAMETER')
      await substitute(node, 'case when $2 is not null then $1 end', node, array)
  } else if (isEquality && elements.length > 0) {
    const children = [node['child'], ...elements]
    replace(node, () => ({ class: 'OPERATOR', type: 'COMPARE_IN', children }))
  } else replace(array, () => functionCall('list_value', ...elements))
}

function elementsOf(array: Node, translation: Translation): Node[] | undefined {
  if (array.type === 'ARRAY_CONSTRUCTOR') return array['children'] as Node[]
  if (castTypeOf(array) === 'list') {
    const [type = {}] = (array['type_expr'] as Node)['children'] as Node[]
    const elements = elementsOf(array['child'] as Node, translation)
    // Drivers declare strings as text, whatever they are compared with.
    if (/^(varchar|text)$/i.test(String(type['type_name']))) return elements
    return elements?.map(child => ({ ...array, child, type_expr: type }))
  }
  const { type, values } = translation.execution
  if (array.class === 'PARAMETER' && translation.isUnbound(array))
    return type === 'execute' || values.length > 0 ? [nullLiteral()] : undefined
  const text = translation.textOf(array)
  // That is DuckDB's own syntax.
  if (text === undefined || text.startsWith('[')) return undefined
  const elements = parseArray(text)
  if (elements === undefined) throw invalidArray()
  return elements.map(each => (each === null ? nullLiteral() : constant(each)))
}
