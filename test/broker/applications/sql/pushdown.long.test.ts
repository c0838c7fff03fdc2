// Pushdown must only change how much is read: an engine without it gives the expected rows.

import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { type SqlParameter, sqlColumnsKey } from '../../../../wire/sql.ts'
import { openSql, type TestSql } from '../../../support/broker/applications/sql/harness.ts'
import { testSeed } from '../../../support/seed.ts'

const total = 1200
const startMs = Date.UTC(2026, 0, 1)
const keys = ['a', 'A', 'b', '7', '07', 'é', "o'k", '', 'a\0b']

let broker: RunningBroker
let client: Client
let pushed: TestSql
let plain: TestSql

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  const options = { isConfined: false, threads: 1 }
  pushed = await openSql(broker.url, options)
  plain = await openSql(broker.url, { ...options, isPushdownDisabled: true })
  const config = { 'retention.ms': '-1', [sqlColumnsKey]: 'id bigint not null' }
  await client.admin().createTopic('t', { partitions: 4, config })
  await client.admin().createTable('kv')
  const producer = client.producer()
  // Timestamps mostly rise, and a key can be in any partition.
  const recordOf = (id: number) => ({
    key: keys[id % 10] ?? null,
    timestamp: startMs + 1000 * (id + ((id * 7919) % 41) - 20),
    value: JSON.stringify({ id }),
  })
  const send = (id: number) =>
    producer.send('t', recordOf(id), { partition: id % 7 === 0 ? 3 : id % 3 })
  for (let from = 0; from < total; from += 100)
    await Promise.all(Array.from({ length: 100 }, (_, i) => send(from + i)))
  for (const [id, key] of keys.filter(Boolean).entries())
    await client.table('kv').put(key, JSON.stringify({ id }))
})

afterAll(async () => {
  await Promise.all([pushed.close(), plain.close(), client.close()])
  await broker.close()
})

/** @returns the records read with pushdown */
async function compare(text: string, values: readonly SqlParameter[] = []): Promise<number> {
  const actual = await pushed.run(text, { values })
  expect(actual.rows, text).toEqual((await plain.run(text, { values })).rows)
  return actual.recordsRead
}

const values = [150, 1, 'a', new Date(startMs + 900_000).toISOString(), 99.5, null, 2n ** 70n]
const seconds = fc.integer({ min: -50, max: total + 50 })
const iso = (second: number): string => new Date(startMs + 1000 * second).toISOString().slice(0, 19)
const odd = [
  'null',
  '$6',
  '-1',
  '1.5',
  '1e30',
  '-1e30',
  "'nan'::double",
  '9223372036854775807',
  '$7',
]
const constants: Record<string, fc.Arbitrary<string>> = {
  _partition: fc.constantFrom('0', '1', '2', '3', '4', '$2', "'2'", '2.0', ...odd),
  _offset: fc.oneof(
    fc.nat(400).map(String),
    fc.nat(400).map(String),
    fc.constantFrom('$1', '$5', "'200'", ...odd),
  ),
  _key: fc.constantFrom(
    "'a'",
    "'A'",
    "'7'",
    "'é'",
    "'o''k'",
    "''",
    "'x'",
    '$3',
    'null',
    "'a' || chr(0) || 'b'",
  ),
  _timestamp: fc.oneof(
    fc
      .tuple(seconds, fc.constantFrom("'", "Z'", ".0005'", "'::timestamp"))
      .map(([at, end]) => `'${iso(at)}${end}`),
    seconds.map(at => `'${iso(at + 19_800)}+05:30'`),
    seconds.map(at => `timestamp '${iso(at + 3600)}' at time zone 'Europe/Berlin'`),
    fc.constantFrom(
      '$4',
      'now()',
      "date '2026-01-01'",
      "'infinity'",
      "'-infinity'",
      "'1960-01-01'",
      'null',
    ),
  ),
  id: fc.nat(total).map(String),
}
const operators = fc.constantFrom('=', '=', '<', '<=', '>', '>=', '<>', 'is not distinct from')

