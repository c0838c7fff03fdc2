// DuckDB orders JSON, and times in strings, as text. These order them by a sort key instead, so the values themselves
// stay as they are stored.

import { elementsOf, entriesOf } from '../../../../../wire/text/json-text.ts'
import { plainDecimal } from '../../session/conversions.ts'
import {
  argumentsOf,
  constant,
  functionCall,
  listTransform,
  type Node,
  nullLiteral,
  replace,
  withCall,
} from '../syntax/nodes.ts'
import { depthMax } from './checks.ts'
import { type Field, flattenLineage, type Lineage, lineageOf, mergeLineages } from './lineage.ts'
import { defineTextFunction } from './text-function.ts'
import {
  convertToTime,
  findDateOrder,
  needsTimeKey,
  rejectTimesInColumns,
} from './times/time-fields.ts'
import { timeKeyCall, toStringKey } from './times/time-functions.ts'
import { isMixedJson, mixedError, typeOfField } from './typed-fields.ts'

const digitsMax = 400

const isJson = (lineage: Lineage): boolean =>
  lineage.isJson === true || lineage.field?.isJson === true

const isMixedText = (field: Field | undefined): boolean =>
  field?.isJson === false && typeOfField(field) === 'mixed'

/** As JSON, `"10"` would come before `9`. */
const isMixedScalar = (field: Field | undefined): boolean =>
  isMixedJson(field) && !field?.origins().some(({ shape }) => shape.hasContainers)

/** @throws SQL_ERROR for a mix that has become text, or a mix of scalars inside a list or a struct */
export function needsSortKey(lineage: Lineage | undefined): boolean {
  rejectTimesInColumns(lineage ?? {}, needsTimeKey)
  const parts = flattenLineage(lineage)
  const mixed = parts.find(
    ({ field }, i) => isMixedText(field) || (i > 0 && isMixedScalar(field)),
  )?.field
  if (mixed !== undefined) throw mixedError(mixed.origins())
  return parts.some(each => isJson(each) || needsTimeKey(each.strings))
}

/** An expression that has the right order. It is a copy of `node` if that has. */
export function sortKey(node: Node, lineage: Lineage = lineageOf(node)): Node {
  const { strings, items, members } = lineage
  const value = { ...structuredClone(node), alias: '' }
  if (!needsSortKey(lineage)) return value
  if (strings !== undefined) return timeKeyCall(value, { order: findDateOrder(strings) })
  if (items !== undefined) return listTransform(value, item => sortKey(item, items))
  if (members === undefined) return jsonKeyCall(functionCall('to_json', value), {})
  const keys = members.map((member, i) =>
    sortKey(functionCall('struct_extract_at', value, constant(i + 1)), member),
  )
  return rowUnlessNull(value, keys)
}

function rowUnlessNull(value: Node, members: readonly Node[]): Node {
  const when_expr = {
    class: 'OPERATOR',
    type: 'OPERATOR_IS_NULL',
    children: [structuredClone(value)],
  }
  const case_checks = [{ when_expr, then_expr: nullLiteral() }]
  return {
    class: 'CASE',
    type: 'CASE_EXPR',
    case_checks,
    else_expr: functionCall('row', ...members),
  }
}

/** For an expression of which only the order matters. @returns whether it has changed */
export function replaceBySortKey(node: Node): boolean {
  const isNeeded = needsSortKey(lineageOf(node))
  if (isNeeded) replace(node, () => sortKey(node))
  return isNeeded
}

const ordersOf = (call: Node): (Node & { expression: Node })[] =>
  [call['orders'], (call['order_bys'] as Node | undefined)?.['orders'], call['arg_orders']].flatMap(
    orders => (orders ?? []) as { expression: Node }[],
  )

/**
 * Rewrites the visited ORDER BY clauses of an aggregate or a window.
 * @returns whether it needs {@link sortDistinctValues} instead, because DISTINCT allows no other key than the value
 */
export function sortInClauses(call: Node, name: string): boolean {
  const keys = ordersOf(call).map(({ expression }) => expression)
  if (
    call.class === 'FUNCTION' &&
    call['distinct'] === true &&
    /^(list|array_agg|string_agg)$/.test(name)
  ) {
    return needsSortKey(lineageOf(keys[0]))
  }
  const hasRange = /EXPR_\w+_RANGE/.test([call['start'], call['end']].join())
  for (const key of keys) {
    const lineage = lineageOf(key)
    // With WITHIN GROUP, the key is also the value.
    const isValue = /^(quantile|percentile|mode)/.test(name) && call.class === 'FUNCTION'
    if (hasRange || (isValue && name !== 'mode' && needsSortKey(lineage))) {
      convertToTime(key, lineage.strings)
    } else if (!isValue) replaceBySortKey(key)
  }
  return false
}

