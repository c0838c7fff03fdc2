// Finds the types of some expressions of a statement.
//
// One that depends on the statement becomes `coalesce(x, NULL)`, which has the type of `x` and a location in the bound
// plan. These all have the same text, so that an item of the select list still matches its twin in GROUP BY. DuckDB
// would fold a constant, so constants are bound in a query of their own.

import type { DuckDBPreparedStatement } from '@duckdb/node-api'
import type { SqlParameter } from '../../../../../wire/sql.ts'
import { sideConnection, withPrepared } from '../duckdb.ts'
import { DuckDBTypeId } from '../duckdb-api.ts'
import { isStatementError } from '../duckdb-errors.ts'
import { nameOf } from '../marker-casts.ts'
import { withLiterals } from '../parameters.ts'
import { typeName } from '../results.ts'
import { boundPlanJson } from '../serialized-plan.ts'
import {
  argumentsOf,
  constant,
  functionCall,
  mapTree,
  type Node,
  nodesOf,
  nullLiteral,
  parameterIndexOf,
  replace,
  selectOf,
} from '../syntax/nodes.ts'
import { render } from '../syntax/tree.ts'
import { boundNodesOf, boundTypeOf } from '../types/bound-plan.ts'
import { functionNameOf } from './translation.ts'

const probeCall = /logloom_probe_(\d+)(?=\()/g

export class OperandProbe {
  private readonly values: readonly SqlParameter[]
  private readonly constants = new Map<number, Node>()
  private isMarked = false

  /** @param values a missing one is null */
  constructor(values: readonly SqlParameter[]) {
    this.values = new Proxy(values, { get: (all, index) => all[Number(index)] ?? null })
  }

  /** Asks for the type of an expression, which it may wrap. */
  add(id: number, operand: Node): void {
    const isOpen = ({ class: kind = '' }: Node): boolean =>
      /^(COLUMN_REF|POSITIONAL_REFERENCE|SUBQUERY|STAR|DEFAULT)$/.test(kind)
    if (nodesOf(operand).some(each => isOpen(each) || each.type === 'GROUPING_FUNCTION')) {
      this.isMarked = true
      // A cast that changes nothing would give its own location to the outer call.
      replace(operand, copy => ({
        class: 'OPERATOR',
        type: 'OPERATOR_COALESCE',
        children: [functionCall(`logloom_probe_${id}`, copy, nullLiteral()), nullLiteral()],
      }))
    } else this.constants.set(id, structuredClone(operand))
  }

  /** @returns the types by id, as DuckDB names them; undefined if the statement does not bind */
  async run(statement: Node): Promise<Map<number, string> | undefined> {
    const types = this.isMarked
      ? await markedTypes(await this.textOf(statement))
      : new Map<number, string>()
    if (types === undefined || this.constants.size === 0) return types
    const text = await this.textOf(selectOf([...this.constants.values()]))
    const ids = [...this.constants.keys()]
    const read = (prepared: DuckDBPreparedStatement): typeof types => {
      for (const [i, id] of ids.entries())
        if (prepared.columnTypeId(i) !== DuckDBTypeId.SQLNULL)
          types.set(id, typeName(prepared.columnType(i)))
      return types
    }
    return withPrepared(text, read, sideConnection).catch((error: unknown) => {
      // The statement itself reports those.
      if (!isStatementError(error)) throw error
      return undefined
    })
  }

  private async textOf(statement: Node): Promise<string> {
    // DuckDB would replace an operation on a null constant, and the marks in it, by a null.
    const isNull = (node: Node): boolean =>
      this.values[parameterIndexOf(node) ?? -1] === null && node.class === 'PARAMETER'
    const withoutNulls = mapTree(statement, (node, copy) => {
      if (node.class === 'CAST' && isNull(node['child'] as Node))
        return { ...node, child: constant('1') }
      // An untyped parameter takes the type of the other operand.
      const operands = /^[-+]$/.test(functionNameOf(node)) ? argumentsOf(node) : []
      const other = operands.some(isNull) ? operands.find(each => !isNull(each)) : undefined
      return other && copy(other)
    })
    return withLiterals(await render(withoutNulls), this.values)
  }
}

async function markedTypes(statement: string): Promise<Map<number, string> | undefined> {
  // Locations count bytes.
  const marked = Buffer.from(statement).toString('latin1')
  const ids = new Map<number, number>()
  const text = marked.replace(probeCall, (name, id: string, location: number) => {
    ids.set(location, Number(id))
    return 'coalesce'.padEnd(name.length)
  })
  const json = await boundPlanJson(Buffer.from(text, 'latin1').toString())
  const valid = json.replace(/("value":)-?(nan|inf\w*)/gi, '$1null')
  const { plans } = JSON.parse(valid) as { plans?: unknown[] }
  if (plans === undefined) return undefined
  const types = new Map<number, string>()
  for (const [node] of boundNodesOf(plans)) {
    const id = ids.get(node.query_location ?? -1)
    const type = boundTypeOf(node)
    if (id !== undefined && type !== undefined && node.type === 'OPERATOR_COALESCE')
      types.set(id, nameOf(type as Parameters<typeof nameOf>[0]) ?? type.id)
  }
  return types
}
