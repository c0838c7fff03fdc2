// Exports random rows in each format, and imports them again. Each value must be as it was.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { EngineProcess } from '../../../../../broker/applications/sql/session/engine-process.ts'
import {
  type ExecuteOptions,
  SqlSession,
} from '../../../../../broker/applications/sql/session/session.ts'
import { FileEngine } from '../../../../../broker/cli/sql/files/file-engine.ts'
import { csvFormat, jsonFormat } from '../../../../../broker/cli/sql/result-formats.ts'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { type Client, connect } from '../../../../../client/index.ts'
import { sqlColumnsKey } from '../../../../../wire/sql.ts'
import {
  openSql,
  type Result,
  resultsOf,
  type TestSql,
} from '../../../../support/broker/applications/sql/harness.ts'
import { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { testSeed } from '../../../../support/seed.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'
import { eventsOf, jsonOf, parseJson, specsOf, type Value, words } from './events.ts'
import { containsSurrogates } from './expressions.ts'
import { keyOf } from './queries.ts'

const rounds = Number(process.env['LOGLOOM_TEST_ROUNDS'] ?? 4)
const texts = [
  ...words,
  ...'007|1.10|1,234|=1+1|-x|@a| a |a\nb|a\r\nb|\t|a\0b|\\N|NULL|NaN|true|01/02/26|2026-01-02|1e5'.split(
    '|',
  ),
  ...'{"a": 1}|[1|\ufeffa|```|Total|a;b|// a|\''.split('|'),
].map(text => JSON.stringify(text))
const listOf = (items: string[]): string[] => [
  '[]',
  '[null]',
  ...items.map(item => `[${item},${items[0]}]`),
]
const doubles = [
  '0.1',
  '-0.25',
  '1e+300',
  '5e-324',
  '0.30000000000000004',
  '1234',
  '1.234',
  '"NaN"',
  '"-Infinity"',
]

const jsonItems = [...texts, '{"a":[1,null]}', '1.10', '0.12345678901234567890', '[]']

/** As SQL stores them. */
const valuesByType: Record<string, string[]> = {
  text: texts,
  boolean: ['true', 'false'],
  integer: ['0', '-2147483648', '2026'],
  bigint: ['1', '"9223372036854775807"', '"-9007199254740993"'],
  hugeint: ['7', `"${'9'.repeat(30)}"`],
  double: doubles,
  float: ['0.1', '1234567.9', '3.4e+38'],
  'decimal(10,3)': ['"1.234"', '"-0.500"', '"1234567.000"'],
  'decimal(38,20)': ['"0.12345678901234567890"', '"123456789012345678.00000000000000000001"'],
  date: ['"2026-01-02"', '"0001-01-01"', '"infinity"'],
  time: ['"00:00:00"', '"23:59:59.999999"'],
  timestamp: ['"2026-01-02T03:04:05"', '"1969-12-31T23:59:59.000001"'],
  timestamp_ns: ['"2026-01-02T03:04:05.123456789"', '"2026-01-02T00:00:00"'],
  timestamptz: ['"2026-01-02T03:04:05Z"', '"2026-01-02T03:04:05.5Z"'],
  interval: ['"1 day"', '"1 year 2 months 00:00:01.5"'],
  uuid: ['"550e8400-e29b-41d4-a716-446655440000"'],
  blob: ['""', '"AP8="', '"XHg0MQ=="'],
  json: ['{"a":[1,null]}', '{"id":9007199254740993}', '"5"', '5', '1.5', 'true', '[]', '"=a"'],
  'text[]': listOf(texts),
  'double[]': listOf(doubles),
  'blob[]': listOf(['"AP8="']),
  'struct(s text, n bigint)': texts.map(text => `{"s":${text},"n":"9007199254740993"}`),
  'map(text, integer)': ['{}', ...texts.map(text => `{${text}:1}`)],
  'json[]': listOf(jsonItems),
  'json[][]': listOf(listOf(jsonItems)),
  'struct(l json[])': listOf(jsonItems).map(list => `{"l":${list}}`),
}

const engine = new EngineProcess({ isConfined: false, threads: 1 })
const files = new FileEngine(engine, { warn: () => {} })
let broker: RunningBroker
let client: Client
let sql: TestSql

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  sql = await openSql(broker.url)
})

afterAll(async () => {
  engine.close()
  await Promise.all([files.reset(), sql.close(), client.close()])
  await broker.close()
})

