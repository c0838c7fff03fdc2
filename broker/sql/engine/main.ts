// The entry point of the engine process: runs jobs until its parent ends. The argument is a JSON `EngineOptions`.

import { DuckDBInstance } from '@duckdb/node-api'
import { sqlError } from '../errors.ts'
import { emit, nextJob, send, terminate } from './parent.ts'

// Notices the parent's end while DuckDB computes.
process.stdin.on('close', terminate).resume()

const connection = await (await DuckDBInstance.create(':memory:')).connect()
for (;;) {
  const job = nextJob()
  try {
    const result = await connection.runAndReadAll(job.text)
    const types = result.columnTypes()
    const columns = result.columnNames().map((name, i) => ({ name, type: String(types[i]) }))
    const rows = result.getRows().map(row => row.map(cell => (cell === null ? null : String(cell))))
    emit({ type: 'columns', columns })
    emit({ type: 'rows', rows })
    const summary = { command: 'SELECT', rowCount: rows.length, recordsUnreadable: 0, warnings: [] }
    send({ type: 'done', result: summary })
  } catch (error) {
    send({ type: 'failed', error: sqlError('syntaxError', (error as Error).message).toWire() })
  }
}
