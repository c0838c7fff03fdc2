// What the statements of PostgreSQL clients are translated to. differential.long.test.ts compares random ones.

import { Client } from 'pg'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import { query as overHttp } from '../server.ts'
import { describeStatement, parse, RawPostgres, sync } from './raw-client.ts'

let broker: RunningBroker
let db: Client
let notices: unknown[] = []
const hi = Buffer.from('hi')

/** The cells of the last statement's result. */
async function cells(text: string, values: unknown[] = []): Promise<unknown[]> {
  notices = []
  const results = [await db.query({ text, values, rowMode: 'array' })].flat()
  return results.at(-1)?.rows.flat() ?? []
}

async function parameterTypesOf(text: string): Promise<number[]> {
  const client = await RawPostgres.open(broker.port)
  client.send(parse(text), describeStatement(), sync)
  const body = (await client.replies()).find(({ type }) => type === 't')?.body ?? Buffer.alloc(2)
  return Array.from({ length: body.readInt16BE() }, (_, i) => body.readInt32BE(2 + 4 * i))
}

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, sql: true, sqlTimeoutMs: 600_000 })
  db = new Client({ host: '127.0.0.1', port: broker.port, user: 'ann' })
  await db.connect()
  db.on('notice', ({ message }) => notices.push(message))
  await db.query(`create table t (id int primary key, n smallint, price numeric(8,2), s text, data bytea,
    day date, sold timestamptz, parts bytea[])`)
})

afterAll(async () => {
  await db.end()
  await broker.close()
})

describe('bytes', () => {
  it.each([
    "insert into t (id, data) values (1, '\\x6869')",
    "insert into t (id, data) values (1, 'h\\151')",
    "insert into t (id, data) values (1, '\\x68\\x69')",
    "insert into t (id, data) select 1, '\\x6869' on conflict do nothing",
    "insert into t (id, data) select 1, x::bytea from (values ('\\x6869')) v(x)",
    "insert into t (id, data) values (1, '\\x68'::bytea || '\\x69')",
    "insert into t (id, data) values (1, decode('6869', 'hex'))",
    "insert into t (id, parts) values (1, array['\\x6869'])",
    `insert into t (id, parts) values (1, '{"\\\\x6869"}')`,
    "merge into t using (select 1 k) on id = k when not matched then insert (id, data) values (k, '\\x6869')",
  ])('are stored by %s', async text => {
    onTestFinished(async () => void (await db.query('rollback')))
    expect(await cells(`begin; ${text}; select coalesce(data, parts[1]) from t`)).toEqual([hi])
  })

  it.each([
    ["select '\\x686'::bytea", /invalid bytea/],
    ["insert into t (id, data) select 1, x from (values ('\\x6869')) v(x)", /text or bytes/],
  ])('are rejected in %s', async (text, message) => {
    await expect(db.query(text)).rejects.toThrow(message)
  })
})

it.each([
  ['update t set n = n + $1, data = $2 where id = $3', [21, 17, 23]],
  [
    'select $1 * price, sold + $2, day + $3, sold - $4, data || $5, s || $6 from t',
    [1700, 1186, 23, 1184, 17, 25],
  ],
  [
    'from t where ($1 is null or n = $1) and day = any($2) and s like $3 limit $4',
    [21, 1182, 25, 20],
  ],
  ['insert into t (id, data) select $1, $2 on conflict do update set n = t.n * $3', [23, 17, 21]],
  ['update t set price = round(price, $1), data = $2 returning id', [23, 17]],
  ['select sum(n - $1), max(parts || $2) from t having count(*) > $3', [21, 1001, 20]],
])('describes the parameters of %s', async (text, oids) => {
  expect(await parameterTypesOf(text)).toEqual(oids)
})

