// Runs a query with DuckDB alone, on one thread. Usage: node duckdb-file.js SQL. Prints a FileResult as JSON.

import { DuckDBInstance } from '../../broker/applications/sql/duckdb/duckdb-api.ts'

export interface FileResult {
  readonly rows: readonly unknown[]
  /** Without the start of Node and DuckDB. */
  readonly querySeconds: number
}

const options = { threads: '1', autoinstall_known_extensions: 'false' }
const connection = await (await DuckDBInstance.create(':memory:', options)).connect()
const startedAt = performance.now()
const rows = (await connection.runAndReadAll(process.argv[2] ?? '')).getRowObjectsJson()
const result: FileResult = { rows, querySeconds: (performance.now() - startedAt) / 1000 }
process.stdout.write(`${JSON.stringify(result)}\n`)
