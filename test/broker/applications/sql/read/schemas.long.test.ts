// SQL over records with Avro, Protobuf and JSON schemas.

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, startBroker } from '../../../../../broker/index.ts'
import { openSql, type TestSql } from '../../../../support/broker/applications/sql/harness.ts'
import { long } from '../../../../support/broker/core/schemas/decode.ts'
import {
  framed,
  type MockRegistry,
  startMockRegistry,
} from '../../../../support/broker/core/schemas/mock-registry.ts'

let registry: MockRegistry
let broker: RunningBroker
let sql: TestSql

beforeAll(async () => {
  registry = await startMockRegistry()
  broker = await startBroker({ loglet: 'memory', port: 0, schemaRegistryUrl: registry.url })
  sql = await openSql(broker.url)
})
afterAll(async () => {
  await sql.close()
  await broker.close()
  await registry.close()
})

const write = (topic: string, ...records: object[]) =>
  sql.request('publish', { records: records.map(record => ({ topic, ...record })) })

function avro(fields: Record<string, unknown>): number {
  const list = Object.entries(fields).map(([name, type]) => ({ name, type }))
  return registry.register({ schema: JSON.stringify({ type: 'record', name: 'R', fields: list }) })
}

/** Each field's type and first value. */
async function firstRow(topic: string): Promise<Record<string, unknown>> {
  const { columns, rows } = await sql.run(`select columns('^[^_]') from ${topic}`)
  return Object.fromEntries(columns.map(({ name, type }, i) => [name, [type, rows[0]?.[i]]]))
}

it('types Avro fields, merges versions, and decodes keys and schema headers', async () => {
  const total = (scale: number) => ({ type: 'bytes', logicalType: 'decimal', precision: 10, scale })
  const old = avro({
    total: total(2),
    id: 'long',
    at: { type: 'long', logicalType: 'timestamp-micros' },
    nanos: { type: 'long', logicalType: 'timestamp-nanos' },
    day: { type: 'int', logicalType: 'date' },
    raw: 'bytes',
    unset: ['null', 'double'],
  })
  const next = avro({ total: total(3), tags: { type: 'array', items: 'int' } })
  const key = framed(registry.register({ schema: '"string"' }), [6, ...Buffer.from('ann')])
  const value = framed(old, [2, 110, ...long(2n ** 63n - 1n), 2, 2, 2, 2, 255, 0])
  const guid = registry.schemas[next - 1]?.guid.replaceAll('-', '')
  const headers = { __value_schema_id: Buffer.from(`01${guid}`, 'hex') }
  await write('orders', { key, value }, { value: Buffer.of(2, 5, 0), headers })
  expect(await firstRow('orders')).toEqual({
    total: ['DECIMAL(11,3)', '1.100'],
    id: ['BIGINT', '9223372036854775807'],
    at: ['TIMESTAMP WITH TIME ZONE', '1970-01-01T00:00:00.000001Z'],
    nanos: ['TIMESTAMP_NS', expect.stringContaining('00:00:00.000000001')],
    day: ['DATE', '1970-01-02'],
    raw: ['BLOB', '/w=='],
    unset: ['DOUBLE', null],
    tags: ['JSON', null],
  })
  expect((await sql.run('select sum(total) from orders')).rows).toEqual([['1.105']])
  expect((await sql.run(`select _offset from orders where _key = 'ann'`)).rows).toEqual([['0']])
})

it('types Protobuf and JSON Schema fields', async () => {
  const proto = `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
    message Other { string id = 1; }
    message M { int64 id = 1; uint64 big = 2; confluent.type.Decimal price = 3; google.protobuf.Timestamp at = 4; }`
  const id = registry.register({ schemaType: 'PROTOBUF', schema: proto })
  const ones = [...Buffer.alloc(9, 255), 1]
  await write('proto', { value: framed(id, [2, 2, 8, 7, 16, ...ones, 26, 5, 10, 1, 125, 24, 2]) })
  expect(await firstRow('proto')).toEqual({
    id: ['BIGINT', '7'],
    big: ['HUGEINT', '18446744073709551615'],
    price: ['DECIMAL(38,2)', '1.25'],
    at: ['TIMESTAMP WITH TIME ZONE', null],
  })
  const properties = {
    price: { type: 'number' },
    day: { oneOf: [{ type: 'null' }, { type: 'string', format: 'date' }] },
    ref: { $ref: '#/$defs/n' },
  }
  const json = registry.register({ schemaType: 'JSON', schema: JSON.stringify({ properties }) })
  await write('js', { value: framed(json, '{"price":1,"ref":2,"extra":true}') })
  expect(await firstRow('js')).toEqual({
    price: ['DOUBLE', '1'],
    day: ['DATE', null],
    ref: ['BIGINT', '2'],
    extra: ['BOOLEAN', 'true'],
  })
})

it('counts records that do not match a schema, and keeps the order of many', async () => {
  const id = avro({ n: 'int' })
  for (let i = 0; i < 3; i++)
    await write(
      'many',
      ...Array.from({ length: 900 }, (_, n) => ({ value: framed(id, long(900 * i + n)) })),
    )
  await write('many', { value: framed(id, []) }, { value: framed(9999, [2]) })
  expect(await sql.run('select count(*) filter (n = _offset), count(*) from many')).toMatchObject({
    rows: [['2700', '2702']],
    recordsUnreadable: 2,
  })
  await write('many', { key: 'k', value: framed(id, long(7)) })
  expect((await sql.run(`select n from many where _key = 'k'`)).rows).toEqual([['7']])
})

