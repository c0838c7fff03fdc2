// Finds the types that a statement expects of its parameters and string literals.
//
// DuckDB stops binding at the first parameter whose type it cannot tell. So each is replaced by a string literal with a
// unique text, and the bound plan shows what that is cast to. An operand of arithmetic gets the type of the other one.

import type { SqlParameter } from '../../../../wire/sql.ts'
import { query } from './duckdb.ts'
import { comparedArrayOf, literal, mapTree, parameterIndexOf } from './syntax/expressions.ts'
import {
  argumentsOf,
  constant,
  functionCall,
  type Node,
  nodesOf,
  nullLiteral,
  numberLiteral,
  render,
  stringOf,
} from './syntax/tree.ts'

export interface ExpectedTypes {
  /** Has no entry for a node that stays text. */
  readonly types: ReadonlyMap<Node, string>
  /** Whether any other text is implicitly cast to bytes. */
  readonly hasOtherBlobCast: boolean
}

interface PlanType {
  readonly id: string
  readonly type_info?: { alias?: string; child_type?: PlanType; width?: number; scale?: number }
}

interface PlanNode {
  readonly type?: string
  readonly return_type?: PlanType
  readonly children?: readonly PlanNode[]
  readonly expressions?: readonly PlanNode[]
  readonly index?: number
  readonly qname?: { readonly path: readonly string[] }
  readonly function_data?: { readonly try_cast?: boolean }
  readonly value?: { readonly value?: unknown }
}

