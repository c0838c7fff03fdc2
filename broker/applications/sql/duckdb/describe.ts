// Finds the types of a statement's parameters and columns without running it.

import type { DuckDBPreparedStatement } from '@duckdb/node-api'
import type { SqlColumn } from '../../../../wire/sql.ts'
import { sqlError } from '../session/errors.ts'
import type { Execution } from '../session/messages.ts'
import { withPrepared } from './duckdb.ts'
import { DuckDBTypeId, StatementType } from './duckdb-api.ts'
import { literalOf, withoutGaps } from './parameters.ts'
import { emit } from './parent.ts'
import { columnsOf, typeName } from './results.ts'
import {
  comparedArrayOf,
  isWrite,
  type Node,
  nodesOf,
  parameterIndexOf,
  replace,
} from './syntax/nodes.ts'
import { parse, render, rewrite, template } from './syntax/tree.ts'
import { expectedTypesOf } from './untyped.ts'

/** As in PostgreSQL's protocol. */
const parametersMax = 65_535

/** Sends the columns, if it has a result set. @returns the type of each parameter, or `UNKNOWN` */
export async function describeStatement(execution: Execution): Promise<string[]> {
  const { indexes, renumbered } = withoutGaps(execution.text)
  const invalid = indexes.find(index => index < 0 || index >= parametersMax)
  if (invalid !== undefined)
    throw sqlError('undefinedParameter', `there is no parameter $${invalid + 1}`)
  const types = Array.from({ length: (indexes.at(-1) ?? -1) + 1 }, () => 'UNKNOWN')
  const { isQuery, columns } = await withPrepared(renumbered, prepared => {
    for (const [i, index] of indexes.entries())
      if (prepared.parameterTypeId(i + 1) !== DuckDBTypeId.INVALID)
        types[index] = typeName(prepared.parameterType(i + 1))
    // While the type of one parameter is unknown, DuckDB knows no column either.
    const isTyped = prepared.columnTypeId(0) !== DuckDBTypeId.INVALID
    return { isQuery: isQueryType(prepared), columns: isTyped ? columnsOf(prepared) : undefined }
  })
  const isUntyped = indexes.some(index => types[index] === 'UNKNOWN')
  const isComplete = columns !== undefined && !isUntyped && execution.values.length === 0
  const tree = isComplete && isQuery ? undefined : await parse(execution.text)
  if (tree !== undefined && isUntyped) await inferParameters(tree, types)
  if (tree !== undefined && isWrite(tree) && !(tree['returning_list'] as Node[])?.length)
    return types
  // Only an EXPLAIN has no tree.
  const explained = ['explain_key', 'explain_value'].map(name => ({ name, type: 'VARCHAR' }))
  const guessed = tree && !isComplete ? await guessColumns(execution, types) : undefined
  emit({ type: 'columns', columns: guessed ?? columns ?? explained })
  return types
}

function isQueryType({ statementType }: DuckDBPreparedStatement): boolean {
  if (statementType === StatementType.MULTI)
    throw sqlError(
      'featureNotSupported',
      'the columns of this PIVOT depend on the data',
      'list them: ON column IN (…)',
    )
  return statementType === StatementType.SELECT || statementType === StatementType.EXPLAIN
}

/** Fills in the `types` that are unknown. */
async function inferParameters(tree: Node, types: string[]): Promise<void> {
  const nodes = [...nodesOf(tree)]
  const parameters = nodes.filter(node => node.class === 'PARAMETER')
  const expected = (await expectedTypesOf(tree, parameters, [])).types
  const arrays = nodes.map(comparedArrayOf).filter(array => array !== undefined)
  for (const [node, type] of [...expected, ...arrays.map(each => [each, 'VARCHAR[]'] as const)]) {
    const index = parameterIndexOf(node) ?? -1
    if (types[index] === 'UNKNOWN') types[index] = type
  }
}

/** A parameter without a value or a type is taken for a string, or where that does not bind, for null. */
function guessColumns({ text, values }: Execution, types: readonly string[]): Promise<SqlColumn[]> {
  const columnsWith = async (unknown: string): Promise<SqlColumn[]> => {
    const tree = (await parse(text)) as Node
    const templates = new Map<string, () => Node>()
    const isTyped = await rewrite(tree, async () => {
      for (const node of Array.from(nodesOf(tree))) {
        const index = parameterIndexOf(node)
        if (index === undefined) continue
        const value = values[index] ?? null
        const type = types[index]
        let sql = type === 'UNKNOWN' ? unknown : placeholderOf(type ?? '')
        if (value !== null && typeof value !== 'string') sql = literalOf(value)
        if (!templates.has(sql)) templates.set(sql, await template(sql))
        replace(node, templates.get(sql) as () => Node)
      }
    })
    return withPrepared(isTyped ? await render(tree) : text, columnsOf)
  }
  return columnsWith("'$'").catch(() => columnsWith('null'))
}

/** Not null where it can be avoided, since a function of a null constant may lose its type. */
function placeholderOf(type: string): string {
  return /^(VARCHAR|BLOB|\w*INT|INTEGER|DOUBLE|FLOAT)$/.test(type)
    ? `'1'::${type}`
    : `null::${type}`
}