function conditions(alias: string, columns: readonly string[]): fc.Arbitrary<string> {
  const simple = fc.constantFrom(...columns).chain(name => {
    const [column, constant] = [`${alias}.${name}`, constants[name] as fc.Arbitrary<string>]
    return fc
      .tuple(operators, constant, constant)
      .chain(([operator, a, b]) =>
        fc.constantFrom(
          `${column} ${operator} (${a})`,
          `(${a}) ${operator} ${column}`,
          `${column} in (${a}, ${b})`,
          `${column} between (${a}) and (${b})`,
          `${column} ${operator} (${a}) or ${column} ${operator} (${b})`,
          `${column} = (${a}) or ${column} is null`,
        ),
      )
  })
  const pair = fc.tuple(simple, fc.constantFrom('and', 'and', 'and not', 'or'), simple)
  return fc.oneof(
    simple,
    pair.map(([a, word, b]) => `(${a}) ${word} (${b})`),
  )
}

it('gives the same rows for random conditions, and reads less', async () => {
  const [a, b] = ['a', 'b'].map(alias => conditions(alias, Object.keys(constants)))
  const statements = fc
    .tuple(a as fc.Arbitrary<string>, b as fc.Arbitrary<string>, conditions('b', ['_key']))
    .chain(([onA, onB, onKey]) =>
      fc.constantFrom(
        `select id from t a where ${onA} order by id`,
        `select id from t a where ${onA} order by _timestamp desc, id limit 7`,
        `select a.id, b.id from t a left join t b on b.id = a.id + 1 and (${onB}) where ${onA} order by 1`,
        `with w as (from t) select id from w a where ${onA} except select id from w b where ${onB} order by 1`,
        `select a.id, b.id from t a join kv b using (_key) where (${onA}) and (${onKey}) order by 1`,
        `select id from t a where (${onA}) and not exists (from t b where b.id = a.id + 1 and (${onB})) order by 1`,
        `from (select *, rank() over (partition by _key order by id) from t) a where ${onA} order by id`,
      ),
    )
  let narrowed = 0
  const texts = await fc.sample(statements, { seed: testSeed, numRuns: 60 })
  for (const text of texts) if ((await compare(text, values)) < total) narrowed++
  expect(narrowed).toBeGreaterThan(texts.length / 20)
})

it.each([
  ['_partition = 3', 172],
  ['_partition in (3, 9) and _offset between 10 and 19', 10],
  ['_partition = $2 and _offset = $1', 1],
  ['_offset < 2 or _offset = 4', 20],
  ['_timestamp > now() - interval 1 second', 0],
  ['_timestamp >= $4', 400],
])('reads little for %s', async (condition, recordsMax) => {
  expect(
    await compare(`select id from t where ${condition} order by 1`, values),
  ).toBeLessThanOrEqual(recordsMax)
})

it.each([
  'select count(*) from t where _offset = 5',
  'select median(id), list(id order by id), avg(id) from t where _offset = 5',
  'select id, n from t, unnest([1, 2]) u(n) where _offset = 5 order by all',
  'select t.id, kv.id from t left join kv using (_key) where _offset = 5 order by all',
  'select id from t where _offset = 5 qualify row_number() over (partition by _key order by id) = 1 order by 1',
  'with w as (from t) select id from w where _offset = 5 union select id from w where _offset = 6 order by 1',
])('reads little for %s', async text => {
  expect(await compare(text)).toBeLessThan(20)
})

it.each([
  'select id from t order by _offset desc, _partition limit 10',
  'select id from t order by _timestamp desc, id limit 10',
  'select id, _timestamp as at from t order by 2 desc, 1 limit 3 offset 5',
  'from t where _partition = 1 order by _offset desc limit $2',
  "select id from t where _key = 'a' order by _timestamp desc, id limit 1",
])('reads only the end for %s', async text => {
  expect(await compare(text, values)).toBeLessThan(total / 4)
})

