// What a write stores: the conversion of its values, the parts of a row that it does not name, keys, and copies.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { ExecuteOptions } from '../../../../broker/applications/sql/session/session.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { openSql, type TestSql } from '../../../support/broker/applications/sql/harness.ts'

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

let tables = 0

/** Runs `text`, in which `t` is a new table with these rows. @returns its rows afterwards, and any error or warning */
async function write(
  columns: string | undefined,
  rows: Record<string, string>,
  text: string,
  options?: ExecuteOptions,
) {
  const name = `t${++tables}`
  const config = columns === undefined ? {} : { 'logloom.sql.columns': columns }
  await client.admin().createTable(name, { config })
  const table = client.table(name)
  await Promise.all(Object.entries(rows).map(([key, value]) => table.put(key, value)))
  const outcome = await sql.run(text.replace(/\bt\b/g, name), options).then(
    ({ warnings }) => (warnings.length > 0 ? { warning: warnings.join() } : {}),
    (error: Error) => ({ error: error.message }),
  )
  const stored: Record<string, unknown> = {}
  for await (const { key, value } of table.list()) stored[key] = value
  return { stored, ...outcome }
}

const containing = (text: string): string => expect.stringContaining(text) as string

describe('a value', () => {
  const forms = (value: string): string[] => [
    `insert into t values (${value}, 'k')`,
    `insert into t select ${value}, 'k'`,
    `merge into t using (select 'k' _key, ${value} v) using (_key) when not matched then insert by name`,
  ]

  it.each([
    ['int', `'"7"'::json`, '7'],
    ['int', `'null'::json`, 'null'],
    ['decimal(38,18)', '19.99::double', '"19.990000000000000000"'],
    ['text', String.raw`'"a\nb"'::json`, String.raw`"a\nb"`],
    ['text', '1.50', '"1.50"'],
    ['blob', `'"aGk="'::json`, '"aGk="'],
    ['json', `{a: '1.10'::json}`, '{"a":1.10}'],
    ['timestamp', `timestamptz '2026-01-01 00:30:00+02'`, '"2025-12-31T22:30:00"'],
    ['text[]', String.raw`'["a\nb", "NULL", null]'`, String.raw`["a\nb","NULL",null]`],
    ['struct(n int, s text)', `'{"N":1.0,"s":"x","other":null}'::json`, '{"n":1,"s":"x"}'],
  ])('of a column of %s is exact: %s', async (type, value, json) => {
    for (const text of forms(value))
      expect(await write(`v ${type}`, {}, text), text).toEqual({ stored: { k: `{"v":${json}}` } })
  })

  it.each([
    ['int[]', '[1.5]', '[2]'],
    ['decimal(5,2)', `'1.239'`, '"1.24"'],
    ['float', '1234567.89', '1234567.9'],
    ['date', `timestamp '2026-01-01 10:00'`, '"2026-01-01"'],
  ])('of a column of %s is rounded with a warning: %s', async (type, value, json) => {
    for (const text of forms(value))
      expect(await write(`v ${type}`, {}, text), text).toEqual({
        stored: { k: `{"v":${json}}` },
        warning: containing('was rounded'),
      })
  })

  it.each([
    ['int[]', `['1.5']`, 'a fraction'],
    ['map(text, int)', `'{a=1.5}'`, 'a fraction'],
    ['decimal(5,2)', `'1.239'::json`, 'more than 2 digits'],
    ['double', `'9007199254740993'::json`, 'too many digits'],
    ['boolean', '2', 'neither 0 nor 1'],
    ['date', `'01/02/26'`, 'a year of four digits'],
    ['date', `'2026-01-01 10:00'`, 'a time of day'],
    ['timestamp', `'2026-01-01T00:30:00+02:00'`, 'time zone'],
    ['struct(n int)', '{n: 1, x: 2}', '"x" would be lost'],
  ])('of a column of %s is rejected: %s', async (type, value, reason) => {
    for (const text of forms(value))
      expect(await write(`v ${type}`, {}, text), text).toEqual({
        stored: {},
        error: containing(reason),
      })
  })

  it('is converted in a default, and in each row of a long list', async () => {
    const insert = `insert into t (_key) values ('k')`
    expect(await write(`v int[] default ['1.5']`, {}, insert)).toMatchObject({
      error: containing('a fraction'),
    })
    const rows = Array.from({ length: 20 }, (_, i) => `(${i}::int, 'k${i}')`).join()
    expect(await write('v int', {}, `insert into t values ${rows}, ('1.' || 5, 'x')`)).toEqual({
      stored: {},
      error: containing('a fraction'),
    })
  })

  it('keeps its own type in a field that is null or mixed', async () => {
    const row = '{"a":null,"b":null,"c":null,"d":null,"m":1}'
    const update = `update t set a = false, b = 5.50, c = ['x'], d = $1, m = '2' where _key = 'k'`
    expect(
      await write(undefined, { k: row, l: '{"m":"x"}' }, update, { values: ['true'] }),
    ).toEqual({
      stored: { k: '{"a":false,"b":5.50,"c":["x"],"d":"true","m":"2"}', l: '{"m":"x"}' },
    })
  })

  it('becomes a string in an inferred text column only with a warning', async () => {
    expect(await write(undefined, { k: '{"s":"a"}' }, 'update t set s = false')).toEqual({
      stored: { k: '{"s":"false"}' },
      warning: containing('stored as a string'),
    })
  })
})

