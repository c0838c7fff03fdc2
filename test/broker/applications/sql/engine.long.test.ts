// Types, cells, parameters, statement kinds and errors of the engine, through a session on a real broker.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import type { LogloomError } from '../../../../wire/errors.ts'
import { cellKindOf, type SqlParameter, sqlColumnsKey } from '../../../../wire/sql.ts'
import { openSql, type TestSql } from '../../../support/broker/applications/sql/harness.ts'

let broker: RunningBroker
let client: Client
let sql: TestSql
let topics = 0

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
  await client
    .producer()
    .send('orders', { key: 'k', value: '{"id":1,"kind":"a"}', headers: { h: 'v' } })
})

afterAll(async () => {
  await Promise.all([sql.close(), client.close()])
  await broker.close()
})

const rows = async (text: string, ...values: SqlParameter[]) =>
  (await sql.run(text, { values })).rows
const errorOf = (text: string): Promise<LogloomError> =>
  sql.run(text).then(
    result => expect.unreachable(`${text} gave ${JSON.stringify(result.rows)}`),
    (error: LogloomError) => error,
  )

async function topicWith(
  definition: string,
  values: readonly (string | Uint8Array | null)[],
): Promise<string> {
  const name = `t${topics++}`
  await client.admin().createTopic(name, { partitions: 1, config: { [sqlColumnsKey]: definition } })
  const producer = client.producer()
  await Promise.all(values.map(value => producer.send(name, { value })))
  return name
}

