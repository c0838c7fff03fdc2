// Runs SQL against a broker as the command line does: a session with its own engine, over a client connection.

import {
  type EngineOptions,
  EngineProcess,
} from '../../../../../broker/applications/sql/session/engine-process.ts'
import type { Requester } from '../../../../../broker/applications/sql/session/read/requester.ts'
import {
  type ExecuteOptions,
  SqlSession,
} from '../../../../../broker/applications/sql/session/session.ts'
import { openConnection } from '../../../../../client/connection/open-connection.ts'
import type { SqlCell, SqlColumn, SqlSummary } from '../../../../../wire/sql.ts'

export interface Result extends SqlSummary {
  readonly columns: readonly SqlColumn[]
  readonly rows: readonly (readonly SqlCell[])[]
}

export interface TestSql {
  readonly session: SqlSession
  readonly request: Requester
  /** The result of the last statement. */
  run(text: string, options?: ExecuteOptions): Promise<Result>
  close(): Promise<void>
}

export async function openSql(url: string, options: Partial<EngineOptions> = {}): Promise<TestSql> {
  const connection = await openConnection(url, {})
  const request: Requester = (op, fields, signal) => connection.call(op, fields, { signal })
  const engine = new EngineProcess({ isConfined: true, ...options })
  const session = new SqlSession(request, engine)
  return {
    session,
    request,
    run: async (text, executeOptions) =>
      (await resultsOf(session, text, executeOptions)).at(-1) as Result,
    close: async () => {
      engine.close()
      await connection.close()
    },
  }
}

export async function resultsOf(
  session: SqlSession,
  text: string,
  options?: ExecuteOptions,
): Promise<Result[]> {
  const results: Result[] = []
  let columns: readonly SqlColumn[] = []
  let rows: (readonly SqlCell[])[] = []
  for await (const event of session.execute(text, options))
    if (event.type === 'columns') columns = event.columns
    else if (event.type === 'rows') for (const row of event.rows) rows.push(row)
    else {
      results.push({ ...event.summary, columns, rows })
      columns = []
      rows = []
    }
  return results
}
