// Has DuckDB plan a statement on the empty tables of the execution's relations, with `json_serialize_plan`.

import { bindingKeyOf, requireDeclaredTables, requireTransaction } from './catalog.ts'
import { connection, query, sideConnection } from './duckdb.ts'
import { Memo, textBytes } from './memo.ts'
import type { Operator, PlanNode } from './pushdown.ts'
import { type Bound, boundNodesOf, type Role } from './types/bound-plan.ts'

/** A plan before optimization. */
export interface BoundPlan {
  /** Parents first. */
  readonly operators: readonly Operator[]
  readonly nodes: readonly (readonly [Bound, Role])[]
  /** The statement that its locations refer to. */
  readonly text: string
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

const boundPlans = new Memo('plans', textBytes)

/** The plan before optimization, or an `error_message`. */
export function boundPlanJson(text: string): Promise<string> {
  return boundPlans.getOrCompute(bindingKeyOf(text), async () => {
    await requireDeclaredTables()
    return serialize('skip_null := true', text)
  })
}

/** @returns undefined if the statement is invalid or its plan cannot be serialized */
export async function boundPlanOf(text: string): Promise<BoundPlan | undefined> {
  const operators = operatorsOf(await boundPlanJson(text))
  return operators && { operators, nodes: boundNodesOf(operators[0]?.node), text }
}

/** The optimizer evaluates now(), so the plan is not kept, and shares a transaction with the execution. */
export async function optimizedPlanOf(text: string): Promise<Operator[] | undefined> {
  await requireTransaction(connection)
  await requireDeclaredTables()
  await query(`set disabled_optimizers = '${otherOptimizers.join()}'`, [])
  try {
    return operatorsOf(await serialize('optimize := true', text))
  } finally {
    // The setting is global, and an error would have aborted the execution's transaction.
    await query('reset disabled_optimizers', [], sideConnection)
  }
}

async function serialize(options: string, text: string): Promise<string> {
  const rows = await query(`select json_serialize_plan($1::varchar, ${options})`, [text])
  // It is empty if a constant is not UTF-8, like a BIT or a BIGNUM.
  return (rows[0]?.[0] as string) || '{}'
}

function operatorsOf(serialized: string): Operator[] | undefined {
  // As numbers, constants would lose digits, and NaN and Infinity would not parse.
  const json = serialized.replace(
    /("(?:value|upper|lower)":)(-?(?:\d[\d.eE+-]*|nan|inf(?:inity)?))/gi,
    '$1"$2"',
  )
  const { plans } = JSON.parse(json) as { plans?: PlanNode[] }
  if (plans?.length !== 1) return undefined
  const operators: Operator[] = [{ node: plans[0] as PlanNode, parent: undefined }]
  for (const parent of operators)
    for (const node of parent.node.children ?? []) operators.push({ node, parent })
  return operators
}