describe('an update', () => {
  const columns = 'l struct(sku text)[]'
  const rows = { k: '{"l":[{"sku":"a","n":1},{"sku":"a","n":2},{"sku":"b"}]}' }

  it.each(['l[2:]', `list_append(l[3:], {sku: 'c'})`])(
    'fails if it is unclear which items keep their undeclared members: %s',
    async value => {
      expect(await write(columns, rows, `update t set l = ${value}`)).toEqual({
        stored: rows,
        error: containing('which items'),
      })
    },
  )

  it('warns if it replaces such items', async () => {
    expect(await write(columns, rows, `update t set l = [{sku: 'c'}]`)).toEqual({
      stored: { k: '{"l":[{"sku":"c"}]}' },
      warning: containing('were not kept'),
    })
  })

  it('keeps white space, and the digits of an inferred object', async () => {
    const row = '{ "n": 1, "o": {"x":12345678901234567890.10} }'
    const update = `update t set n = 2, o = json_merge_patch(o, '{"y":1}')`
    expect((await write(undefined, { k: row }, update)).stored).toEqual({
      k: '{ "n": 2, "o": {"x":12345678901234567890.10,"y":1} }',
    })
  })

  it('writes all fields of a positional OR REPLACE over its _value', async () => {
    const replace = `insert or replace into t select 'k', 1, 2, '{"c":3}' as _value`
    expect(await write(undefined, { k: '{"a":1,"b":2}' }, replace)).toEqual({
      stored: { k: '{"c":3,"a":1,"b":2}' },
    })
  })
})

describe('a key in another spelling', () => {
  const id = 'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'

  it('is found at a position at which its row still existed', async () => {
    await sql.run('create table devices (id uuid primary key)')
    await client.table('devices').put(id, '{}')
    const select = `select _key from devices where id = '${id.toLowerCase()}'`
    const { position: asOf, recordsRead } = await sql.run(select)
    await client.table('devices').delete(id)
    expect([recordsRead, (await sql.run(select, { asOf })).rows]).toEqual([1, [[id]]])
  })

  it('can be deleted if another row has the same key', async () => {
    const rows = { '1.5': '{"n":1}', '1.50': '{"n":2}' }
    const columns = 'id decimal(4,2) primary key, n int'
    expect(await write(columns, rows, 'update t set n = 3')).toEqual({
      stored: rows,
      error: containing('two rows for one key'),
    })
    expect(await write(columns, rows, 'delete from t where n = 1')).toEqual({
      stored: { '1.50': '{"n":2}' },
    })
  })
})

it('rejects a copy that loses tombstones, warns of headers, and keeps those that it names', async () => {
  await client.producer().send('users', { key: 'a', value: '{"n":1}', headers: { h: 'v' } })
  await client.producer().send('users', { key: 'a', value: null })
  await expect(sql.run('create table lossy as from users')).rejects.toThrow('a tombstone')
  const { rowCount, warnings } = await sql.run(
    'create table lossy as from users where _value is not null',
  )
  expect([rowCount, warnings]).toEqual([1, expect.arrayContaining([containing('headers of')])])
  const select = 'select _key, _value, _headers from'
  expect((await sql.run(`create table whole as ${select} users`)).warnings).toEqual([])
  expect((await sql.run(`${select} whole`)).rows).toEqual((await sql.run(`${select} users`)).rows)
})

describe('a write that would take missing data for nulls', () => {
  const rows = { a: '{"n":1,"address":{"city":"Oslo"}}', b: 'text', c: '{"address":{}}' }

  it.each([
    ['create table t_copy as from t', /would be copied as nulls/],
    ['delete from t where n is null', /row "b" .* not a JSON object/],
    [
      "delete from t where address.citty is null and _key <> 'b'",
      /no record has a value in field address.citty/,
    ],
    ["update t set n = address.citty where _key = 'a'", /address.citty/],
  ])('fails: %s', async (text, message) => {
    expect(await write(undefined, rows, text)).toEqual({
      stored: rows,
      error: expect.stringMatching(message),
    })
  })

  it.each([
    ['create table t_part as from t where n is not null', ['a', 'b', 'c']],
    ["delete from t where _key = 'b'", ['a', 'c']],
    ['delete from t where n = 1', ['b', 'c']],
    ["delete from t where address->>'zip' is null and _key <> 'b'", ['b']],
    ['truncate t', []],
  ])('succeeds if it chooses the rows: %s', async (text, keys) => {
    const outcome = await write(undefined, rows, text)
    expect([Object.keys(outcome.stored), 'error' in outcome]).toEqual([keys, false])
  })

  it('fails if * lacks some fields', async () => {
    const wide = JSON.stringify(
      Object.fromEntries(Array.from({ length: 600 }, (_, i) => [`f${i}`, i])),
    )
    expect(await write(undefined, { a: wide }, 'create table t_wide as from t')).toMatchObject({
      error: containing('more than 500 fields'),
    })
  })
})

it('warns if a trim since the position may have removed records of a time range', async () => {
  for (const timestamp of [5000, 1000, 5000])
    await client.producer().send('timed', { value: '{}', timestamp })
  const select = 'select count(*) from timed where _timestamp > to_timestamp(2)'
  const { position: asOf } = await sql.run(select)
  await client.admin().deleteRecords('timed', 0, 1)
  expect((await sql.run(select, { asOf })).warnings).toEqual([containing('have been deleted')])
  expect((await sql.run(select)).warnings).toEqual([])
})