async function run(text: string, options?: ExecuteOptions): Promise<Result> {
  return (await resultsOf(new SqlSession(sql.request, files), text, options)).at(-1) as Result
}

async function exported(query: string, format: string): Promise<string> {
  const path = join(temporaryDirectory(), `rows.${format}`)
  const output = format === 'parquet' ? ({ path, format } as const) : undefined
  const { columns, rows } = await run(query, { output, isExhaustive: true })
  const writer =
    format === 'csv' ? csvFormat(columns, { isRaw: false, isFile: true }) : jsonFormat(columns)
  if (output === undefined) writeFileSync(path, writer.format(rows, true))
  return path
}

async function produce(topic: string, values: readonly string[], config = {}): Promise<void> {
  await client.admin().createTopic(topic, { partitions: 1, config })
  const producer = client.producer()
  await Promise.all(values.map(value => producer.send(topic, { value })))
  await producer.close()
}

const seeds = Array.from({ length: rounds }, (_, i) => testSeed * 1000 + i)

it.each(seeds)('keeps the values of declared columns, with seed %d', async seed => {
  const random = new FuzzRandom(seed)
  const types = Object.keys(valuesByType)
  const definition = `id integer, ${types.map((type, i) => `c${i} ${type}`).join()}`
  const values = Array.from({ length: random.pick([1, 3, 40]) }, (_, id) => {
    const members = types.map(
      (type, i) => `"c${i}":${random.oneIn(6) ? null : random.pick(valuesByType[type] ?? [])}`,
    )
    return `{"id":${id},${members.join()}}`
  })
  await produce(`typed${seed}`, values, { [sqlColumnsKey]: definition })
  const { rows } = await run(`from typed${seed} order by id`)
  for (const format of ['csv', 'ndjson', 'parquet']) {
    const path = await exported(`from typed${seed}`, format)
    const copy = `${format}${seed}`
    await run(`create table ${copy} (${definition}); insert into ${copy} from '${path}'`)
    const imported = await run(`from ${copy} order by id`)
    expect(format === 'ndjson' ? unescapeLineSeparators(imported) : imported.rows, format).toEqual(
      rows,
    )
  }
})

/** A JSON export escapes U+2028, and a JSON column keeps the spelling of a string that it imports. */
function unescapeLineSeparators({ columns, rows }: Result): Result['rows'] {
  return rows.map(row =>
    row.map((cell, i) =>
      cell !== null && columns[i]?.type.includes('JSON')
        ? cell.replaceAll('\\u2028', '\u2028')
        : cell,
    ),
  )
}

it('keeps the spelling of numbers in JSON columns', async () => {
  const definition = 'id integer, j json, l json[]'
  await run(`create table numbers (${definition}); create table numbers_copy (${definition});
    insert into numbers values (1, '5', '[1.10, null]'), (2, '1.5', ['0.12345678901234567890'::json])`)
  await run(`insert into numbers_copy from '${await exported('from numbers', 'csv')}'`)
  expect((await run('from numbers_copy order by id')).rows).toEqual([
    ['1', '5', '[1.10,null]'],
    ['2', '1.5', '[0.12345678901234567890]'],
  ])
})

it.each(seeds)('keeps the fields of events, with seed %d', async seed => {
  const random = new FuzzRandom(seed)
  // A column has one spelling and one type, and its text is valid Unicode.
  const specs = specsOf(random).filter(
    spec => spec.twist !== 'case' && spec.twist !== 'string' && !containsSurrogates(spec),
  )
  const events = eventsOf(random, specs, 1100)
  await produce(
    `events${seed}`,
    events.map(event => jsonOf(event)),
  )
  const query = `select * exclude (_partition, _offset, _timestamp, _key) from events${seed}`
  for (const format of ['ndjson', 'parquet']) {
    const copy = `events_${format}${seed}`
    await run(`create table ${copy} as from '${await exported(query, format)}'`, { isBulk: true })
    const { rows } = await run(`select _value from ${copy} order by id`)
    expect(rows).toHaveLength(events.length)
    for (const [i, [value]] of rows.entries())
      expect(keyOf(withoutNulls(parseJson(value as string))), format).toBe(
        keyOf(withoutNulls(events[i] ?? null)),
      )
  }
})

/** A column, or a member of a struct, is null where an event lacks its field. */
function withoutNulls(value: Value): Value {
  if (Array.isArray(value)) return value.map(withoutNulls)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, each]) =>
      each === null ? [] : [[name, withoutNulls(each)]],
    ),
  )
}