it('fails during an outage of the registry, and recovers', async () => {
  const data = framed(avro({ uncached: 'int' }), [2])
  await write('outage', { value: data })
  registry.intercept = (_, response) => Boolean(response.writeHead(503).end())
  onTestFinished(() => void (registry.intercept = undefined))
  const failure = { details: { sqlState: '58000' }, message: expect.stringContaining('HTTP 503') }
  await expect(sql.run('from outage')).rejects.toMatchObject(failure)
  registry.intercept = undefined
  await expect.poll(() => sql.run('from outage').then(Boolean), { timeout: 50_000 }).toBe(true)
})

const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields })
const register = (schema: object, subject: string, id?: number): number =>
  registry.register({ schema: JSON.stringify(schema) }, subject, id)
const older = record('Order', { name: 'amt', type: 'int' })
const newer = record(
  'Order',
  { name: 'amount', aliases: ['amt'], type: 'long' },
  { name: 'day', type: { type: 'int', logicalType: 'date' }, default: 1 },
)

it('reads older records with the newest version, and keeps old names and `_value`', async () => {
  // The ids are not in version order, and the older version is written last.
  const [first, second] = [
    register(older, 'evolved-value', 902),
    register(newer, 'evolved-value', 901),
  ]
  const other = register(record('Refund', { name: 'amt', type: 'int' }), 'evolved-value')
  const values = [framed(second, [10, 0]), framed(first, [20]), framed(other, [2])]
  await write('evolved', ...values.map(value => ({ value })))
  expect(await sql.run('select amount, day, amt, _value from evolved')).toMatchObject({
    rows: [
      ['5', '1970-01-01', null, '{"amount":5,"day":"1970-01-01"}'],
      ['10', '1970-01-02', '10', '{"amt":10}'],
      [null, null, '1', '{"amt":1}'],
    ],
    warnings: [],
  })
  await sql.request('alterTopic', {
    topic: 'evolved',
    config: { 'logloom.sql.columns': 'amount int' },
  })
  expect((await sql.run('select amount from evolved where _offset = 1')).rows).toEqual([['10']])
})

it('finds versions outside the sample', async () => {
  const proto = (fields: string): number =>
    registry.register(
      { schemaType: 'PROTOBUF', schema: `syntax = "proto3"; message M { ${fields} }` },
      'middle-value',
    )
  const ids = ['a', 'b', 'c'].map(name => proto(`int32 ${name} = 1;`))
  const fill = async (version: number, count: number) =>
    write(
      'middle',
      ...Array.from({ length: count }, () => ({
        value: framed(ids[version] as number, [0, 8, 1]),
      })),
    )
  for (const version of [1, 0, 1]) await fill(version, 600)
  expect(await sql.run('select sum(b) from middle')).toMatchObject({
    rows: [['1800']],
    warnings: [],
  })
  await fill(2, 1)
  await fill(1, 600)
  expect(await sql.run('select sum(c) from middle')).toMatchObject({
    rows: [['2401']],
    warnings: [],
  })
  await sql.request('alterTopic', { topic: 'middle', config: { 'logloom.sql.columns': 'c int' } })
  expect(await sql.run('select sum(c) from middle')).toMatchObject({
    rows: [['2401']],
    warnings: [],
  })
})

it('warns of records that the newest version cannot read', async () => {
  const next = record('Order', { name: 'amt', type: 'int' }, { name: 'paid', type: 'boolean' })
  const [first, second] = [register(older, 'broken-value'), register(next, 'broken-value')]
  await write('broken', { value: framed(first, [2]) }, { value: framed(second, [2, 0]) })
  expect(await sql.run('select sum(amt), count(paid) from broken')).toMatchObject({
    rows: [['2', '1']],
    warnings: [expect.stringContaining('offset 0: paid: the field is new and has no default')],
  })
})

it('gives nested fields the types of their schemas', async () => {
  const price = { type: 'bytes', logicalType: 'decimal', precision: 10, scale: 2 }
  const at = { type: 'long', logicalType: 'timestamp-millis' }
  const fields = Object.entries({ price, at, raw: 'bytes' }).map(([name, type]) => ({ name, type }))
  const line = avro({ line: { type: 'record', name: 'Line', fields } })
  await write(
    'lines',
    { value: framed(line, [2, 9, 2, 2, 255]) },
    { value: framed(line, [2, 100, 4, 0]) },
  )
  const nested = await sql.run('select max(line.price), min(line."at"), max(line.raw) from lines')
  expect(nested.rows).toEqual([['1.00', '1970-01-01T00:00:00.001Z', '/w==']])
  const schema =
    'syntax = "proto3"; message M { Inner inner = 1; message Inner { repeated int64 n = 1; } }'
  const message = registry.register({ schemaType: 'PROTOBUF', schema })
  await write('longs', { value: framed(message, [0, 10, 4, 10, 2, 9, 100]) })
  const longs = await sql.run('select list_max("inner".n), "inner".n[1] + 1 from longs')
  expect([longs.rows, longs.warnings]).toEqual([[['100', '10']], []])
})