it("gives columns PostgreSQL's names, and keeps DuckDB's meaning on other protocols", async () => {
  const text = String.raw`select *, 0.1::float, s like 'a\_' from (select 'a_' as s, E'\u00e9')`
  const { fields, rows } = await db.query({ text, rowMode: 'array' })
  const { columns = [], rows: [other = {}] = [] } = await overHttp(broker, text)
  expect(fields.map(({ name }) => name)).toEqual(['s', '?column?', 'float8', '?column?'])
  expect(rows).toEqual([['a_', 'é', 0.1, true]])
  expect([columns[2]?.type, Object.values(other).at(-1)]).toEqual(['FLOAT', false])
  expect(await cells('select 7 / 2, [1, 2][-1], 0.1::real::double > 0.1')).toEqual([3, null, true])
})

it('gives a string the type of the other operand, also without a table', async () => {
  const text =
    "select decode('68', 'hex') || 'i', 1.5 = '1.54', '2026-01-02'::timestamp(0) = '2026-01-02 00:00:00.1'"
  expect(await cells(text)).toEqual([hi, false, false])
  const withNull = String.raw`select (array['a'::bytea || null, '\x6869'])[2], array(select 1) || null`
  expect(await cells(withNull)).toEqual([hi, [1]])
  expect(await cells("select (array['a'::bytea || null, 'hi'])[2], 'x'")).toEqual([hi, 'x'])
  expect(await cells("select (array['a'::bytea || $1, 'hi'])[2]", [null])).toEqual([hi])
  expect(await cells("select case when false then 1.5 else '19.99' end")).toEqual(['19.99'])
})

it('keeps a timestamp of lower precision without a time zone beside a string with a fraction', async () => {
  const time = '1969-12-31 23:59:59.5'
  const text = `select (case when false then '2026-01-02'::timestamp(3) else $1 end)::text,
    coalesce('${time}', '2026-01-02'::timestamp(0))::text`
  expect(await cells(text, [time])).toEqual([time, time])
})

it('does not round a string that is subtracted from a timestamp of lower precision', async () => {
  const time = '2026-01-01 23:59:59.7504'
  const text = `select ('2026-01-02'::timestamp(0) - '${time}')::text,
    ($1 - '2026-01-01 23:59:59'::timestamp(3))::text`
  expect(await cells(text, [time])).toEqual(['00:00:00.2496', '00:00:00.7504'])
})

it('translates a definition, or rejects it', async () => {
  await cells(String.raw`create table d ("é" float, b float(24), c bytea default '\x6869',
    l float[] default '{1.5}', s text default E'\u00e9' check (s not like 'a\_'))`)
  expect(notices).toEqual([])
  const insert = 'insert into d ("é", b) values (1234567.89, 1234567.89) returning *'
  expect(await cells(insert)).toEqual([1234567.89, 1234567.9, hi, [1.5], 'é'])
  await db.query("insert into d (s) values ('ab')")
  await expect(db.query("insert into d (s) values ('a_')")).rejects.toMatchObject({ code: '23514' })
  for (const columns of [
    'a struct(b float)',
    'a struct(b numeric)',
    "s text check (s similar to 'a%')",
    't time check (extract(second from t) < 30)',
  ])
    await expect(db.query(`create table e (${columns})`)).rejects.toMatchObject({ code: '0A000' })
  const deep = `create table f (a double check (a > 1${'+1'.repeat(8000)}))`
  await expect(db.query(deep)).rejects.toMatchObject({ code: expect.stringMatching(/^42/) })
})

it('ignores a locking clause, unless the result depends on locks', async () => {
  expect(await cells('select (select 1 for share) from (select 1) a for update of a')).toEqual([1])
  expect(await cells("select 'for update'")).toEqual(['for update'])
  for (const option of ['nowait', 'skip locked'])
    await expect(db.query(`select 1 from t for update ${option}`)).rejects.toThrow(/syntax/)
})

it('creates no index, and says so', async () => {
  await cells('create index on t (n)')
  expect(notices).toEqual([expect.stringContaining('no index was created')])
  await expect(db.query('create index on t (missing)')).rejects.toMatchObject({ code: '42703' })
  await expect(db.query('create unique index on t (n)')).rejects.toMatchObject({ code: '0A000' })
})

