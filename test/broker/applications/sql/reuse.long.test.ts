// An engine keeps tables, plans and samples between statements. No result may depend on what it ran earlier.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { EngineProcess } from '../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../broker/applications/sql/session/session.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { type SqlParameter, sqlColumnsKey } from '../../../../wire/sql.ts'
import {
  openSql,
  resultsOf,
  type TestSql,
} from '../../../support/broker/applications/sql/harness.ts'
import { SecureBroker } from '../../../support/broker/core/security/secure-broker.ts'
import { query, rawClient } from './server.ts'

let broker: RunningBroker
let client: Client
let sql: TestSql

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
})

afterAll(async () => {
  await Promise.all([sql.close(), client.close()])
  await broker.close()
})

/** Runs a statement three times, after which the engine has kept all that it can. */
async function warm(text: string, ...values: SqlParameter[]) {
  const first = await sql.run(text, { values })
  for (let i = 0; i < 2; i++)
    expect(await sql.run(text, { values })).toMatchObject({
      columns: first.columns,
      rows: first.rows,
    })
  return first
}

const typesOf = async (text: string, ...values: SqlParameter[]): Promise<string[]> =>
  (await warm(text, ...values)).columns.map(({ name, type }) => `${name} ${type}`)

const fails = (sqlState: string) => ({ details: { sqlState } })

describe('declared tables', () => {
  it('follow a table that is dropped, and created with other columns', async () => {
    const [select, insert] = ['from again where id = $1', 'insert into again values ($1, $2)']
    await sql.run('create table again (id int primary key, v int)')
    for (const id of [1, 2, 3]) await sql.run(insert, { values: [id, '07'] })
    expect((await warm(select, 1)).rows).toEqual([['1', '7']])
    await sql.run('drop table again')
    for (const text of [
      select,
      insert,
      `with again2 as (from again) from again2`,
      `from (with again as (select 1) from again), again`,
    ])
      await expect(sql.run(text, { values: [1, 1] }), text).rejects.toMatchObject(fails('42P01'))
    await sql.run('create table again (id text primary key, w text)')
    for (const id of ['1', '2', '3']) await sql.run(insert, { values: [id, '07'] })
    expect(await typesOf(select, '1')).toEqual(['id VARCHAR', 'w VARCHAR'])
    expect((await warm(select, '1')).rows).toEqual([['1', '07']])
  })

  it('follow the columns, defaults and constraints of the topic setting', async () => {
    const declare = (list: string) =>
      client.admin().alterTopic('altered', { [sqlColumnsKey]: list })
    const insert = async (id: number) =>
      (await sql.run('insert into altered (id) values ($1) returning n', { values: [id] })).rows
    await sql.run('create table altered (id int primary key, n int default 5)')
    for (const id of [1, 2, 3]) expect(await insert(id)).toEqual([['5']])
    expect(await typesOf('from altered where id = 1')).toEqual(['id INTEGER', 'n INTEGER'])
    await declare('id int primary key, n bigint default 6 check (id < 6)')
    expect(await typesOf('from altered where id = 1')).toEqual(['id INTEGER', 'n BIGINT'])
    for (const id of [4, 5]) expect(await insert(id)).toEqual([['6']])
    await expect(insert(6)).rejects.toMatchObject(fails('23514'))
    await warm('from altered where id = 1')
    await declare('id int primary key, n nonsense')
    await expect(sql.run('from altered where id = 1')).rejects.toMatchObject(fails('42P16'))
  })

  it('keep no row of a statement that has failed or was rolled back', async () => {
    await sql.run('create table rows (id int primary key, n int check (n > 0))')
    const insert = 'insert into rows values ($1, $2)'
    for (const id of [1, 2]) await sql.run(insert, { values: [id, 1] })
    await expect(sql.run(insert, { values: [3, 0] })).rejects.toMatchObject(fails('23514'))
    await sql.run(`begin; ${insert}; rollback`, { values: [4, 1] })
    for (const id of [3, 4]) expect((await sql.run(insert, { values: [id, 2] })).rowCount).toBe(1)
    await expect(sql.run(insert, { values: [4, 3] })).rejects.toMatchObject(fails('23505'))
    expect((await warm('select sum(n) from rows')).rows).toEqual([['6']])
  })

  it.each([
    "select count(*) from query_table('hid' || 'den')",
    "select count(*) from query('from hid' || 'den')",
    "select count(*) from pragma_table_info('hidden')",
    'select count(*) from logloom_insert.hidden',
    "select 1 from hidden where error(json_serialize_plan('from logloom_insert.hidden') ->> 'error_type')",
    "select string_agg(schema_name, ' ' order by schema_name) from duckdb_schemas()",
    "select count(*) from duckdb_functions() where function_name like 'logloom_assign%'",
    'select count(*) from duckdb_views where not internal',
    'insert into other select 1 returning (select count(*) from public.hidden)',
    'select typeof((select n from hidden))',
    'create table child (id int references public.hidden (n))',
  ])('are invisible to %s', async text => {
    await sql.run('create table if not exists hidden (id int primary key, n int)')
    await sql.run('create table if not exists other (id int)')
    await warm('insert or replace into hidden values ($1, abs($2))', 1, 2)
    await warm('from hidden where id = $1', 1)
    const fresh = await openSql(broker.url)
    onTestFinished(() => fresh.close())
    const [actual, expected] = await Promise.all(
      [sql, fresh].map(each => each.run(text).then(({ rows }) => rows, String)),
    )
    expect(actual).toEqual(expected)
  })

  it('serve more tables than the catalog keeps', async () => {
    const columns = Array.from({ length: 200 }, (_, i) => `a_rather_long_name_${i} int`).join()
    for (let i = 0; i < 14; i++)
      await sql.run(`create table wide${i} (id int primary key, ${columns})`)
    for (const id of [1, 2])
      for (let i = 0; i < 14; i++) {
        await sql.run(`insert into wide${i} (id, a_rather_long_name_${i}) values ($1, $1)`, {
          values: [id],
        })
        const select = `select a_rather_long_name_${i} from wide${i} where id = $1`
        expect((await sql.run(select, { values: [id] })).rows).toEqual([[String(id)]])
      }
  })
})

