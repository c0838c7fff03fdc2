// The PostgreSQL database that all three programs use. PGHOST, PGUSER and the other usual variables select it.

import { setTimeout as sleep } from 'node:timers/promises'
import { DatabaseError, Pool } from 'pg'

export const pool = new Pool({ connectionTimeoutMillis: 5000 })
pool.on('error', error => console.error(`an idle database connection has failed: ${error.message}`))

/** True for an error of the connection or the server, rather than of the statement. */
export function isOutage(error) {
  return !(error instanceof DatabaseError) || /^(08|53|57)/.test(error.code ?? '')
}

/** Runs a statement, and retries it for as long as the database is down. */
export async function queryWithRetry(text, values) {
  for (let attempt = 0; ; attempt++) {
    try {
      return await pool.query(text, values)
    } catch (error) {
      if (!isOutage(error)) throw error
      if (attempt === 0) console.error(`waiting for the database: ${error.message}`)
      await sleep(1000)
    }
  }
}
