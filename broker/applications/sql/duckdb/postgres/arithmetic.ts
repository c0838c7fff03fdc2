// Arithmetic with PostgreSQL's results. DuckDB divides all numbers as doubles, and its `numeric` has three digits after
// the point.

import {
  decimalDigitsMax,
  exactTypeOf,
  hasVaryingScale,
  parseNumeric,
  quotientScale,
  unconstrainedScale,
  unconstrainedType,
} from '../../session/postgres-numeric.ts'
import {
  argumentsOf,
  cast,
  constant,
  functionCall,
  integerOf,
  type Node,
  nodesOf,
  replace,
  withCall,
} from '../syntax/nodes.ts'
import { failure } from './failure.ts'
import { numericCall } from './numeric-functions.ts'
import {
  categoryOf,
  digitsOf,
  type Operand,
  type Operation,
  type OperationContext,
} from './operation.ts'
import { castTypeOf, substitute, update } from './translation.ts'

type Translate = (
  node: Node,
  operands: readonly Operand[],
  context: OperationContext,
) => Promise<boolean>

/** A product with more digits after the point would leave too few before it. */
const productScaleMax = 28
/** DuckDB does not widen a product of such decimals to 128 bits. */
const shortDigitsMax = 18

export function arithmeticOf(node: Node): Operation | undefined {
  const operation = (
    translate: Translate,
    operands: readonly Node[],
    needsTypes = true,
  ): Operation => ({
    node,
    operands,
    needsTypes,
    translate: (typed, context) => translate(node, typed, context),
  })
  if (node.class === 'CAST') {
    if (castTypeOf(node) !== 'decimal') return undefined
    const isUnconstrained = modifiersOf(node).length === 0
    return operation(
      isUnconstrained ? toNumeric : toDecimal,
      [node['child'] as Node],
      isUnconstrained,
    )
  }
  const [name, operands] = [nameOf(node), argumentsOf(node)]
  const signature = `${name}/${operands.length}`
  if (signature === '//2') return operation(division, operands)
  if (signature === '*/2') return operation(product, operands, false)
  if (/^(\^|pow|power)\/2$|^exp\/1$/.test(signature)) return operation(power, [], false)
  if (signature === 'sum/1') return operation(sum, operands, false)
  if (signature === 'avg/1') return operation(average, operands)
  if (/^(round|trunc)\/[12]$|^sign\/1$/.test(signature))
    return operation(rounding, operands.slice(0, 1))
  return undefined
}

/** The operations whose result reaches `round()` or a cast to a shorter type through nothing but arithmetic. */
export function roundedNodesOf(tree: Node): Set<Node> {
  const rounded = new Set<Node>()
  for (const node of nodesOf(tree)) {
    const [name, type] = [nameOf(node), castTypeOf(node)]
    const isRounding =
      name === 'round' ||
      /^(double|float\d?|real|\w*int\d?|integer)$/.test(type) ||
      (type === 'decimal' && modifiersOf(node).length > 0)
    const isPassing =
      /^([-+*/]|abs|sum|avg|min|max|nullif)$/.test(name) ||
      type === 'decimal' ||
      node.type === 'OPERATOR_COALESCE'
    if (!isRounding && !(isPassing && rounded.has(node))) continue
    const children =
      node.class === 'CAST' ? [node['child']] : (node['children'] ?? argumentsOf(node))
    for (const child of children as Node[]) rounded.add(child)
  }
  return rounded
}

const nameOf = (node: Node): string =>
  (node['function_name'] as string | undefined)?.toLowerCase() ?? ''
const modifiersOf = (node: Node): Node[] =>
  ((node['type_expr'] as Node)['children'] ?? []) as Node[]
const isExact = ({ type }: Operand): boolean => /integer|numeric/.test(categoryOf(type) ?? '')

/** A string or a parameter takes the category of the other operand. */
function typed(operand: Operand, other: Operand): Operand {
  const { node, text } = operand
  const category = categoryOf(other.type)
  if (text === undefined || category === undefined) return operand
  const number = text === null ? undefined : parseNumeric(text)
  const isOwn = category === 'float' || (category === 'integer' && !/[.e]/i.test(text ?? ''))
  const type = isOwn ? other.type : ((number && exactTypeOf(number)) ?? unconstrainedType)
  replace(node, copy => cast(copy, type))
  return { node, type }
}

/** For a probe: DuckDB would not bind the other operand beside a null. */
function replaceNulls(operands: readonly Operand[]): void {
  for (const { node, text } of operands) if (text === null) replace(node, () => constant(1))
}

const division: Translate = async (node, operands, { isProbe, mayRound }) => {
  const [left, right] = operands
  if (isProbe) replaceNulls(operands)
  const [a, b] = [
    typed(left as Operand, right as Operand),
    typed(right as Operand, left as Operand),
  ]
  if (a.type === 'INTERVAL') return false
  if (isExact(a) && isExact(b) && [a, b].some(({ type }) => categoryOf(type) === 'numeric')) {
    replace(node, () => numericCall([a, b], { operator: '/', scale: quotientScale, mayRound }))
    return true
  }
  // Unlike `/`, it divides integers as integers, and fails for a zero.
  if (a.type !== '' || b.type !== '' || a.text !== undefined)
    update(node, { function_name: '//', qualified_name: { path: ['//'] } })
  if ([a, b].some(isFloat)) await rejectOverflow(node)
  return !isFloat(a)
}