export function sortDistinctValues(node: Node, name: string): void {
  const [[value = {}, separator = constant(',')], [order]] = [argumentsOf(node), ordersOf(node)]
  const list = withCall(
    { ...node, alias: '', order_bys: { type: 'ORDER_MODIFIER' } },
    'list',
    value,
  )
  const direction = constant(order?.type === 'DESCENDING' ? 'desc' : 'asc')
  const nulls = constant(/FIRST/.test(String(order?.['null_order'])) ? 'nulls first' : 'nulls last')
  replace(node, () => sorted(list, { items: lineageOf(value) }, direction, nulls))
  if (name === 'string_agg') {
    replace(node, items => functionCall('list_aggregate', items, constant(name), separator))
  }
}

const sorted = (list: Node, lineage: Lineage, ...options: Node[]): Node =>
  functionCall(
    'list_select',
    list,
    functionCall('list_grade_up', sortKey(list, lineage), ...options),
  )

/** Rewrites a function that chooses or sorts values, once its arguments have been visited. */
export function sortInCall(node: Node, name: string): void {
  const operands = argumentsOf(node)
  const [first = {}, ...rest] = operands
  const lineage = lineageOf(first)
  const extreme = (list: Node, own: Lineage): Node =>
    functionCall(
      'list_extract',
      sorted(list, own, constant(/max|greatest/.test(name) ? 'desc' : 'asc')),
      constant(1),
    )
  if (/^(min|max)$/.test(name) && needsSortKey(lineage)) {
    replace(node, call => withCall(call, `arg_${name}`, first, sortKey(first), ...rest))
  } else if (/^(least|greatest)$/.test(name)) {
    const items = mergeLineages(operands.map(lineageOf))
    if (needsSortKey(items)) {
      replace(node, () => extreme(functionCall('list_value', ...operands), { items }))
    }
  } else if (/^(median|quantile(_disc)?)$/.test(name) && needsSortKey(lineage)) {
    const value = rowUnlessNull(first, [sortKey(first), first])
    const second = (each: Node): Node => functionCall('struct_extract_at', each, constant(2))
    replace(node, call => withCall(call, name, value, ...rest))
    replace(node, call => (lineageOf(rest[0]).items ? listTransform(call, second) : second(call)))
  } else if (
    /^(list|array)_(min|max|grade_up|(reverse_)?sort)$/.test(name) &&
    needsSortKey(lineage.items)
  ) {
    if (name.endsWith('grade_up')) replaceBySortKey(first)
    else if (!name.endsWith('sort')) replace(node, () => extreme(first, lineage))
    else {
      replace(node, () =>
        sorted(first, lineage, ...(name.includes('reverse') ? [constant('desc')] : []), ...rest),
      )
    }
  }
}

export const jsonKeyCall = defineTextFunction<object>(
  'logloom_json_key',
  () => json => (json.trim() === 'null' ? null : toJsonKey(json.trim(), depthMax)),
)

/** Types are ordered as in PostgreSQL's `jsonb`: strings, numbers, booleans, arrays, objects. Null is last. */
function toJsonKey(json: string, depth: number): string {
  const inner = (part: string): string => (depth === 0 ? part : toJsonKey(part.trim(), depth - 1))
  if (json[0] === '"') return `a${toStringKey(JSON.parse(json) as string, {})}\0`
  if (json[0] === '[') return `f${Array.from(elementsOf(json), inner).join('')}\0`
  if (json[0] === '{') {
    return `g${Array.from(entriesOf(json), ([name, value]) => `${name}\0${inner(value)}`)
      .sort()
      .join('')}\0`
  }
  const number = plainDecimal(json, digitsMax, digitsMax)
  if (number === undefined) return json === 'null' ? 'h' : `${json[0] === '-' ? 'b ' : 'e'}${json}`
  const [whole = '', fraction = ''] = number.replace('-', '').split('.')
  const digits = String(whole.length).padStart(3, '0') + whole + fraction
  return number[0] === '-'
    ? `b${digits.replace(/\d/g, digit => String(9 - Number(digit)))}~`
    : `c${digits}\0`
}