describe('prepared statements', () => {
  it('evaluate the time and random defaults again', async () => {
    await sql.run(
      'create table stamped (id int primary key, made timestamptz default now(), u uuid default uuid())',
    )
    for (let id = 0; id < 5; id++)
      await sql.run('insert into stamped (id) values ($1)', { values: [id] })
    const { rows } = await sql.run('select count(distinct made), count(distinct u) from stamped')
    expect(rows).toEqual([['5', '5']])
  })

  it("use each client's time zone", async () => {
    await sql.run('create table zoned (id int primary key, made timestamptz)')
    let id = 0
    for (const [zone, hour] of [
      ['UTC', '12'],
      ['Asia/Tokyo', '03'],
      ['UTC', '12'],
    ] as const)
      for (let i = 0; i < 3; i++) {
        const postgres = { user: 'u', database: 'd', settings: new Map([['TimeZone', zone]]) }
        const insert =
          "insert into zoned values ($1, timestamp '2026-01-01 12:00'::timestamptz) returning made"
        const { rows } = await sql.run(insert, { values: [id++], postgres })
        expect(rows).toEqual([[`2026-01-01T${hour}:00:00Z`]])
      }
  })

  it('leave all optimizers on', async () => {
    await sql.run('create table optimized (id int primary key)')
    const text =
      "select current_setting('disabled_optimizers'), count(*) from optimized where id = 1 + 1"
    expect((await warm(text)).rows).toEqual([['', '0']])
  })
})

