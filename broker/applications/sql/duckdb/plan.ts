// Finds out from DuckDB's plan which relations a statement writes, and what it can read of each.
//
// The plan is made on empty tables, because DuckDB tells a table function nothing about filters. Its format is no
// contract, so whatever is not understood counts as "reads everything".

import type { SqlParameter } from '../../../../wire/sql.ts'
import type { ScanFilter } from '../session/messages.ts'
import { options, query } from './duckdb.ts'
import { withoutFileScans } from './file-scans.ts'
import { withLiterals } from './parameters.ts'
import { filterOf, type Operator, type PlanNode } from './pushdown.ts'
import type { TypedRelation } from './relations.ts'
import { type Node } from './syntax/nodes.ts'

export interface Plan {
  /** False if DuckDB gave no plan for the unchanged statement. All relations are then read, and none is a target. */
  readonly isKnown: boolean
  /** The target of each of its writes. A `SELECT` can have some too, in its `WITH` clause. */
  readonly targets: readonly string[]
  /** By relation. There is no entry for those that it does not read. */
  readonly scans: ReadonlyMap<string, ScanFilter>
  /** The plan before optimization, the text that its locations refer to, and how to make a tree of that executable. */
  readonly bound?: { root: PlanNode; text: string; restore: (tree: Node) => void } | undefined
}

/**
 * These move filters and limits toward the scans. Others would draw conclusions from the empty tables, change what the
 * filters of a scan apply to, or make the plan impossible to serialize.
 */
const pushdownOptimizers = new Set([
  'expression_rewriter',
  'filter_pullup',
  'filter_pushdown',
  'cte_inlining',
  'cte_filter_pusher',
  'top_n',
])
const otherOptimizers = (await query('select name from duckdb_optimizers()'))
  .map(([name]) => name as string)
  .filter(name => !pushdownOptimizers.has(name))

export async function planOf(
  statement: string,
  values: readonly SqlParameter[],
  relations: readonly TypedRelation[],
): Promise<Plan> {
  const scans = new Map<string, ScanFilter>()
  const withValues = withLiterals(statement, values)
  const { text, restore } = await withoutFileScans(withValues)
  // Without relations, the plan is needed only for the implicit casts of strings.
  if (relations.length === 0 && text === withValues && !/['$]/.test(text))
    return { isKnown: true, targets: [], scans }
  const bound = await serializePlan(text, false)
  // A long VALUES list would take as long again.
  const hasScans = bound?.some(({ node }) => node.function_data?.table !== undefined) !== false
  const optimized = options.isPushdownDisabled || !hasScans ? undefined : await optimizedPlan(text)
  for (const relation of relations) {
    const isScan = ({ node }: Operator): boolean => node.function_data?.table === relation.name
    // The optimizer only narrows a scan: a relation whose scans it has removed is still not left empty.
    if (bound?.some(isScan) !== false)
      scans.set(relation.name, filterOf(relation, optimized?.filter(isScan) ?? []))
  }
  const targets = bound?.flatMap(({ node }) => node.table_info?.table ?? []) ?? []
  const root = bound?.[0]?.node
  return { isKnown: bound !== undefined, targets, scans, bound: root && { root, text, restore } }
}

async function optimizedPlan(text: string): Promise<Operator[] | undefined> {
  await query(`set disabled_optimizers = '${otherOptimizers.join()}'`)
  const operators = await serializePlan(text, true)
  await query('reset disabled_optimizers')
  return operators
}

/** @returns all operators, or undefined if the statement is invalid or its plan cannot be serialized */
async function serializePlan(text: string, optimize: boolean): Promise<Operator[] | undefined> {
  const rows = await query(`select json_serialize_plan($1::varchar, optimize := ${optimize})`, [
    text,
  ])
  // As numbers, constants would lose digits, and NaN and Infinity would not parse.
  const json = (rows.flat()[0] as string).replace(
    /("(?:value|upper|lower)":)(-?(?:\d[\d.eE+-]*|nan|inf(?:inity)?))/gi,
    '$1"$2"',
  )
  // It is empty if a constant is not UTF-8, like a BIT or a BIGNUM.
  const { plans } = JSON.parse(json || '{}') as { plans?: PlanNode[] }
  if (plans?.length !== 1) return undefined
  const operators: Operator[] = [{ node: plans[0] as PlanNode, parent: undefined }]
  for (const parent of operators)
    for (const node of parent.node.children ?? []) operators.push({ node, parent })
  return operators
}
