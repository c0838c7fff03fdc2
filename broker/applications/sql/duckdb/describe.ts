// Finds the types of a statement's parameters and columns without running it.

import type { DuckDBPreparedStatement } from '@duckdb/node-api'
import type { SqlColumn } from '../../../../wire/sql.ts'
import { sqlError } from '../session/errors.ts'
import { namesIn } from '../session/lexer.ts'
import type { Job } from '../session/messages.ts'
import { withPrepared } from './duckdb.ts'
import { DuckDBTypeId, StatementType } from './duckdb-api.ts'
import { literalOf, replaceParameters, withoutGaps } from './parameters.ts'
import { emit } from './parent.ts'
import { columnsOf, typeName } from './results.ts'

/** As in PostgreSQL's protocol. */
const parametersMax = 65_535

/** Sends the columns, if it has a result set. @returns the type of each parameter, or `UNKNOWN` */
export async function describeStatement(job: Job): Promise<string[]> {
  const { indexes, renumbered } = withoutGaps(job.text)
  const invalid = indexes.find(index => index < 0 || index >= parametersMax)
  if (invalid !== undefined)
    throw sqlError('undefinedParameter', `there is no parameter $${invalid + 1}`)
  const types = Array.from({ length: (indexes.at(-1) ?? -1) + 1 }, () => 'UNKNOWN')
  await withPrepared(renumbered, async prepared => {
    for (const [i, index] of indexes.entries())
      if (prepared.parameterTypeId(i + 1) !== DuckDBTypeId.INVALID)
        types[index] = typeName(prepared.parameterType(i + 1))
    if (!hasResultSet(prepared, job.text)) return
    // While the type of one parameter is unknown, DuckDB knows no column either.
    const isTyped = prepared.columnTypeId(0) !== DuckDBTypeId.INVALID && job.values.length === 0
    emit({
      type: 'columns',
      columns: isTyped ? columnsOf(prepared) : await guessColumns(job, types),
    })
  })
  return types
}

function hasResultSet({ statementType }: DuckDBPreparedStatement, text: string): boolean {
  if (statementType === StatementType.MULTI)
    throw sqlError(
      'featureNotSupported',
      'the columns of this PIVOT depend on the data',
      'list them: ON column IN (…)',
    )
  const isQuery = statementType === StatementType.SELECT || statementType === StatementType.EXPLAIN
  return isQuery || namesIn(text).has('returning')
}

/** A parameter without a value or a type is taken for a string, or where that does not bind, for null. */
function guessColumns({ text, values }: Job, types: readonly string[]): Promise<SqlColumn[]> {
  const columnsWith = async (unknown: (index: number) => string): Promise<SqlColumn[]> => {
    const typed = replaceParameters(text, index => {
      const value = values[index] ?? null
      if (value !== null && typeof value !== 'string') return literalOf(value)
      return types[index] === 'UNKNOWN' ? unknown(index) : `null::${types[index]}`
    })
    const columns = await withPrepared(typed, columnsOf)
    return columns.map(({ name, type }) => ({ name: name.replace(/'(\$\d+)'/g, '$1'), type }))
  }
  return columnsWith(index => `'$${index + 1}'`).catch(() => columnsWith(() => 'null'))
}