describe('samples', () => {
  const keyOf = (i: number): string => `k${String(i).padStart(4, '0')}`
  const fill = async (name: string, count: number) => {
    await client.admin().createTable(name)
    const table = client.table<object>(name, { as: 'json' })
    await Promise.all(Array.from({ length: count }, (_, i) => table.put(keyOf(i), { n: i })))
    return table
  }

  it.each([0, 499, 1000, 1499, 2000])(
    'follow a change of type in row %i, which is sampled',
    async i => {
      const table = await fill(`ends${i}`, 1500)
      const select = `select n from ends${i} where _key = 'k0700'`
      expect(await typesOf(select)).toEqual(['n BIGINT'])
      await table.put(keyOf(800), { n: 1 })
      await table.put(keyOf(i), { n: 0.5 })
      expect(await typesOf(select)).toEqual(['n DOUBLE'])
      await table.delete(keyOf(i))
      expect(await typesOf(select)).toEqual(['n BIGINT'])
    },
  )

  it('are not read again while only other rows change, and are not widened by those', async () => {
    const table = await fill('middle', 1500)
    const ops: string[] = []
    const engine = new EngineProcess({ isConfined: true })
    onTestFinished(() => engine.close())
    const session = new SqlSession((op, fields, signal) => {
      if (op === 'lookup' && fields['limit'] !== undefined) ops.push(op)
      return sql.request(op, fields, signal)
    }, engine)
    const typeAt = async (i: number) => {
      const [result] = await resultsOf(session, 'select n from middle where _key = $1', {
        values: [keyOf(i)],
      })
      return result?.columns[0]?.type
    }
    expect(await typeAt(1)).toBe('BIGINT')
    await table.put(keyOf(500), { n: 0.5 })
    await table.put(keyOf(999), { n: true })
    expect([await typeAt(1), await typeAt(500), await typeAt(1)]).toEqual([
      'BIGINT',
      'DOUBLE',
      'BIGINT',
    ])
    expect(ops).toHaveLength(2)
  })

  it('follow the records of a topic, also at an earlier position', async () => {
    await client.admin().createTopic('events', { partitions: 2 })
    const producer = client.producer()
    const select = 'select * exclude (_partition, _offset, _timestamp, _key) from events limit 0'
    await producer.send('events', { value: { n: 1 } })
    const { position: asOf } = await warm(select)
    await producer.send('events', { value: { n: 0.5, s: 'a' } })
    expect(await typesOf(select)).toEqual(['n DOUBLE', 's VARCHAR'])
    expect((await sql.run(select, { asOf })).columns).toEqual([{ name: 'n', type: 'BIGINT' }])
  })

  it('follow a table that is created again with as many rows', async () => {
    await fill('twice', 1)
    expect(await typesOf('from twice limit 0')).toEqual(['_key VARCHAR', 'n BIGINT'])
    await sql.run('drop table twice')
    await client.admin().createTable('twice')
    await client.table('twice').put('k', '{"s":"a"}')
    expect(await typesOf('from twice limit 0')).toEqual(['_key VARCHAR', 's VARCHAR'])
  })

  it("include a transaction's writes only for that transaction", async () => {
    await fill('pending', 1)
    expect(await typesOf('from pending limit 0')).toEqual(['_key VARCHAR', 'n BIGINT'])
    await sql.run(`begin; insert into pending (_key, _value) values ('z', '{"own":true}')`)
    expect(await typesOf('from pending limit 0')).toContain('own BOOLEAN')
    await sql.run('rollback')
    expect(await typesOf('from pending limit 0')).toEqual(['_key VARCHAR', 'n BIGINT'])
  })
})

it('shows neither rows nor columns once their permission is revoked', async () => {
  const secure = await SecureBroker.start({ sql: true, sqlPrincipals: ['User:ann', 'User:bob'] })
  const admin = await rawClient(secure, secure.adminToken)
  onTestFinished(async () => {
    await admin.close()
    await secure.close()
  })
  const owner = await secure.connect()
  await owner.admin().createTable('secret')
  await owner.table('secret').put('k', '{"salary":1}')
  const [ann = '', bob = ''] = await Promise.all(
    ['User:ann', 'User:bob'].map(
      async principal => (await owner.admin().createToken({ principal })).token,
    ),
  )
  const binding = (operation: string) => ({
    principal: 'User:ann',
    resource: 'topic',
    name: 'secret',
    operation,
  })
  await admin.call('createAcls', { bindings: [binding('read'), binding('describe')] })
  const statements = ["from secret where _key = 'k'", 'from secret limit 0', 'describe secret']
  const showing = async (token: string): Promise<boolean[]> => {
    const shown: boolean[] = []
    for (const text of statements)
      shown.push(JSON.stringify(await query(secure, text, token)).includes('salary'))
    return shown
  }
  expect(await showing(ann)).toEqual([true, true, true])
  expect(await showing(bob)).toEqual([false, false, false])
  for (const operation of ['read', 'describe']) {
    await admin.call('deleteAcls', { filter: binding(operation) })
    expect(await showing(ann)).toEqual([false, false, false])
    expect((await query(secure, statements[0] as string, ann)).status).toBe(403)
  }
})
