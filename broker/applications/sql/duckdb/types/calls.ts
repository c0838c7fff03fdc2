// What each of DuckDB's functions needs of a field that it gets as an argument.

import {
  argumentsOf,
  cast,
  columnRef,
  functionCall,
  type Node,
  nullifAsCase,
  pathOf,
  replace,
} from '../syntax/nodes.ts'
import { type Field, innerScope, resolve, type Scope } from './scope.ts'
import { type FieldConverter, typeOfField, type Use } from './typed-fields.ts'

/** As expressions.ts implements it. */
interface Visitor {
  readonly converter: FieldConverter
  readonly isAssigning: boolean
  visit(node: Node, scope: Scope, use: Use): Field | undefined
  visitAll(part: unknown, scope: Scope, use: Use): void
  visitJsonOperand(node: Node, scope: Scope, path: Node | undefined): void
  fieldOf(node: Node, scope: Scope): Field | undefined
  either(node: Node, branches: readonly Node[], scope: Scope): Field | undefined
  mayBeField(node: Node, scope: Scope): boolean
  isAssigned(node: Node): boolean
  markAssigned(nodes: readonly Node[]): void
  textOf(node: Node): string | undefined
}

const jsonFunction = /^(->>$|json|(to|from|row_to|array_to)_json)/
const jsonExtraction = /^(->>|json_(extract\w*|value|exists|keys|type|array_length))$/
const listFunction = new RegExp(
  '^((list|array)_(?!agg$|value$).+|unnest|unlist|flatten|contains|generate_subscripts|' +
    'apply|filter|reduce|aggregate|@>|<@|&&|<->|<=>)$',
)
const structFunction = /^(struct_(?!pack$)\w+|unnest|unlist)$/
const lengthFunction = /^(len|length|array_length|cardinality)$/
const textFunction = /^(\|\||concat(_ws)?|!?~~\*?|regexp_\w+|starts_with|ends_with|prefix|suffix)$/
const containerFunction = /^(list|array_agg|list_value|struct_pack|row)$/
/** Their result has some of the items of their first argument. */
const subsetFunction = /^((list_|array_)?filter|(list|array)_(reverse|slice)|array_pop_\w+)$/
const transformFunction = /^((list|array)_(transform|apply)|apply)$/
const concatFunction = /^(\|\||(list|array)_(con)?cat)$/
const appendFunction = /^(list|array)_(append|prepend|push_back|push_front)$/
const orderFunction = /^(min|max|least|greatest|median|(approx_|reservoir_)?quantile\w*)$/
const argFunction = /^(arg_?(min|max)(_null)?|(min|max)_by)$/
/** These return one of the values of their first argument. */
const selectingFunction = /^(any_value|arbitrary|first|last|(first|last|nth)_value)$/

/** Rewrites the arguments of a function, a window function or a slice. @returns the field that its result is */
export function visitCall(visitor: Visitor, node: Node, scope: Scope): Field | undefined {
  // As in `tags.len()`.
  const receiver = pathOf(node).slice(0, -1)
  if (resolve(scope, receiver)?.column.field !== undefined)
    replace(node, call => ({
      ...functionCall(call['function_name'] as string),
      arguments: [{ expression: columnRef(...receiver) }, ...((call['arguments'] ?? []) as Node[])],
    }))
  const name = (pathOf(node).at(-1) ?? 'list_slice').toLowerCase()
  const operands = (node['children'] as Node[] | undefined) ?? argumentsOf(node)
  const [first, second, third] = operands
  const { arguments: _, children: __, orders, order_bys, arg_orders, partitions, ...rest } = node
  visitor.visitAll([orders, order_bys, arg_orders], scope, 'order')
  visitor.visitAll(partitions, scope, 'group')
  visitor.visitAll(Object.values(rest), scope, 'compute')
  if (first === undefined) return undefined
  if (name === 'nullif' && second !== undefined && visitor.mayBeField(first, scope)) {
    replace(node, nullifAsCase)
    return visitor.fieldOf(node, scope)
  }
  if (name === 'ifnull') return visitor.either(node, operands, scope)
  if (name === 'if' || name === 'lag' || name === 'lead') {
    visitor.visitAll(name === 'if' ? first : second, scope, 'compute')
    return visitor.either(
      node,
      [name === 'if' ? second : first, third].filter(each => each !== undefined),
      scope,
    )
  }
  if (selectingFunction.test(name) || (argFunction.test(name) && third === undefined)) {
    visitor.visitAll(second, scope, argFunction.test(name) ? 'order' : 'compute')
    return visitor.visit(first, scope, 'copy')
  }
  if (jsonExtraction.test(name)) {
    visitor.visitJsonOperand(first, scope, name === 'json_type' ? undefined : second)
    visitor.visitAll(operands.slice(1), scope, 'compute')
    return undefined
  }
  const useAt = (i: number): Use | undefined => {
    if (jsonFunction.test(name)) return name.endsWith('_object') && i % 2 === 0 ? 'compute' : 'json'
    if (name === 'count') return node['distinct'] === true ? 'group' : 'copy'
    return orderFunction.test(name) || (argFunction.test(name) && i === 1) ? 'order' : undefined
  }
  if (operands.every((_, i) => useAt(i) === undefined))
    return visitOperands(visitor, { node, name, operands }, scope)
  for (const [i, operand] of operands.entries())
    visitor.visit(operand, scope, useAt(i) ?? 'compute')
  return undefined
}

