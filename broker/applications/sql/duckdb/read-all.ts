// Runs a small query that contains a part of the user's statement.

import type { DuckDBValue } from '@duckdb/node-api'
import type { SqlColumn, SqlParameter } from '../../../../wire/sql.ts'
import { withBound } from './parameters.ts'
import { columnsOf } from './results.ts'

export function readAll(
  text: string,
  values: readonly SqlParameter[],
): Promise<{ columns: SqlColumn[]; rows: DuckDBValue[][] }> {
  return withBound(text, values, async prepared => {
    const result = await prepared.run()
    try {
      return { columns: columnsOf(result), rows: await result.getRows() }
    } finally {
      result.closeSync()
    }
  })
}
