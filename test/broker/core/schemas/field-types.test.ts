// The SQL types that schemas declare for nested fields.

import { expect, it } from 'vitest'
import { compileAvro } from '../../../../broker/core/schemas/worker/avro.ts'
import { compileJsonSchema } from '../../../../broker/core/schemas/worker/json-schema.ts'
import { compileProtobuf } from '../../../../broker/core/schemas/worker/protobuf.ts'

const compilers = { AVRO: compileAvro, JSON: compileJsonSchema, PROTOBUF: compileProtobuf }

function typesOf(type: keyof typeof compilers, schema: unknown) {
  const text = typeof schema === 'string' ? schema : JSON.stringify(schema)
  return compilers[type]({ type, files: [{ name: '', text }] }).fieldTypes(Buffer.of(0))
}

const record = (name: string, fields: Record<string, unknown>) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
})

const item = { members: [['price', 'DOUBLE']] }
const expected = [
  ['item', 'JSON', item],
  ['items', 'JSON', { items: ['JSON', item] }],
  ['counts', 'JSON', { values: ['BIGINT'] }],
]

it('describes the records, arrays and maps of each format', () => {
  const avro = record('R', {
    item: ['null', record('Item', { price: 'double' })],
    items: { type: 'array', items: 'Item' },
    counts: { type: 'map', values: 'long' },
  })
  expect(typesOf('AVRO', avro)).toEqual(expected)
  const proto = `syntax = "proto3";
    message R { Item item = 1; repeated Item items = 2; map<string, int64> counts = 3; }
    message Item { double price = 1; }`
  expect(typesOf('PROTOBUF', proto)).toEqual(expected)
  const properties = {
    item: { oneOf: [{ type: 'null' }, { $ref: '#/$defs/Item' }] },
    items: { type: ['array', 'null'], items: { $ref: '#/$defs/Item' } },
    counts: { type: 'object', additionalProperties: { type: 'integer' } },
  }
  const $defs = { Item: { type: 'object', properties: { price: { type: 'number' } } } }
  expect(typesOf('JSON', { properties, $defs })).toEqual(expected)
})

it('bounds recursive and exponentially large schemas', () => {
  expect(typesOf('PROTOBUF', 'syntax = "proto3"; message R { R next = 1; }')).toEqual([
    ['next', 'JSON'],
  ])
  let type = record('T0', { n: 'int' })
  for (let i = 1; i < 50; i++) type = record(`T${i}`, { a: type, b: `T${i - 1}` })
  expect(JSON.stringify(typesOf('AVRO', type)).length).toBeLessThan(200_000)
})