it('reads inferred columns, and only the records that it needs', async () => {
  const client = await connect(broker.url)
  const producer = client.producer()
  const values = [{ a: { n: 9, s: 'x_' }, l: [1] }, { a: { n: 10, s: 'xy' }, l: [2] }, { a: {} }]
  for (const value of values) await producer.send('events', { value })
  // Reading its first record would be an error.
  await db.query('create table typed (n int)')
  for (const n of ['x', 3, 2, 1]) await producer.send('typed', { value: { n } })
  await client.close()
  expect(await cells('select a.n from events order by a.n desc')).toEqual([null, '10', '9'])
  const text = 'select a.n + $1 from events where a.s like $2 and a.n = any($3) and l[1] = $4'
  expect(await parameterTypesOf(text)).toEqual([20, 25, 1016, 20])
  expect(await cells(text, [1, 'x\\_', [9, 10], 1])).toEqual(['10'])
  const repeated =
    "select quote_ident(upper(a.s)) from events where (a.n + 1, a.s) > (10, 'x_') and 2 = any(l)"
  expect(await cells(repeated)).toEqual(['"XY"'])
  expect(await cells('select n from typed order by _offset desc limit 1')).toEqual([1])
  expect(await cells('select n from typed where _offset = any($1)', [[3, 4]])).toEqual([1])
})

it('shows the tables that its transaction has created and dropped in the catalog', async () => {
  const listed = `select table_name || '.' || column_name from information_schema.columns
    where table_name like 'fresh%' order by 1`
  await cells('create table fresh (a int)')
  await cells('begin; drop table fresh; create table fresh (b int); create table fresher (c int)')
  expect(await cells(listed)).toEqual(['fresh.b', 'fresher.c'])
  await cells('rollback')
  expect(await cells(listed)).toEqual(['fresh.a'])
})

it('stores an interval that equals the old one, but has other fields', async () => {
  await db.query(
    "create table spans (id int primary key, span interval); insert into spans values (1, '30 days')",
  )
  expect(await cells("update spans set span = '1 month'; select span::text from spans")).toEqual([
    '1 mon',
  ])
  const upsert =
    "insert into spans values (1, '720 hours') on conflict do update set span = excluded.span"
  expect(await cells(`${upsert}; select span::text from spans`)).toEqual(['720:00:00'])
})

it('stores the local time of a driver in a TIMESTAMP, as PostgreSQL does', async () => {
  await db.query('create table local (at_ timestamp)')
  const insert = 'insert into local values ($1) returning at_::text'
  expect(await cells(insert, ['2026-01-01T00:30:00.000+02:00'])).toEqual(['2026-01-01 00:30:00'])
})

describe('numeric', () => {
  it('keeps the digits of a column without a precision, or rejects the value', async () => {
    await cells('create table rates (id int primary key, r numeric)')
    await cells('insert into rates values (1, 0.00012345), (2, $1)', ['9223372036854775807'])
    expect(await cells('select r from rates order by id')).toEqual([
      '0.00012345',
      '9223372036854775807',
    ])
    expect(await cells('select r * r, r / 3 from rates where id = 1')).toEqual([
      '0.0000000152399025',
      '0.00004115',
    ])
    for (const value of ['1e-20', '1e19', '1.0 / 3'])
      await expect(cells(`insert into rates values (3, ${value})`)).rejects.toMatchObject({
        code: expect.stringMatching(/^22/),
      })
  })

  it.each([
    ['1 / 0', '22012'],
    ['1.0 / 0', '22012'],
    ['1::float8 / 0', '22012'],
    ['1e308::float8 * 10', '22003'],
    ['exp(1000::float8)', '22003'],
    ['1e20 / 3', '22003'],
    ["'a'::char(2)", '22000'],
    ['(1 / 3.0)::text', '0A000'],
  ])('rejects %s', async (expression, code) => {
    await expect(cells(`select ${expression}`)).rejects.toMatchObject({ code })
  })

  it.each([
    ['price / $1', 1700],
    ['price / $1::int', 1700],
    ['price * $1 / 3', 1700],
    ['(price - $1) / 2', 1700],
    ['(price + $1 + $2) / 2', 1700],
    ['n / $1', 21],
    ['$1::timestamp::date - day', 23],
  ])('describes %s with the type of its result', async (expression, oid) => {
    const client = await RawPostgres.open(broker.port)
    client.send(parse(`select ${expression} as x from t`), describeStatement(), sync)
    const columns = (await client.replies()).find(({ type }) => type === 'T')?.body
    expect(columns?.readInt32BE(10)).toBe(oid)
  })

  it('divides inferred integers as integers, but not for other clients', async () => {
    const client = await connect(broker.url)
    onTestFinished(() => client.close())
    await client.producer().send('halves', { value: { n: 7, inner: { n: 7 } } })
    const text = 'select n / 2 as a, "inner".n * 3 / 2 as b from halves'
    expect(await cells(text)).toEqual(['3', '10'])
    expect((await client.sql(text)).rows).toEqual([{ a: 3.5, b: 10.5 }])
  })
})