it.each([
  'select id from t where id < 100 order by _offset desc, id limit 3',
  'select id from t where _offset < 100 order by _timestamp desc, id limit 3',
  'select id from t order by _offset, id limit 3',
  'select id, count(*) over () from t order by _offset desc, id limit 3',
  'select -_offset as _offset from t order by 1 desc limit 3',
  'select distinct _offset // 100 * 100 as _offset from t order by 1 desc limit 3',
  'select count(*), (select _offset from t order by _offset desc limit 1) from t',
  'from (select id, _offset from t order by _offset desc, id limit 9) where _offset < 341 order by 1',
  'from (select id, _offset, row_number() over (order by id) from t) where _offset = 300 order by 1',
  'select count(*) from (select _offset, row_number() over () as n from t) where _offset > 9 and n > 1100',
  "select id from t where _key collate nocase = 'a' order by 1",
  'select id from t where try_cast(_key as int) = 7 order by 1',
  'select id from t where _offset::varchar > 5::varchar order by 1',
  'select id from t where _offset::float / 2 = 2.5 order by 1',
  "select id from t where _timestamp::date = '2025-12-31' order by 1",
  "select id from t where _key < 'b' and _key > '1' order by 1",
  "select '01'::bit, 1e50::bignum, unhex('ff'), id from t where _offset = 1 order by id",
  'select count(*), min(_offset), max(_timestamp) from t',
])('is not misled by %s', async text => {
  expect((await plain.run(text)).rows).not.toEqual([])
  await compare(text)
})

it('finds the newest timestamp at the start of a partition', async () => {
  await client.admin().createTopic('late', { config: { 'retention.ms': '-1' } })
  const producer = client.producer()
  const send = (id: number, timestamp: number) =>
    producer.send('late', { timestamp, value: `{"id":${id}}` })
  await Promise.all(Array.from({ length: 50 }, (_, id) => send(id, id === 1 ? startMs : id)))
  const { rows } = await pushed.run('select id from late order by _timestamp desc limit 2')
  expect(rows).toEqual([['1'], ['49']])
})

it.each([
  ['bigint', '9007199254740993', '9007199254740992'],
  ['uuid', 'f0000000-0000-4000-8000-0000000000ff', '00000000-0000-4000-8000-000000000001'],
])('looks up a primary key of type %s', async (type, key, other) => {
  await pushed.run(`create table by_${type} (id ${type} primary key)`)
  await pushed.run(`insert into by_${type} values ($1), ($2)`, { values: [key, other] })
  for (const value of [key, other]) {
    const result = await pushed.run(`from by_${type} where id = $1`, { values: [value] })
    expect(result).toMatchObject({ rows: [[value]], recordsRead: 1 })
  }
})

it('stops reading at a LIMIT', async () => {
  await client.admin().createTopic('wide')
  const value = JSON.stringify({ text: 'x'.repeat(100_000) })
  const producer = client.producer()
  await Promise.all(Array.from({ length: 200 }, () => producer.send('wide', { value })))
  expect((await pushed.run('select length(text) from wide limit 1')).recordsRead).toBeLessThan(100)
})

it('reads ahead in a long scan without losing rows or errors', async () => {
  await client.admin().createTopic('long', { config: { [sqlColumnsKey]: 'n int, text text' } })
  const producer = client.producer()
  const text = 'x'.repeat(200)
  for (let n = 0; n <= 30_000; n++)
    producer.enqueue('long', { value: { n: n < 30_000 ? n : 0.5, text } })
  await producer.flush()
  const side = '(select n from long where _offset < 30000)'
  const { rows } = await pushed.run(`select count(*), sum(n) from ${side} join ${side} using (n)`)
  expect(rows).toEqual([['30000', String((30_000 * 29_999) / 2)]])
  await expect(pushed.run('select sum(n) from long')).rejects.toThrow('offset 30000')
  expect((await pushed.run('select n from long limit 1 offset 20000')).rows).toEqual([['20000']])
})
