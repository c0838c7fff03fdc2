// Converts the operands of a comparison, so that fields, JSON and times in strings are compared by their values.

import {
  argumentsOf,
  cast,
  comparedArrayOf,
  itemRef,
  listTransform,
  type Node,
  positionRef,
  replace,
  selectFrom,
} from '../syntax/nodes.ts'
import { canonicalCall } from './canonical-json.ts'
import {
  type FieldScope,
  lineageOf,
  mergeLineages,
  type ScopeColumn,
  setLineage,
  withLineage,
} from './lineage.ts'
import { jsonKeyCall, needsSortKey, sortKey } from './sort-keys.ts'
import { compareTimes, isEquality, replaceByTimeKeys } from './times/compare-times.ts'
import { isInside, isMixedJson } from './typed-fields.ts'
import type { Visitor } from './visitor.ts'

/** For a comparison, `BETWEEN` or `IN`. */
export function visitComparison(
  visitor: Visitor,
  node: Node,
  operands: readonly Node[],
  scope: FieldScope,
): void {
  const { converter } = visitor
  const fields = operands.map(operand => visitor.fieldOf(operand, scope))
  const isEqual = isEquality(node.type)
  const nonText = operands.filter((operand, i) => visitor.isNonText(operand, fields[i], scope))
  const hasNonText = nonText.length > 0
  const hasNested = operands.some(isNestedLiteral)
  // A string with its quotes can only be meant for JSON.
  const hasJsonString = operands.some(operand => /^".*"$/s.test(visitor.textOf(operand) ?? ''))
  const use = hasNested ? 'nested' : isEqual ? 'compute' : hasNonText ? 'compare' : 'order'
  let hasJson = false
  for (const [i, field] of fields.entries()) {
    if (field === undefined || (hasJsonString && field.isJson && isInside(field.origins()))) {
      continue
    }
    if (isEqual && fields.every(isMixedJson)) converter.group({ field })
    hasJson = converter.convert(operands[i] as Node, field, use)?.isJson === true || hasJson
  }
  const merged = mergeLineages(operands.map(lineageOf))
  const isContainer = (merged.items ?? merged.members) !== undefined
  if (isContainer && isEqual) for (const operand of operands) converter.group(lineageOf(operand))
  const replaceAll = (by: (operand: Node) => Node): void => {
    for (const operand of operands) replace(operand, by)
  }
  if (hasJson && isEqual && !hasNonText) replaceAll(value => canonicalCall(cast(value, 'JSON'), {}))
  else if ((hasJson || merged.isJson) && !isEqual && !hasNonText) {
    replaceAll(value => jsonKeyCall(cast(value, 'JSON'), {}))
  } else if (isContainer && !isEqual && operands.some(each => each['function_name'] !== 'row')) {
    if (needsSortKey(merged)) replaceAll(value => sortKey(value, merged))
  } else {
    for (const operand of nonText) setLineage(operand, { ...lineageOf(operand), isNonText: true })
    compareTimes(node, operands, each => visitor.textOf(each))
  }
}

/** For `IN`, `ANY` and `ALL` with a subquery that has these columns. */
export function visitQuantified(
  visitor: Visitor,
  node: Node,
  columns: readonly ScopeColumn[],
  scope: FieldScope,
): void {
  const { converter } = visitor
  const [child, isEqual] = [node['child'] as Node, isEquality(node['comparison_type'])]
  for (const column of columns) converter.group(column)
  visitor.visit(child, scope, isEqual ? 'group' : 'order')
  const values =
    child['function_name'] === 'row' && columns.length > 1 ? argumentsOf(child) : [child]
  const items = values.map((_, i) => withLineage(positionRef(i + 1), columns[i]))
  for (const [i, item] of items.entries()) {
    const pair = [values[i] as Node, item]
    for (const each of pair.every(each => lineageOf(each).field?.isJson) ? [] : pair) {
      converter.mixedToText(each)
    }
    replaceByTimeKeys(pair, isEqual, each => visitor.textOf(each))
  }
  if (items.every(item => item.class === 'POSITIONAL_REFERENCE')) return
  // The type of a PostgreSQL client's array would otherwise follow from the comparison.
  const array = comparedArrayOf(node)
  if (array !== undefined) replace(array, list => cast(list, 'VARCHAR[]'))
  replace((node['subquery'] as Node)['node'] as Node, query => selectFrom(items, query))
}

/** For a function that searches a list for a value, or for the items of another list. Both have been visited. */
export function compareItems(visitor: Visitor, operands: readonly Node[]): void {
  const values = operands.map(operand => {
    const { items } = lineageOf(operand)
    return items === undefined ? operand : withLineage(itemRef(), items)
  })
  if (!replaceByTimeKeys(values, true, each => visitor.textOf(each))) return
  for (const [i, operand] of operands.entries()) {
    if (values[i] !== operand)
      replace(operand, list => listTransform(list, () => values[i] as Node))
  }
}

export function isNestedLiteral({ function_name, type, type_expr }: Node): boolean {
  const name = String(function_name ?? (type_expr as Node | undefined)?.['type_name'])
  return type === 'ARRAY_CONSTRUCTOR' || /^(list|struct|list_value|struct_pack|row)$/i.test(name)
}