describe('fields', () => {
  // The JSON that fits, with its cell, and the JSON that does not.
  it.each<[string, Record<string, string>, string[]]>([
    [
      'bigint',
      { '-7': '-7', '2.0': '2', '1e3': '1000', '"9007199254740993"': '9007199254740993' },
      ['1.7', '"7"', 'true', '9223372036854775808', '1e999999999'],
    ],
    ['utinyint', { '255': '255' }, ['256', '-1']],
    [
      'double',
      {
        '0.1': '0.1',
        '1e-7': '1e-7',
        '"NaN"': 'NaN',
        '123456789012345680000': '123456789012345680000',
      },
      ['9007199254740993', '1e400', '"1.5"', '[]'],
    ],
    ['float', { '0.1': '0.1' }, ['16777217', '1e39']],
    [
      'decimal(20,2)',
      { '123456789012345678.91': '123456789012345678.91', '"-0.500"': '-0.50', '5e-2': '0.05' },
      ['1.234', '1e18', '1000000000000000000', '"x"', '""', '"1."'],
    ],
    ['boolean', { false: 'false' }, ['0', '"true"']],
    [
      'varchar',
      {
        '"a\\n\\u00e9 and some more"': 'a\né and some more',
        '1.50': '1.50',
        '""': '',
        '{"a":1}': '{"a":1}',
      },
      [],
    ],
    ['json', { '[1,\n2]': '[1,2]', '"x"': '"x"' }, []],
    [
      'date',
      {
        '"2024-02-29"': '2024-02-29',
        '"2000-02-29"': '2000-02-29',
        '"300000-12-31"': '300000-12-31',
      },
      [
        '"2023-02-29"',
        '"1900-02-29"',
        '"2024-04-31"',
        '"2024-13-01"',
        '"2024-01-01T10:00:00"',
        '19000',
      ],
    ],
    [
      'timestamp',
      {
        '"2024-01-02 03:04:05.120000000Z"': '2024-01-02T03:04:05.12',
        '"1960-01-02"': '1960-01-02T00:00:00',
      },
      ['"2024-01-02T03:04:05.1234567"', '"2024-01-02T03:04:05+02:00"'],
    ],
    [
      'timestamptz',
      {
        '"2024-01-02T03:04:05+02:00"': '2024-01-02T01:04:05Z',
        '"2024-01-02T03:04"': '2024-01-02T03:04:00Z',
      },
      ['"yesterday"'],
    ],
    ['time', { '"03:04:05.5"': '03:04:05.5' }, ['"25:00:00"']],
    ['blob', { '"AFwn/w=="': 'AFwn/w==', '""': '' }, ['"not base64"', '1']],
    ["enum('a', 'b')", { '"b"': 'b' }, ['"c"']],
    ['int[]', { '[1, null]': '[1,null]', '[]': '[]' }, ['[1.5]', '1']],
    [
      'varchar[][]',
      { '[["it\'s \\\\ \\" ,]", "NULL", " "], null]': '[["it\'s \\\\ \\" ,]","NULL"," "],null]' },
      ['["a"]'],
    ],
    [
      'struct(a blob, "b\'" json, c decimal(3,1))',
      { '{"b\'": {"x": "\'"}, "a": "AFw=", "z": 0}': '{"a":"AFw=","b\'":{"x": "\'"},"c":null}' },
      ['{"c": 1.25}'],
    ],
    [
      'map(int, date)',
      { '{"1": "2024-01-02"}': '{"1":"2024-01-02"}', '{}': '{}' },
      ['{"x": null}', '{"null": null}'],
    ],
  ])('reads %s exactly or not at all', async (type, fitting, others) => {
    const count = Object.keys(fitting).length
    const topic = await topicWith(
      `f ${type}`,
      [...Object.keys(fitting), ...others].map(json => `{"f":${json}}`),
    )
    expect((await rows(`select f from ${topic} where _offset < ${count}`)).flat()).toEqual(
      Object.values(fitting),
    )
    for (const [i, json] of others.entries()) {
      const error = await errorOf(`select f from ${topic} where _offset = ${count + i}`)
      expect(error.message).toContain(`column "f" of "${topic}"`)
      expect(error.message).toContain(`${json} at partition 0, offset ${count + i}`)
      expect(error.hint).toContain("_value->>'f'")
    }
  })

  it('warns of unreadable records only if it needs their fields, and not of tombstones', async () => {
    const topic = await topicWith('n int', [
      '{"n":1}',
      null,
      '{"n":2',
      '[3]',
      Uint8Array.of(255),
      '{}',
    ])
    expect(
      await sql.run(
        `select count(*), sum(a.n) from ${topic} a join ${topic} b on a._offset = b._offset and b.n is distinct from 9`,
      ),
    ).toMatchObject({
      rows: [['6', '1']],
      recordsUnreadable: 3,
      warnings: [
        expect.stringMatching(/3 unreadable records.*partition 0, offset 2.*not a JSON object/),
      ],
    })
    expect(await sql.run(`select count(*) from ${topic}`)).toMatchObject({
      rows: [['6']],
      warnings: [],
    })
    expect(await sql.run(`select count(_value) from ${topic}`)).toMatchObject({
      rows: [['4']],
      warnings: [expect.stringMatching(/offset 4: its value is not UTF-8/)],
    })
  })

  it('has the metadata columns that the statement names', async () => {
    const { columns } = await sql.run('from orders')
    expect(columns.map(({ name }) => name).join()).toBe(
      'id,kind,_partition,_offset,_timestamp,_key',
    )
    expect(await rows("select _headers, _value->>'kind' from orders")).toEqual([['{"h":"v"}', 'a']])
  })

  it.each([
    ['int', '7', '007'],
    ['decimal(2,2)', '-0.50', '0.123'],
    ['date', '2026-01-02', '2026-01-02 10:00'],
    ['timestamptz', '2026-01-02T03:04:05Z', '2026-01-02 03:04:05.1234567'],
  ])('rejects a key that a cast to %s would change', async (type, fitting, other) => {
    const table = `t${topics++}`
    await sql.run(`create table ${table} (id ${type} primary key)`)
    expect(await rows(`insert into ${table} values ($1); from ${table}`, fitting)).toEqual([
      [fitting],
    ])
    await expect(client.table(table).put(other, '{}')).rejects.toThrow(`"${other}"`)
    await client.producer().send(table, { key: other, value: '{}' })
    expect((await errorOf(`from ${table}`)).message).toContain(`"${other}"`)
  })

  it.each([
    'a) as (select 1',
    'a int); create table other (b int',
    "a text default current_setting('home_directory')",
    'a text default "json_serialize_plan"(\'from orders\')',
    'a text default (select kind from orders)',
    'a text collate nocase',
  ])('does not run the definition %s', async definition => {
    const topic = await topicWith(definition, [])
    const error = await errorOf(`from ${topic}`)
    expect(error.details['sqlState']).toBe('42P16')
    expect(error.message).toContain(topic)
    expect(await rows(`select id as ${topic} from orders`)).toEqual([['1']])
    await client.admin().deleteTopic(topic)
  })
})

