// What each of DuckDB's functions needs of a field that it gets as an argument.

import { sqlError } from '../../session/errors.ts'
import { unnestsAsJson } from '../file-objects.ts'
import { callScope } from '../lineage/aliases.ts'
import { lambdaScope, resolveColumn } from '../lineage/scope.ts'
import {
  argumentsOf,
  cast,
  columnRef,
  constant,
  functionCall,
  type Node,
  nullifAsCase,
  pathOf,
  replace,
  stringOf,
} from '../syntax/nodes.ts'
import {
  appendFunction,
  argFunction,
  concatFunction,
  resultLineage,
  transformFunction,
} from './call-lineage.ts'
import { compareItems } from './comparisons.ts'
import { type Field, type FieldScope, type Lineage, lineageOf, setLineage } from './lineage.ts'
import { replaceBySortKey, sortDistinctValues, sortInCall, sortInClauses } from './sort-keys.ts'
import { convertToTime, hasTimes } from './times/time-fields.ts'
import { isInside, nameOf, typeOfField, type Use } from './typed-fields.ts'
import type { Visitor } from './visitor.ts'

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
const orderFunction = /^(min|max|least|greatest|median|(approx_|reservoir_)?quantile\w*)$/
const searchFunction =
  /^((list_|array_)?contains|(list|array)_(has(_any|_all)?|position|indexof)|&&|@>|<@)$/
const setFunction =
  /^((list|array)_(distinct|unique|intersect)|mode|histogram|approx_count_distinct)$/
const timeFunction = new RegExp(
  '^([-+]|date_?(trunc|part|diff|sub|add)|time_bucket|timezone|strftime|age|epoch(_[mun]s)?|last_day|julian|' +
    '(iso)?year|quarter|month(name)?|week(day|ofyear)?|yearweek|day(name|of\\w+)?|isodow|hour|minute|' +
    '(milli|micro)?second|decade|century|quantile_cont)$',
)
const numericFunction = /^([-+*/%]|sum|avg|mean|round|abs|floor|ceil|stddev\w*)$/
/** These return one of the values of their first argument. */
const selectingFunction = /^(any_value|arbitrary|first|last|(first|last|nth)_value)$/

/** Rewrites the arguments of a function, a window function or a slice. @returns the field that its result is */
export function visitCall(visitor: Visitor, node: Node, outer: FieldScope): Field | undefined {
  const scope = callScope(outer, node)
  // As in `tags.len()`.
  const receiver = pathOf(node).slice(0, -1)
  const { field, strings, items } = resolveColumn(scope, receiver)?.column ?? {}
  if ((field ?? strings ?? items) !== undefined) {
    replace(node, call => ({
      ...functionCall(call['function_name'] as string),
      arguments: [{ expression: columnRef(...receiver) }, ...((call['arguments'] ?? []) as Node[])],
    }))
  }
  const [list, aggregate = {}] = argumentsOf(node)
  if (
    /^(list_|array_)?aggr(egate)?$/.test(String(node['function_name'])) &&
    /^(min|max)$/.test(stringOf(aggregate) ?? '')
  ) {
    replace(node, () => functionCall(`list_${stringOf(aggregate)}`, list as Node))
  }
  const name = (pathOf(node).at(-1) ?? 'list_slice').toLowerCase()
  const operands = (node['children'] as Node[] | undefined) ?? argumentsOf(node)
  const [first, second, third] = operands
  const { arguments: _, children: __, orders, order_bys, arg_orders, partitions, ...rest } = node
  visitor.visitAll([orders, order_bys, arg_orders], scope, 'order')
  visitor.visitAll(partitions, scope, 'group')
  visitor.visitAll(Object.values(rest), scope, 'compute')
  const isSortedAfter = sortInClauses(node, name)
  if (first === undefined) return setLineage(node, resultLineage(node, name, operands))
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
  const call = { node, name, operands }
  const result = visitArguments(visitor, call, scope)
  if (result !== undefined) return setLineage(node, result)
  setLineage(node, resultLineage(node, name, operands))
  convertArguments(visitor, call)
  sortInCall(node, name)
  if (isSortedAfter) sortDistinctValues(node, name)
  return lineageOf(node).field
}

/** Rewrites visited arguments that are strings, plain JSON, or containers with JSON. */
function convertArguments(visitor: Visitor, { node, name, operands }: Call): void {
  const [first = {}, second] = operands
  if (argFunction.test(name) && second !== undefined) replaceBySortKey(second)
  const isSearch = searchFunction.test(name) && lineageOf(first).items !== undefined
  for (const operand of operands) {
    const { strings, field, isJson } = lineageOf(operand)
    if (node['distinct'] === true || isSearch || setFunction.test(name)) {
      visitor.converter.group(lineageOf(operand))
    }
    if (timeFunction.test(name)) convertToTime(operand, strings)
    if (numericFunction.test(name) && strings?.origins().length && !hasTimes(strings)) {
      throw sqlError(
        'undefinedFunction',
        `${nameOf(strings.origins())} is read as text, but ${name} needs numbers`,
        'cast numbers in quotes with ::double, ::decimal(18,2) or try_cast()',
      )
    }
    if ((isJson || field?.isJson) && !isSearch && /^(upper|lower|contains|strlen)$/.test(name)) {
      replace(operand, json => functionCall('json_extract_string', json, constant('$')))
    }
  }
  const searchesList = /_any|_all|[&@]/.test(name)
  if (isSearch && searchesList === (lineageOf(second).items !== undefined))
    compareItems(visitor, operands)
}