interface Call {
  readonly node: Node
  readonly name: string
  readonly operands: readonly Node[]
}

/** A list of objects becomes a list of JSON values where that is enough, so that its items stay as they are. */
function visitOperands(visitor: Visitor, call: Call, scope: Scope): Field | undefined {
  const { converter } = visitor
  const { node, name, operands } = call
  const isLambda = (operand: Node, i: number): boolean =>
    operand.class === 'LAMBDA' && i > 0 && listFunction.test(name)
  const isExtended =
    visitor.isAssigned(node) && (concatFunction.test(name) || appendFunction.test(name))
  if (isExtended) visitor.markAssigned(operands.filter(each => each.class === 'FUNCTION'))
  const isKey = operands.map(operand => converter.isGroupKey(operand))
  const fields = operands.map((operand, i) =>
    isLambda(operand, i) ? undefined : visitor.fieldOf(operand, scope),
  )
  const [list, field] = [operands[0] as Node, fields[0]]
  if (lengthFunction.test(name) && field !== undefined && typeOfField(field) === 'array') {
    converter.length(list, field)
    replace(node, () => list)
    return undefined
  }
  const isText = name === '||' && operands.some(operand => visitor.textOf(operand) !== undefined)
  if (isExtended && !isText && fields.some(each => converter.hasNestedItems(each))) {
    const listAt = name.endsWith('prepend') ? 1 : 0
    for (const [i, operand] of operands.entries()) {
      const own = fields[i] && converter.convert(operand, fields[i], 'copy')
      if (own?.isJson !== true) replace(operand, value => functionCall('to_json', value))
      if (concatFunction.test(name) || i === listAt) replace(operand, json => cast(json, 'JSON[]'))
    }
    return undefined
  }
  const keepsItems =
    (subsetFunction.test(name) || (transformFunction.test(name) && visitor.isAssigning)) &&
    converter.hasNestedItems(field)
  const items = keepsItems ? converter.toJsonList(list, field as Field) : undefined
  for (const [i, operand] of operands.entries()) {
    const own = fields[i]
    if (isLambda(operand, i)) visitLambda(visitor, operand, scope, items)
    if (own === undefined || (i === 0 && keepsItems)) continue
    if (node['distinct'] === true) converter.group(own)
    const use = useOf(visitor, call, i, own)
    converter.convert(operand, own, use === 'text' && isKey[i] ? 'compute' : use)
  }
  if (!keepsItems || !subsetFunction.test(name)) return undefined
  replace(node, subset => functionCall('to_json', subset))
  return { ...(field as Field), declared: field?.declared && 'inside' }
}

function useOf(visitor: Visitor, { name, operands }: Call, i: number, field: Field): Use {
  const isForNested = [listFunction, structFunction, lengthFunction].some(each => each.test(name))
  const isJoin = /^(\|\||concat)$/.test(name)
  const isPlain = !isForNested && !isJoin && name !== 'typeof' && !containerFunction.test(name)
  if (isPlain && field.declared === 'column') return 'compute'
  const type = typeOfField(field)
  const nested =
    visitor.isAssigning && !/^un(nest|list)$|contains|has|position|to_string/.test(name)
      ? 'edit'
      : 'nested'
  // The objects of a file have always been structs here, and those of a topic JSON.
  if (containerFunction.test(name) && /^(object|array)$/.test(type))
    return field.origins().every(({ inference }) => inference.relation.file) ? 'nested' : 'compute'
  if (type === 'array' && !isPlain)
    return isJoin && operands.some(each => visitor.textOf(each) !== undefined) ? 'compute' : nested
  if (type === 'object') return structFunction.test(name) || name === 'typeof' ? nested : 'compute'
  if (isForNested && i === 0 && !/^(len|length|contains|list_slice)$/.test(name)) return nested
  return textFunction.test(name) ? 'text' : 'compute'
}

function visitLambda(visitor: Visitor, node: Node, scope: Scope, items?: Field): void {
  const lhs = node['lhs'] as Node
  const columns = (lhs.class === 'COLUMN_REF' ? [lhs] : argumentsOf(lhs)).map((parameter, i) => ({
    name: String((parameter['column_names'] as string[] | undefined)?.[0]),
    field: i === 0 ? items : undefined,
  }))
  visitor.visit(node['expr'] as Node, innerScope(scope, { tables: [], columns }), 'copy')
}