describe('results', () => {
  it.each([
    ['(-9223372036854775808)::bigint', 'BIGINT', '-9223372036854775808'],
    ["'-inf'::double", 'DOUBLE', '-Infinity'],
    [
      "'2026-01-02 03:04:05.000678+01'::timestamptz",
      'TIMESTAMP WITH TIME ZONE',
      '2026-01-02T02:04:05.000678Z',
    ],
    [
      "'2026-01-02 03:04:05.123456789'::timestamp_ns",
      'TIMESTAMP_NS',
      '2026-01-02T03:04:05.123456789',
    ],
    ["'infinity'::timestamp", 'TIMESTAMP', 'infinity'],
    ['interval 36 hour', 'INTERVAL', '36:00:00'],
    ["'é'", 'VARCHAR', 'é'],
    ["['[nan,]'::json]", 'JSON[]', '[["nan"]]'],
    [
      '{n: 9007199254740993, d: 1.50}',
      'STRUCT("n" BIGINT, "d" DECIMAL(3,2))',
      '{"n":"9007199254740993","d":"1.50"}',
    ],
    ["(1, 'a')", 'TUPLE(INTEGER, VARCHAR)', '[1,"a"]'],
    ['{a: [1]}::variant', 'VARIANT', '{"a":[1]}'],
    ["[chr(65279) || 'x']", 'VARCHAR[]', '["\ufeffx"]'],
    ['null', 'VARCHAR', null],
  ])('gives %s as a cell', async (expression, type, cell) => {
    expect(await sql.run(`select ${expression} as c`)).toMatchObject({
      columns: [{ name: 'c', type }],
      rows: [[cell]],
    })
  })

  it("gives a cell for the extremes of all of DuckDB's types", async () => {
    const { columns, rows: extremes } = await sql.run('from test_all_types()')
    expect(extremes).toHaveLength(3)
    for (const [i, { type }] of columns.entries())
      if (cellKindOf(type) === 'json') for (const row of extremes) JSON.parse(row[i] ?? 'null')
  })

  it('sends wide rows in bounded chunks', async () => {
    const counts: number[] = []
    for await (const event of sql.session.execute("select repeat('x', 100000) from range(50)"))
      if (event.type === 'rows') counts.push(event.rows.length)
    expect(counts.reduce((sum, count) => sum + count)).toBe(50)
    expect(Math.max(...counts)).toBeLessThanOrEqual(10)
  })

  it('fails, rather than ends, if a late row has an error', async () => {
    const error = await errorOf("select if(range < 300000, '1', 'x')::int from range(300001)")
    expect(error.details['sqlState']).toBe('22P02')
  })
})

describe('statements', () => {
  it('binds parameters by their types', async () => {
    const values = [1, 2n ** 40n, 0.5, "it's", true, Uint8Array.of(1), null]
    expect(await rows('select ?, ?, ?, ?, ?, ?, ?', ...values)).toEqual([
      ['1', '1099511627776', '0.5', "it's", 'true', 'AQ==', null],
    ])
    expect(await rows('select kind from orders where id = $2', 'unused', '1')).toEqual([['a']])
  })

  it('rejects a JSON array that would be read as text', async () => {
    const list = JSON.stringify(['ab', 'i\nj'])
    for (const text of ['select $1::text[]', "select 'a' in $1"])
      await expect(rows(text, list)).rejects.toThrow('$1 is JSON')
    expect(await rows("select $1::json::text[], 'a' in $1::json::text[]", list)).toEqual([
      [list, 'false'],
    ])
    expect(await rows('select $1::text[]', '["a\\\\n"]')).toEqual([['["a\\\\n"]']])
  })

  it('describes parameters and columns', async () => {
    expect(await sql.session.describe('select $1, kind from orders where id = $3')).toEqual({
      parameters: ['UNKNOWN', 'UNKNOWN', 'BIGINT'],
      columns: [
        { name: '$1', type: 'VARCHAR' },
        { name: 'kind', type: 'VARCHAR' },
      ],
    })
  })

  it.each([
    ['show tables', 'orders'],
    ['describe orders', 'kind,VARCHAR'],
    ['summarize orders', 'kind,VARCHAR,a,a'],
    ["select column_name from information_schema.columns where table_name = 'orders'", 'id,kind'],
    ['explain analyze select kind from orders', 'kind'],
    ['pivot (select id, kind from orders) on kind using sum(id) + 41', '42'],
    ["select kind || count(*) from query_table('orders') group by kind", 'a1'],
    ['select kind || count(*) from memory.public.ORDERS group by kind', 'a1'],
  ])('runs %s', async (text, expected) => {
    expect((await rows(text)).join()).toContain(expected)
  })

  it.each([
    ['select 1 +', '42601', 'syntax error'],
    ['select missing from orders', '42703', "_value->>'missing'"],
    ['from shop.orders', '42P01', '"shop.orders"'],
    ['from shop-orders', '42601', '"shop-orders"'],
    ['select kind, count(*) from orders', '42803', 'GROUP BY'],
    ['select nope(1)', '42883', 'nope'],
    ['select $1', '42P02', '$1'],
    ['select $name', '42P02', '$1'],
    ['select 1 // 0', '22012', 'nullif'],
    ['select kind::int from orders', '22P02', "'a'"],
    ['select st_point(1, 2)', '0A000', 'extensions'],
    ['explain analyze set threads = 2', '0A000', 'SET'],
    ["from enable_logging(storage := 'memory')", '0A000', 'enable_logging'],
    ['select setseed(0.5)', '0A000', 'other sessions'],
    ['explain analyze insert into orders (id) values (2)', '0A000', 'EXPLAIN'],
  ])('explains the error of %s', async (text, sqlState, expected) => {
    const { details, message, hint } = await errorOf(text)
    expect(details['sqlState']).toBe(sqlState)
    expect(`${message} ${hint}`).toContain(expected)
    expect(message).not.toMatch(/logloom_scan/i)
  })
})
