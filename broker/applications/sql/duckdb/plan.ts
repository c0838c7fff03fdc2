// Finds out from DuckDB's plan which relations a statement writes, and what it can read of each.
//
// The plan is made on empty tables, because DuckDB tells a table function nothing about filters. Its format is no
// contract, so whatever is not understood counts as "reads everything".

import type { SqlParameter } from '../../../../wire/sql.ts'
import type { ScanFilter } from '../session/messages.ts'
import { options } from './duckdb.ts'
import { withoutFileScans } from './file-scans.ts'
import { genericPlanOf } from './generic-plan.ts'
import { genericScansOf } from './generic-scans.ts'
import { withLiterals } from './parameters.ts'
import { filterOf, type Operator } from './pushdown.ts'
import type { TypedRelation } from './relations.ts'
import { type BoundPlan, boundPlanOf, optimizedPlanOf } from './serialized-plan.ts'
import { type Node } from './syntax/nodes.ts'

export interface Plan {
  /** False if DuckDB gave no plan for the unchanged statement. All relations are then read, and none is a target. */
  readonly isKnown: boolean
  /** The target of each of its writes. A `SELECT` can have some too, in its `WITH` clause. */
  readonly targets: readonly string[]
  /** By relation. There is no entry for those that it does not read. */
  readonly scans: ReadonlyMap<string, ScanFilter>
  /** `restore` makes a tree of its text executable. */
  readonly bound?: (BoundPlan & { restore: (tree: Node) => void }) | undefined
}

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
  const generic = await genericPlanOf(statement, values)
  const plan = generic ?? (await boundPlanOf(text))
  const bound = plan?.operators
  // A long VALUES list would take as long again.
  const hasScans = bound?.some(({ node }) => node.function_data?.table !== undefined) !== false
  const optimized =
    options.isPushdownDisabled || !hasScans
      ? undefined
      : ((generic && genericScansOf(generic, relations)) ?? (await optimizedPlanOf(text)))
  for (const relation of relations) {
    const isScan = ({ node }: Operator): boolean => node.function_data?.table === relation.name
    // The optimizer only narrows a scan: a relation whose scans it has removed is still not left empty.
    if (bound?.some(isScan) !== false)
      scans.set(relation.name, filterOf(relation, optimized?.filter(isScan) ?? []))
  }
  const targets = bound?.flatMap(({ node }) => node.table_info?.table ?? []) ?? []
  return { isKnown: bound !== undefined, targets, scans, bound: plan && { ...plan, restore } }
}
