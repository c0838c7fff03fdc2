// Session commands and catalog queries, through node-postgres.

import type pg from 'pg'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type PostgresServer, startServer } from './server.ts'

let server: PostgresServer
let db: pg.Client

/** The cells of the last statement's result. */
async function cells(text: string, client = db, values: unknown[] = []): Promise<unknown[]> {
  const results = [await client.query({ text, values, rowMode: 'array' })].flat()
  return results.at(-1)?.rows.flat() ?? []
}
const stateOf = (text: string, client = db): Promise<unknown> =>
  client.query(text).then(
    () => 'no error',
    (error: pg.DatabaseError) => error.code,
  )

beforeAll(async () => {
  server = await startServer({ sqlPrincipals: ['User:ann'] })
  db = await server.connect()
  await db.query('create table stock (sku text primary key, id int)')
})
afterAll(() => server.close())

describe('parameters', () => {
  it('follow transactions, and reset to their values at startup', async () => {
    const other = await server.connect({ options: '-c application_name=a\\ b' })
    const after = async (text: string) => (await cells(`${text}; show application_name`, other))[0]
    expect(await after("set application_name = 'it''s'")).toBe("it's")
    expect(await after('begin; set application_name to x; rollback')).toBe("it's")
    expect(await after('begin; set local application_name to x')).toBe('x')
    expect(await stateOf('discard all', other)).toBe('25001')
    expect(await stateOf('set application_name to y', other)).toBe('25P02')
    expect(await after('rollback')).toBe("it's")
    expect(await after('reset application_name')).toBe('a b')
    expect(await after('set application_name to x; discard all')).toBe('a b')
  })

  it('follow savepoints', async () => {
    const after = async (text: string) => (await cells(`${text}; show application_name`))[0]
    const set = (value: string, scope = '') => `set ${scope} application_name to ${value}`
    await db.query(`begin; ${set('a')}; savepoint s; ${set('b', 'local')}; savepoint s`)
    expect(await after(`${set('c')}; rollback to s`)).toBe('b')
    expect(await after(`${set('d')}; rollback to s`)).toBe('b')
    expect(await after(`${set('e')}; release s`)).toBe('e')
    expect(await stateOf('rollback to unknown')).toBe('3B001')
    expect(await after('rollback to s')).toBe('a')
    expect(await after('commit')).toBe('a')
  })

  it('reject values that would not be honored', async () => {
    for (const each of [
      "time zone 'Mars/Base'",
      'time zone -80',
      'datestyle to sql, dmy',
      "names 'latin1'",
      'search_path = other',
      'standard_conforming_strings = off',
      'server_version = 16',
      "statement_timeout = '100d'",
      'logloom.as_of = -1',
    ])
      expect([each, await stateOf(`set ${each}`)]).toEqual([each, '22023'])
    expect(await stateOf('set enable_external_access = true')).toBe('42704')
    expect(await stateOf('set role admin')).toBe('42704')
    expect(await cells("set time zone 'Etc/UTC'; select current_setting('timezone')")).toEqual([
      'Etc/UTC',
    ])
    await expect(server.connect({ options: '-c DateStyle=German' })).rejects.toThrow(/DateStyle/)
  })

  it('select a position, bulk mode and read-only transactions', async () => {
    const other = await server.connect()
    await other.query('create table numbers (n bigint primary key)')
    const { position } = await server.admin.sql('from numbers')
    const insert = 'insert into numbers from range(1001)'
    await expect(other.query(insert)).rejects.toThrow(/transaction/)
    expect(
      await cells(`set logloom.bulk = on; ${insert}; select count(*) from numbers`, other),
    ).toEqual(['1001'])
    expect(
      await cells(`set logloom.as_of = ${position}; select count(*) from numbers`, other),
    ).toEqual(['0'])
    await other.query('reset all; set session characteristics as transaction read only')
    expect(await stateOf('delete from numbers where n = 1', other)).toBe('25006')
    expect(await cells('show transaction_read_only', other)).toEqual(['on'])
    expect(
      await cells('begin; set transaction read write; show transaction_read_only', other),
    ).toEqual(['off'])
    await db.query('drop table numbers')
  })

  it('deallocate prepared statements', async () => {
    const query = { name: 'One', text: 'select 1' }
    await db.query(query)
    expect(await stateOf('deallocate One')).toBe('26000')
    await db.query('deallocate "One"')
    await expect(db.query(query)).rejects.toMatchObject({ code: '26000' })
  })
})