const product: Translate = async (node, operands, { isProbe, mayRound }) => {
  const [left, right] = operands as [Operand, Operand]
  if (isProbe) replaceNulls(operands)
  const hasNumeric = operands.some(({ type }) => categoryOf(type) === 'numeric')
  const [a, b] = hasNumeric ? [typed(left, right), typed(right, left)] : [left, right]
  // Newer types may have scales whose sum does not bind.
  if (isProbe)
    for (const { node: each, type } of [a, b])
      if (categoryOf(type)) replace(each, copy => cast(copy, type))
  if ([a, b].some(isFloat) && [a, b].every(({ type }) => type !== 'INTERVAL'))
    await rejectOverflow(node)
  if (!hasNumeric || !isExact(a) || !isExact(b)) return false
  const [first, second] = [digitsOf(a.type), digitsOf(b.type)]
  if (first.scale + second.scale > productScaleMax) {
    const scale =
      Math.max(first.scale, second.scale) > unconstrainedScale ? quotientScale : unconstrainedScale
    replace(node, () => numericCall([a, b], { operator: '*', scale, mayRound }))
    return true
  }
  const isCapped =
    Math.max(first.width, second.width) <= shortDigitsMax &&
    first.width + second.width > shortDigitsMax
  if (isCapped) replace(a.node, copy => cast(copy, `DECIMAL(${shortDigitsMax + 1},${first.scale})`))
  return isCapped || a !== left || b !== right
}

const power: Translate = async node => {
  await rejectOverflow(node)
  return false
}

const isFloat = ({ type }: Operand): boolean => categoryOf(type) === 'float'

/** The check that {@link rejectOverflow} has put around an operation, by that operation. */
const checks = new WeakMap<Node, { operation: Node; inputs: readonly Node[] }>()

/** DuckDB gives infinity or NaN. A chain of operations has one check, since each repeats its operands. */
async function rejectOverflow(node: Node): Promise<void> {
  const inputs = argumentsOf(node).flatMap(operand => {
    const inner = operand.class === 'CASE' ? checks.get(operand['else_expr'] as Node) : undefined
    if (inner === undefined) return [operand]
    replace(operand, () => inner.operation)
    return inner.inputs
  })
  const finite = inputs
    .filter(each => each.class !== 'CONSTANT')
    .map((each): Node => functionCall('isfinite', cast(each, 'DOUBLE')))
  const condition = { class: 'CONJUNCTION', type: 'CONJUNCTION_AND', children: finite }
  const message = failure("'value out of range: overflow'")
  if (finite.length === 0)
    await substitute(node, `case when not isfinite($1) then ${message} else $1 end`, node)
  else
    await substitute(
      node,
      `case when not isfinite($1) and $2 then ${message} else $1 end`,
      node,
      finite.length > 1 ? condition : (finite[0] as Node),
    )
  const operation = node['else_expr'] as Node
  checks.set(operation, { operation, inputs })
}

/** That of 64-bit integers is a `numeric` in both. */
const sum: Translate = async (node, [operand]) => {
  const isShort = categoryOf(operand?.type ?? '') === 'integer' && operand?.type !== 'BIGINT'
  if (isShort) replace(node, copy => cast(copy, 'BIGINT'))
  return isShort
}

const average: Translate = async (node, [operand], { mayRound }) => {
  if (operand === undefined || !isExact(operand)) return false
  const type = hasVaryingScale(operand.type) ? operand.type : ''
  replace(node, copy => {
    const parts = [
      { node: withCall(copy, 'sum', operand.node), type },
      { node: withCall(copy, 'count', operand.node), type: '' },
    ]
    return numericCall(parts, { operator: '/', scale: quotientScale, mayRound })
  })
  return true
}

/** `round`, `trunc` and `sign`. With one argument, PostgreSQL takes an integer for a float. */
const rounding: Translate = async (node, [operand]) => {
  const category = categoryOf(operand?.type ?? '')
  const [value = {}, digits] = argumentsOf(node)
  const name = nameOf(node)
  let type: string | undefined
  if (digits !== undefined) {
    const scale = Math.max(0, integerOf(digits) ?? 0)
    const isPadded =
      category === 'integer' ||
      (category === 'numeric' && scale > digitsOf(operand?.type ?? '').scale)
    if (isPadded && scale < unconstrainedScale) type = `DECIMAL(${decimalDigitsMax},${scale})`
  } else if (name === 'round' && category === 'float')
    await substitute(node, 'round_even($1::double, 0)', value)
  else if (category === 'integer' || (name === 'sign' && category === 'float')) type = 'DOUBLE'
  else if (name === 'sign' && category === 'numeric') type = 'DECIMAL(1,0)'
  if (type !== undefined) replace(node, copy => cast(copy, type))
  return type !== undefined
}

/** DuckDB would round the binary value of a float, which for 1.005 is below the half. */
const toDecimal: Translate = async (node, [operand]) => {
  const scale = integerOf(modifiersOf(node)[1] ?? {}) ?? 0
  if (operand !== undefined && isFloat(operand) && node['try_cast'] !== true)
    replace(operand.node, copy =>
      numericCall([{ ...operand, node: copy }], { scale, mayRound: true }),
    )
  return false
}

const toNumeric: Translate = async (node, [operand], { mayRound }) => {
  const { node: child, type, text } = operand as Operand
  const number = typeof text === 'string' ? parseNumeric(text) : undefined
  const exact =
    categoryOf(type) === 'integer' || type === 'BOOLEAN'
      ? `DECIMAL(${digitsOf(type).width},0)`
      : number && exactTypeOf(number)
  const to = (name: string): void => update(node, { type_expr: cast(child, name)['type_expr'] })
  // A parameter keeps its cast, from which it gets its type.
  if (exact !== undefined || text === null || (type === '' && text === undefined))
    to(exact ?? unconstrainedType)
  else if (categoryOf(type) === 'numeric') replace(node, () => child)
  else if (node['try_cast'] === true) to(unconstrainedType)
  else
    replace(node, () =>
      numericCall([{ node: child, type }], { scale: unconstrainedScale, mayRound }),
    )
  return true
}
