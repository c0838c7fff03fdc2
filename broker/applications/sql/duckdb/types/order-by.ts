// Gives each key of a query's ORDER BY its inferred type, or replaces it by a sort key.

import { isUnknown, resultColumn } from '../lineage/columns.ts'
import {
  columnRef,
  constant,
  integerOf,
  type Node,
  positionRef,
  replace,
  selectFrom,
  star,
} from '../syntax/nodes.ts'
import { type FieldScope, type ScopeColumn, withLineage } from './lineage.ts'
import { replaceBySortKey } from './sort-keys.ts'
import { typeOfField } from './typed-fields.ts'
import type { Visitor } from './visitor.ts'

type Order = Node & { expression: Node }

/** @param columns those of the query's result */
export function visitOrderBy(
  visitor: Visitor,
  query: Node,
  scope: FieldScope,
  columns: readonly ScopeColumn[],
): void {
  const modifiers = (query['modifiers'] ?? []) as Node[]
  const modifier = modifiers.find(({ type }) => type === 'ORDER_MODIFIER')
  if (modifier === undefined) return
  let orders = modifier['orders'] as Order[]
  const [first] = orders
  const isAll =
    first?.expression.class === 'STAR' &&
    first.expression['expr'] === undefined &&
    orders.length === 1
  if (isAll && !columns.some(isUnknown)) {
    orders = columns.map((_, i) => ({ ...first, expression: constant(i + 1) }))
  }
  const outputs = orders.map(({ expression }) => resultColumn(columns, expression))
  // These can be ordered only by the columns of their result, so an outer query computes the keys.
  const needsOuterQuery =
    query.type !== 'SELECT_NODE' ||
    outputs.some(column => column?.name === '' && column.expression === undefined) ||
    (query['aggregate_handling'] === 'FORCE_AGGREGATES' &&
      !modifiers.some(each => (each['distinct_on_targets'] as Node[] | undefined)?.length))
  const changes = orders.map(({ expression }, i) => {
    const column = outputs[i]
    if (column === undefined) {
      visitor.visit(expression, scope, 'order')
      return replaceBySortKey(expression)
    }
    const { field, name } = column
    const position = integerOf(expression)
    const reference = position === undefined ? columnRef(name) : positionRef(position)
    const key = withLineage(
      needsOuterQuery ? reference : structuredClone(column.expression ?? columnRef(name)),
      column,
    )
    const type = field === undefined || field.declared === 'column' ? 'null' : typeOfField(field)
    const isConverted =
      field !== undefined && type !== 'null' && !(isAll && type === 'mixed' && field.isJson)
    if (isConverted) {
      visitor.converter.convert(key, field, isAll && type !== 'mixed' ? 'keep' : 'order')
    }
    if (!replaceBySortKey(key) && !isConverted) return false
    replace(expression, () => key)
    return true
  })
  if (!changes.includes(true)) return
  modifier['orders'] = orders
  if (!needsOuterQuery) return
  const exclude_list = orders.flatMap(({ expression }, i) => {
    if (outputs[i] !== undefined || query.type !== 'SELECT_NODE') return []
    const alias = `logloom key ${i}`
    ;(query['select_list'] as Node[]).push({ ...expression, alias })
    replace(expression, () => columnRef(alias))
    return alias
  })
  const outer = modifiers.splice(modifiers.indexOf(modifier))
  replace(query, inner => ({
    ...selectFrom([{ ...star(), exclude_list }], inner),
    modifiers: outer,
  }))
}