it("computes in the session's time zone, and stores keys and reads times in UTC", async () => {
  onTestFinished(async () => void (await db.query('reset time zone')))
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  await cells(
    "create table zoned (k timestamptz primary key, seen timestamptz); set time zone 'America/New_York'",
  )
  await client.table('zoned').put('2026-01-31T02:00', '{"seen":"2026-01-31"}')
  await cells("insert into zoned values ('2026-07-01', '2026-07-01')")
  expect(await cells('select _key, k::date::text, seen::text from zoned order by k')).toEqual([
    '2026-01-31T02:00',
    '2026-01-30',
    '2026-01-30 19:00:00-05',
    '2026-07-01 04:00:00+00',
    '2026-07-01',
    '2026-07-01 00:00:00-04',
  ])
  await expect(cells("insert into zoned values ('2026-01-30 21:00', null)")).rejects.toThrow(
    'duplicate key',
  )
  expect((await overHttp(broker, 'select min(k)::date as day from zoned')).rows).toEqual([
    { day: '2026-01-31' },
  ])
})

describe('the operator ->', () => {
  const from = `from (select '{"a":{"b":"x"},"l":[1,2]}'::json as doc)`

  it.each([
    "doc->'a'->>'b' = 'x' and true",
    "not 'y' = doc->'a'->>'b'",
    "'x' between doc->'a'->>'b' and 'z'",
    "doc->'a'->>'b' || '->' in ('x->')",
    "'{}' <> doc->'l'->-1",
    "not doc->'a'->>'b' like 'y'",
  ])('binds tightly in %s, on other protocols too', async condition => {
    const text = `select ${condition} as holds ${from}`
    expect(await cells(`select 1; ${text}`)).toEqual([true])
    expect((await overHttp(broker, text)).rows).toEqual([{ holds: true }])
  })

  it.each([
    "doc->'a' is not null",
    "doc->'a' = doc->'a'",
    "doc->'l'->0 = '1'",
    "doc->'l'->0 in ('1')",
    "doc->'l'->0 between '1' and '2'",
  ])('binds tightly in %s, which other protocols reject with a hint', async condition => {
    const text = `select ${condition} ${from}`
    expect(await cells(`select 1; ${text}`)).toEqual([true])
    const client = await connect(broker.url)
    onTestFinished(() => client.close())
    await expect(client.sql(text)).rejects.toMatchObject({
      hint: expect.stringContaining('parentheses'),
    })
  })

  it('binds tightly in constraints, writes and with parameters', async () => {
    await db.query("create table docs (id int primary key, doc json check (doc->'a'->>'b' <> 'y'))")
    await db.query(`insert into docs select 1, doc ${from} where doc->'a' is not null`)
    await expect(db.query(`insert into docs values (2, '{"a":{"b":"y"}}')`)).rejects.toMatchObject({
      code: '23514',
    })
    await db.query("create table docs2 as from docs where doc->'a'->>'b' like 'x%'")
    const text = "delete from docs using docs2 d where d.doc->$1->>'b' = $2 returning id"
    expect(await cells(text, ['a', 'x'])).toEqual([1])
  })
})