/** Markers are small numbers, because some functions evaluate their arguments while they are bound. */
const markerPrefix = '000000000'
const markerText = /^\[?0{9}(\d+)/
/** If the statement does not bind with all markers, this many are tried one at a time. */
const attemptsMax = 32
const number = /^\s*[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?\s*$/i

/** @param values those of the parameters that are not in `untyped`; a missing one is null */
export async function expectedTypesOf(
  statement: Node,
  untyped: readonly Node[],
  values: readonly SqlParameter[],
): Promise<ExpectedTypes> {
  // The plan of an upsert converts the new rows far from their expressions.
  const { on_conflict_info: clause, ...insert } = statement
  if (clause === undefined) return probeAll(statement, untyped, values)
  const inClause = new Set(nodesOf(clause))
  const inRows = untyped.filter(node => !inClause.has(node))
  const { types, hasOtherBlobCast } = await probeAll(insert, inRows, values)
  const isComplete = inRows.length === untyped.length
  const added = isComplete ? [] : (await probeAll(statement, untyped, values)).types
  return { types: new Map([...added, ...types]), hasOtherBlobCast }
}

async function probeAll(
  statement: Node,
  untyped: readonly Node[],
  values: readonly SqlParameter[],
): Promise<ExpectedTypes> {
  const all = await probe(statement, untyped, untyped, values)
  if (all !== undefined) return all
  const types = new Map<Node, string>()
  for (const node of untyped.slice(0, attemptsMax)) {
    const one =
      (await probe(statement, untyped, [node], values)) ??
      (await probe(statement, untyped, [node], values, true))
    for (const entry of one?.types ?? []) types.set(...entry)
  }
  // Nothing is known about the rest of the statement.
  return { types, hasOtherBlobCast: true }
}

/** @param isList whether the markers must be valid as lists @returns undefined if the statement does not bind */
async function probe(
  statement: Node,
  untyped: readonly Node[],
  marked: readonly Node[],
  values: readonly SqlParameter[],
  isList = false,
): Promise<ExpectedTypes | undefined> {
  const markers = new Map(
    marked.map((node, i) => [node, constant(isList ? `[${markerPrefix}${i}]` : markerPrefix + i)]),
  )
  const unmarked = new Set(untyped)
  const adjustments = new Map<Node, (type: string) => string | undefined>()
  const valueOf = (node: Node): SqlParameter | undefined =>
    stringOf(node) ?? values[parameterIndexOf(node) ?? -1]
  const copy = mapTree(statement, (node, copyOf): Node | undefined => {
    if (markers.has(node)) return markers.get(node)
    if (unmarked.has(node)) return nullLiteral()
    if (node.class === 'PARAMETER') return literalNode(valueOf(node) ?? null)
    const array = comparedArrayOf(node)
    if (array !== undefined && markers.has(array)) {
      adjustments.set(array, type => `${type}[]`)
      const children = [copyOf(node['child'] as Node), copyOf(array)]
      return { class: 'OPERATOR', type: 'COMPARE_IN', children }
    }
    const operator = node['is_operator'] === true ? String(node['function_name']) : ''
    const operands = argumentsOf(node)
    if (!/^([-+*/%]|\/\/|\|\|)$/.test(operator) || operands.length !== 2) return undefined
    const [marker, second] = operands.filter(each => markers.has(each))
    const other = operands.find(each => each !== marker) as Node
    const withOperands = (map: (operand: Node) => Node): Node => ({
      ...node,
      arguments: operands.map(each => ({ expression: map(each) })),
    })
    if (marker === undefined || second !== undefined || typeof valueOf(other) === 'string')
      return withOperands(each => {
        const value = markers.has(each) || operator === '||' ? undefined : valueOf(each)
        const isNumber = typeof value === 'string' && number.test(value)
        return isNumber ? numberLiteral(value.trim()) : copyOf(each)
      })
    adjustments.set(marker, type => operandType(operator, type))
    // The result of these has the type of the other operand, which `timestamp + timestamp` would not show.
    if (operator !== '-' && operator !== '||')
      return { class: 'OPERATOR', type: 'OPERATOR_COALESCE', children: operands.map(copyOf) }
    // Copying the whole chain for each of its markers would take exponential time.
    let sample = other
    while (sample['function_name'] === operator && argumentsOf(sample).length === 2)
      sample = argumentsOf(sample).find(each => !markers.has(each)) ?? constant('')
    const typed = functionCall('cast_to_type', copyOf(marker), copyOf(sample))
    if (operator === '-') return withOperands(each => (each === marker ? typed : copyOf(each)))
    // Anything can be concatenated with text, so the marker stands next to the operator.
    const when_expr = { class: 'OPERATOR', type: 'OPERATOR_IS_NOT_NULL', children: [typed] }
    const then_expr = withOperands(each => copyOf(each === marker ? sample : each))
    const case_checks = [{ when_expr, then_expr }]
    return { class: 'CASE', type: 'CASE_EXPR', case_checks, else_expr: nullLiteral() }
  })
  const call = 'select json_serialize_plan($1::varchar, skip_null := true)'
  const json = String((await query(call, [await render(copy)]))[0]?.[0])
  const { plans } = JSON.parse(json.replace(/("value":)-?(nan|inf\w*)/gi, '$10') || '{}') as {
    plans?: PlanNode[]
  }
  if (plans === undefined) return undefined
  const { casts, hasOtherBlobCast } = castsIn(plans)
  const types = new Map<Node, string>()
  for (const [index, found] of casts) {
    const node = marked[index]
    const type = node && (adjustments.get(node) ?? String)(found)
    if (node !== undefined && type !== undefined && type !== 'VARCHAR') types.set(node, type)
  }
  return { types, hasOtherBlobCast }
}

function operandType(operator: string, other: string): string | undefined {
  if (operator === '||') return /^BLOB$|\]$/.test(other) ? other : undefined
  if (operator === '+' && other === 'DATE') return 'INTEGER'
  if (operator === '+' && other.startsWith('TIME')) return 'INTERVAL'
  return other === 'INTERVAL' && /[*/]/.test(operator) ? 'DOUBLE' : other
}

/** The type of each marker that is cast, by its number. */
function castsIn(plans: readonly PlanNode[]) {
  const casts = new Map<number, string>()
  let hasOtherBlobCast = false
  /** @returns whether the operand consists of constants */
  const assign = (operand: PlanNode, type: PlanType | undefined): boolean => {
    const element = type?.type_info?.child_type
    if (element !== undefined && operand.qname?.path.at(-1) === 'list_value')
      return (operand.children ?? []).map(each => assign(each, element)).every(Boolean)
    const [, index] = markerText.exec(String(operand.value?.value)) ?? []
    const name = type && nameOf(type)
    if (index !== undefined && name !== undefined)
      casts.set(Number(index), casts.get(Number(index)) ?? name)
    return operand.value !== undefined
  }
  /** With the expressions that its references stand for, if it converts the select list of an `INSERT`. */
  const pending: [unknown, (readonly PlanNode[] | undefined)?][] = [[plans]]
  for (const [value, inherited] of pending) {
    if (typeof value !== 'object' || value === null) continue
    const { type, return_type, children = [], function_data } = value as PlanNode
    const [first = {}] = children
    const isConversion = type === 'LOGICAL_PROJECTION' && first.type === type
    const inputs = isConversion
      ? first.expressions
      : String(type).startsWith('LOGICAL')
        ? []
        : inherited
    for (const child of Object.values(value)) pending.push([child, inputs])
    if (type !== 'OPERATOR_CAST') continue
    const operand = (first.type === 'BOUND_REF' && inputs?.[first.index ?? 0]) || first
    if (assign(operand, return_type) || function_data?.try_cast === true) continue
    hasOtherBlobCast ||= has(return_type, 'BLOB') && has(first.return_type, 'VARCHAR')
  }
  return { casts, hasOtherBlobCast }
}

const has = (type: PlanType | undefined, id: string): boolean =>
  JSON.stringify(type ?? {}).includes(`"id":"${id}"`)

/** Undefined for the types with members. */
function nameOf({ id, type_info: info }: PlanType): string | undefined {
  if (info === undefined || info.alias) return info?.alias ?? id
  if (id === 'DECIMAL') return `DECIMAL(${info.width},${info.scale ?? 0})`
  const element = /^(LIST|ARRAY)$/.test(id) && info.child_type && nameOf(info.child_type)
  return element ? `${element}[]` : undefined
}

function literalNode(value: SqlParameter): Node {
  if (value === null) return nullLiteral()
  if (typeof value === 'string') return constant(value.replaceAll('\0', ''))
  if (value instanceof Uint8Array) return literal('HEX', '00')
  return typeof value === 'boolean' ? literal('BOOLEAN', `${value}`) : numberLiteral(`${value}`)
}
