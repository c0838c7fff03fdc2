// SQL in the broker. One client uses all its protocols, because each concurrent statement costs a process.

import assert from 'node:assert/strict'
import { Client as PostgresClient } from 'pg'
import { checkError, collect, readTopic, settle } from '../oracle/checks.ts'
import { connectClient } from '../oracle/scenarios.ts'
import type { ClientContext, RecoveryClient } from '../types.ts'
import { HttpClient } from './http-client.ts'

const createTables =
  'create table if not exists debits (id text); create table if not exists credits (id text)'

const insert = (id: string): string =>
  `insert into debits values ('${id}'); insert into credits values ('${id}')`

export const sqlClient: RecoveryClient = {
  name: 'sql',
  kind: 'SDK',
  covers: ['sql', 'Client.sql', 'SqlQuery.batches', 'POST /sql'],
  start: async context => {
    const { event, inspector } = context
    const client = await connectClient(context)
    const readIds = async (topic: string): Promise<string[]> =>
      (await readTopic(await inspector(), topic))
        .map(row => (JSON.parse(row) as { id: string }).id)
        .sort()
    await client.sql(createTables)
    await client.sql(insert('before'))
    let inFlight: ReturnType<typeof settle>
    return {
      advance: async () => client.sql(insert('at-risk')),
      interrupt: () => {
        inFlight = settle(client.sql(insert('in-flight')))
      },
      resume: async () => {
        // Statements are not retried.
        const error = await inFlight
        if (error !== undefined && error.code !== 'OUTCOME_UNKNOWN') checkError(context, error)
        await client.sql(createTables)
        await client.sql(insert('after'))
        const stored = await readIds('debits')
        assert.deepEqual(await readIds('credits'), stored)
        const kept = {
          nothing: ['at-risk', 'before'],
          tail: ['before'],
          records: ['before'],
          everything: [],
        }[event.loses]
        assert.deepEqual(
          stored.filter(id => id !== 'in-flight'),
          ['after', ...kept],
        )
        // A query fails rather than return a part of its result. The remedy is to start after the lost offsets.
        const lost = await settle(client.sql('select id from debits'))
        if (lost !== undefined) checkError(context, lost)
        const [last] = await client.admin().listOffsets('debits', { last: 1 })
        const select = `select id from debits where _offset >= ${lost ? last?.offset : 0} order by id`
        const rows = (lost ? ['after'] : stored).map(id => ({ id }))
        assert.deepEqual(
          (await collect(client.sql(select).batches())).flatMap(batch => batch.rows),
          rows,
        )
        const { body } = await new HttpClient(context).request(
          'POST',
          '/sql',
          {},
          JSON.stringify({ sql: select }),
        )
        assert.deepEqual((JSON.parse(body) as { rows: unknown }).rows, rows)
        assert.deepEqual(await selectWithPostgres(context, select), rows)
      },
    }
  },
}

/** A PostgreSQL session ends with its connection, so only a new one can see the recovered log. */
async function selectWithPostgres(
  { deployment, defer }: ClientContext,
  select: string,
): Promise<unknown> {
  const client = new PostgresClient({
    host: '127.0.0.1',
    port: deployment.liveNode.port,
    user: 'ann',
  })
  await client.connect()
  defer(() => client.end())
  return (await client.query(select)).rows
}