/** @returns the lineage of the result, if it has rewritten the call itself */
function visitArguments(visitor: Visitor, call: Call, scope: FieldScope): Lineage | undefined {
  const { node, name, operands } = call
  const [first = {}, second] = operands
  if (selectingFunction.test(name) || argFunction.test(name)) {
    visitor.visitAll(operands.slice(1), scope, argFunction.test(name) ? 'order' : 'compute')
    return void visitor.visit(first, scope, 'copy')
  }
  // A string in a column of strings and objects is not valid JSON by itself.
  if (name === 'json_valid') {
    const field = visitor.fieldOf(first, scope)
    if (field && !field.declared && !isInside(field.origins())) visitor.converter.mixedToText(first)
    return undefined
  }
  if (jsonExtraction.test(name)) {
    visitor.visitJsonOperand(first, scope, name === 'json_type' ? undefined : second)
    visitor.visitAll(operands.slice(1), scope, 'compute')
    return undefined
  }
  const useAt = (i: number): Use | undefined => {
    if (jsonFunction.test(name)) return name.endsWith('_object') && i % 2 === 0 ? 'compute' : 'json'
    if (name === 'count') return node['distinct'] === true ? 'group' : 'copy'
    return orderFunction.test(name) ? 'order' : undefined
  }
  if (operands.every((_, i) => useAt(i) === undefined)) return visitOperands(visitor, call, scope)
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
function visitOperands(visitor: Visitor, call: Call, scope: FieldScope): Lineage | undefined {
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
    return {}
  }
  const isText = name === '||' && operands.some(operand => visitor.textOf(operand) !== undefined)
  if (isExtended && !isText && fields.some(each => converter.hasNestedItems(each))) {
    const listAt = name.endsWith('prepend') ? 1 : 0
    for (const [i, operand] of operands.entries()) {
      const own = fields[i] && converter.convert(operand, fields[i], 'copy')
      if (own?.isJson !== true) replace(operand, value => functionCall('to_json', value))
      if (concatFunction.test(name) || i === listAt) replace(operand, json => cast(json, 'JSON[]'))
    }
    return {}
  }
  const isJsonUnnest =
    /^un(nest|list)$/.test(name) &&
    operands.length === 1 &&
    unnestsAsJson(field, converter.isStored)
  const keepsItems =
    (isJsonUnnest ||
      subsetFunction.test(name) ||
      (transformFunction.test(name) && visitor.isAssigning)) &&
    converter.hasNestedItems(field)
  if (keepsItems) converter.toJsonList(list, field as Field)
  for (const [i, operand] of operands.entries()) {
    const own = fields[i]
    if (isLambda(operand, i)) {
      visitLambda(visitor, operand, scope, lineageOf(list).items, name.endsWith('reduce'))
    }
    if (own === undefined || (i === 0 && keepsItems)) continue
    if (node['distinct'] === true) converter.group({ field: own })
    const use = useOf(visitor, call, i, own)
    converter.convert(operand, own, use === 'text' && isKey[i] ? 'compute' : use)
  }
  if (name === 'flatten' || (/^un(nest|list)$/.test(name) && operands.length > 1)) {
    converter.convertInside(list)
  }
  if (!keepsItems || !subsetFunction.test(name)) return undefined
  replace(node, subset => functionCall('to_json', subset))
  return { field: { ...(field as Field), declared: field?.declared && 'inside' } }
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
  const isItem = containerFunction.test(name) || (/^struct_(insert|update)$/.test(name) && i > 0)
  const isAlone =
    name !== 'list_value' ||
    operands.every(
      each =>
        lineageOf(each).field?.isJson === field.isJson &&
        typeOfField(lineageOf(each).field as Field) === type,
    )
  if (isItem && type === 'mixed' && isAlone) return 'copy'
  if (isItem && /^(object|array)$/.test(type)) return 'compute'
  // The length of its text would be wrong for the arrays.
  if (
    lengthFunction.test(name) &&
    type === 'mixed' &&
    field.origins().some(({ shape }) => shape.kinds.has('array'))
  ) {
    return nested
  }
  if (type === 'array' && !isPlain)
    return isJoin && operands.some(each => visitor.textOf(each) !== undefined) ? 'compute' : nested
  if (type === 'object') return structFunction.test(name) || name === 'typeof' ? nested : 'compute'
  if (isForNested && i === 0 && !/^(len|length|contains|list_slice)$/.test(name)) return nested
  return textFunction.test(name) ? 'text' : 'compute'
}

function visitLambda(
  visitor: Visitor,
  node: Node,
  scope: FieldScope,
  items: Lineage | undefined,
  isReduce: boolean,
): void {
  const inner = lambdaScope(scope, node, (name, i) => ({
    ...(i === 0 || (i === 1 && isReduce) ? items : {}),
    name,
  }))
  visitor.visit(node['expr'] as Node, inner, 'copy')
}
