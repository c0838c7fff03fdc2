// Finds the filters of a simple statement's scan in its generic plan, so that DuckDB need not optimize it for its
// values. They have the form in which the optimizer would have pushed them into the scan (pushdown.ts).

import { keyCheckOf, scalarConversion } from '../session/conversions.ts'
import type { GenericPlan } from './generic-plan.ts'
import { columnAt, type Expression, type Operator, type TableFilter } from './pushdown.ts'
import type { TypedRelation } from './relations.ts'
import { ctesOf, type Node, nodesOf } from './syntax/nodes.ts'

const comparison = /^COMPARE_(EQUAL|IN|(LESS|GREATER)THAN(OREQUALTO)?)$/
const lowerCaseUuid = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/

/** @returns undefined if the optimizer might narrow a scan further */
export function genericScansOf(
  { operators, tree, values }: GenericPlan,
  relations: readonly TypedRelation[],
): Operator[] | undefined {
  const [scan, second] = operators.filter(({ node }) => node.function_data?.table !== undefined)
  const relation = relations.find(({ name }) => name === scan?.node.function_data?.table)
  if (scan === undefined || second !== undefined || relation === undefined) return undefined
  const mayNarrow = (node: Node): boolean =>
    /^(JOIN|SUBQUERY|MERGE_QUERY_NODE|SET_OPERATION_NODE|PIVOT)$/.test(node.type ?? '') ||
    (node['having'] ?? node['qualify'] ?? node['sample'] ?? ctesOf(node)[0]) !== undefined ||
    (node.type === 'ORDER_MODIFIER' &&
      !relation.isTable &&
      (node['orders'] as Node[] | undefined)?.[0] !== undefined)
  if (nodesOf(tree).some(mayNarrow)) return undefined

  const filters: { key: number; value: TableFilter }[] = []
  let isComplete = true
  let hasKeys = false
  const { parent } = scan
  for (const condition of (parent?.node.type === 'LOGICAL_FILTER' && parent.node.expressions) ||
    []) {
    const { type, children: [column, ...operands] = [] } = condition
    const isSimple =
      comparison.test(type) &&
      column?.type === 'BOUND_REF' &&
      operands.every(({ identifier }) => identifier !== undefined)
    const name = isSimple ? columnAt(scan.node, column.index ?? -1) : undefined
    const isKey = name === '_key' || (name !== undefined && name === relation.key?.name)
    if (name !== undefined && !isKey && !/^_(partition|offset|timestamp)$/.test(name)) continue
    const constants = operands.flatMap(operand => constantOf(operand, values) ?? [])
    if (!isSimple || constants.length < operands.length) {
      isComplete = false
      continue
    }
    hasKeys ||= isKey && /EQUAL$|IN$/.test(type)
    const [constant] = constants
    const value =
      type === 'COMPARE_IN' || constant === undefined
        ? { filter_type: 'IN_FILTER', values: constants }
        : { filter_type: 'CONSTANT_COMPARISON', comparison_type: type, constant }
    filters.push({ key: column.index as number, value })
  }
  if (!isComplete && !(hasKeys && relation.isTable)) return undefined
  return [{ node: { ...scan.node, table_filters: { filters } }, parent: undefined }]
}

/** Undefined unless the operand is a parameter whose value is spelled as a key of its type. */
function constantOf({ identifier, return_type: type }: Expression, values: readonly string[]) {
  const value = values[Number(identifier) - 1]
  if (value === undefined || type === undefined) return undefined
  const { id } = type
  const isCanonical =
    id === 'UUID'
      ? lowerCaseUuid.test(value)
      : id === 'VARCHAR' ||
        (/INT/.test(id) && keyCheckOf(id, scalarConversion(id))?.(value) === true)
  return isCanonical ? { type, value } : undefined
}
