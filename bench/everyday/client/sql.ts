// Short SQL statements over the PostgreSQL protocol. The side `sdk` does the same with the calls of a table.

import { strictEqual } from 'node:assert'
import type { Client as SqlClient } from 'pg'
import type { Client } from '../../../client/index.ts'
import { type Document, documentOf, fill, keysOf, textOf } from './data.ts'
import { type Endpoint, host, type Loads } from './operation.ts'

export function sqlLoads(
  client: Client,
  { side, port }: Endpoint,
  countRecords: (topic: string) => Promise<number>,
): Loads {
  const connectSql = async (): Promise<SqlClient> => {
    const sql = new (await import('pg')).Client({ host, port, user: 'bench' })
    await sql.connect()
    return sql
  }
  return {
    // The SDK writes this table, so SQL infers its columns.
    select: async ({ name, stored, valueBytes }) => {
      await client.admin().createTable(name)
      const [table, keyOf] = [client.table<Document>(name, { as: 'json' }), keysOf(stored)]
      await fill(stored, i => table.put(keyOf(i), documentOf(i, valueBytes)))
      const sql = await connectSql()
      const statement = `select n, text from ${name} where _key = $1`
      const get = async (key: string): Promise<Document | undefined> =>
        side === 'sdk'
          ? (await table.get(key))?.value
          : (await sql.query<Document>(statement, [key])).rows[0]
      return {
        call: async i => strictEqual(Number((await get(keyOf(i)))?.n), i % stored),
        close: () => sql.end(),
      }
    },
    insert: async ({ name, valueBytes }) => {
      const [table, sql] = [client.table(name, { as: 'json' }), await connectSql()]
      await sql.query(`create table ${name} (id text primary key, n int, text text)`)
      const statement = `insert into ${name} values ($1, $2, $3)`
      return {
        call: n => {
          const [id, text] = [`id-${n}`, textOf(n, valueBytes)]
          if (side === 'sdk') return table.put(id, { id, n, text })
          return sql.query(statement, [id, n, text])
        },
        countStored: () => countRecords(name),
        close: () => sql.end(),
      }
    },
  }
}