describe('the catalog', () => {
  const tables = 'select table_name from information_schema.tables order by 1'

  it('names the session, and the columns after their functions', async () => {
    const other = await server.connect({ user: 'someone else' })
    const { rows } = await other.query(
      'select version(), current_user, pg_catalog.current_schema()',
    )
    const version = expect.stringMatching(/^PostgreSQL 15.*Logloom/)
    expect(rows).toEqual([{ version, current_user: 'User:admin', current_schema: 'public' }])
  })

  it('evaluates queries that no client sends', async () => {
    const shared = `with s as (select 'id' as name)
      select b.table_name from information_schema.columns a join information_schema.columns b using (column_name), s
      where a.table_name = 'stock' and column_name = s.name order by 1`
    expect(await cells(shared)).toEqual(['Shop.orders', 'stock'])
    const either = `select table_name from information_schema.columns
      where table_name = 'stock' and false or column_name = 'item'`
    expect(await cells(either)).toEqual(['Shop.orders'])
    const types =
      "select atttypid::regtype from pg_attribute where attrelid = 'stock'::regclass order by attnum"
    expect(await cells(types)).toEqual(['text', 'integer'])
    expect(
      await cells('select relname from pg_class where relname ~ $1 order by 1', db, ['^st']),
    ).toEqual(['stock', 'stock_pkey'])
    expect(await cells("select count(*) from pg_constraint where contype = 'f'")).toEqual(['0'])
  })

  it("has what Grafana's query builder uses", async () => {
    const path = "string_to_array(current_setting('search_path'), ',')"
    const isVisible = `quote_ident(table_schema) in (
      select case when trim(names[n]) = '"$user"' then user else trim(names[n]) end
      from generate_series(array_lower(${path}, 1), array_upper(${path}, 1)) as n, ${path} names)`
    expect(await cells("select current_setting('server_version_num')::int / 100")).toEqual([1500])
    expect(await cells("select extversion from pg_extension where extname = 'x'")).toEqual([])
    const names = `select quote_ident(table_name) from information_schema.tables where ${isVisible} order by 1`
    expect(await cells(names)).toEqual(['"Shop.orders"', 'stock'])
    const columnsOf = (
      name: string,
    ) => `select quote_ident(column_name), data_type from information_schema.columns
      where case when array_length(parse_ident('${name}'), 1) = 2
        then quote_ident(table_name) = (parse_ident('${name}'))[2]
        else quote_ident(table_name) = '${name}' and ${isVisible} end
      order by ordinal_position limit 2`
    const before = await server.executions()
    expect(await cells(columnsOf('public.stock'))).toEqual(['sku', 'text', 'id', 'integer'])
    expect(await cells(columnsOf('"Shop.orders"'))).toEqual(['id', 'bigint', 'item', 'text'])
    // Each has described only its own relation.
    expect((await server.executions()) - before).toBe(6)
    const series = `select floor(extract(epoch from _timestamp) / 1e10) * 1e10 as "time", count(id) from "Shop.orders"
      where _timestamp between '2020-01-01T00:00:00.1Z' and '2200-01-01T00:00:00Z' group by 1 order by 1`
    expect(await cells(series)).toEqual(['0', '250'])
  })

  it("leaves users' queries alone, also if their names are PostgreSQL's", async () => {
    await db.query(
      `create table pg_class ("current_role" text, pg_date date); create table version (n int)`,
    )
    await db.query(
      "insert into pg_class values ('cook', '2026-01-01'); insert into version (n) values (7)",
    )
    const query = `select current_role, extract(year from pg_date), 'pg_catalog.pg_class version()', '_' like '\\_', n
      from pg_class, version /* from pg_catalog.pg_proc */`
    expect(await cells(query)).toEqual(['cook', '2026', 'pg_catalog.pg_class version()', true, 7])
    expect(await cells('with pg_type(a) as (select 1) select a from pg_type')).toEqual([1])
    expect(
      await cells("select relkind from pg_catalog.pg_class where relname = 'pg_class'"),
    ).toEqual(['r'])
    expect(await cells('show tables')).toContain('stock')
    await db.query('drop table pg_class; drop table version')
  })

  it('shows only what the caller may describe', async () => {
    const admin = server.admin.admin()
    const { token } = await admin.createToken({ principal: 'User:ann' })
    await admin.createAcls([
      { principal: 'User:ann', resource: 'topic', name: 'stock', operation: 'describe' },
    ])
    const ann = await server.connect({ password: token })
    expect(await cells(tables, ann)).toEqual(['stock'])
    expect(await cells('select column_name from information_schema.columns', ann)).toEqual([
      'sku',
      'id',
    ])
  })

  it('lists odd topics, and warns of those that it cannot describe', async () => {
    const admin = server.admin.admin()
    // `n` is also a word of the query.
    await admin.createTopic('n', { config: { 'logloom.sql.columns': 'a no_such_type' } })
    await admin.createTopic('Stock')
    const other = await server.connect()
    const notices: unknown[] = []
    other.on('notice', ({ message }) => notices.push(message))
    await other.query("begin; insert into stock values ('a', 1)")
    expect(await cells(tables, other)).toEqual(['Shop.orders', 'Stock', 'n', 'stock'])
    const described = 'select distinct table_name from information_schema.columns n order by 1'
    expect(await cells(described, other)).toEqual(['Shop.orders', 'Stock', 'stock'])
    expect(notices).toEqual([expect.stringContaining('cannot describe the columns of "n"')])
    expect(await cells('commit; select sku from stock', other)).toEqual(['a'])
  })

  it('needs one execution to list 1,000 topics, and two more to describe one', async () => {
    const admin = server.admin.admin()
    await Promise.all(Array.from({ length: 1000 }, (_, i) => admin.createTopic(`many.${i}`)))
    const before = await server.executions()
    expect(
      await cells("select count(*) from pg_catalog.pg_class where relname like 'many.%'"),
    ).toEqual(['1000'])
    const columns = "select count(*) from information_schema.columns where table_name = 'stock'"
    expect(await cells(columns)).toEqual(['2'])
    expect((await server.executions()) - before).toBe(4)
  })
})
