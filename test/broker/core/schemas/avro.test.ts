// The JSON forms of Avro in docs/reference/schemas.md, and malformed data.

import avro from 'avsc'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { compileAvro } from '../../../../broker/core/schemas/worker/avro.ts'
import { long, toJson } from '../../../support/broker/core/schemas/decode.ts'

function decode(schema: unknown, payload: Uint8Array | readonly number[]): string {
  const files = [{ name: '', text: JSON.stringify(schema) }]
  return toJson(compileAvro({ type: 'AVRO', files }), payload)
}

const record = (name: string, fields: Record<string, unknown>): object => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([key, type]) => ({ name: key, type })),
})
const logical = (type: string, logicalType: string, rest = {}): object => ({
  type,
  logicalType,
  ...rest,
})
const fixed = (logicalType: string, size: number, rest = {}): object =>
  logical('fixed', logicalType, { name: 'F', size, ...rest })
const arrayOf = (items: unknown): object => ({ type: 'array', items })
const encode = (type: string, value: unknown): Buffer => avro.Type.forSchema(type).toBuffer(value)

describe('Avro', () => {
  it('decodes what avsc encodes', async () => {
    const schema = record('a.Order', {
      ok: 'boolean',
      count: 'int',
      total: 'double',
      note: ['string', 'null'],
      state: { type: 'enum', name: 'State', symbols: ['NEW', 'PAID'] },
      history: arrayOf('State'),
      items: { type: 'map', values: record('b.Item', { state: 'a.State' }) },
    })
    const type = avro.Type.forSchema(schema as avro.Schema)
    const state = fc.constantFrom('NEW', 'PAID')
    const orders = fc.record({
      ok: fc.boolean(),
      count: fc.integer(),
      total: fc.double({ noNaN: true, noDefaultInfinity: true }),
      note: fc.option(fc.constantFrom('', 'Zoë "😀"\n')),
      state,
      history: fc.array(state),
      items: fc.dictionary(fc.string(), fc.record({ state })),
    })
    await fc.assert(
      fc.property(orders, order => {
        expect(JSON.parse(decode(schema, type.toBuffer(order)))).toEqual(order)
      }),
    )
  })

  it('keeps each long exact for JSON.parse', async () => {
    const edges = [
      -(2n ** 63n),
      -(2n ** 53n),
      2n ** 48n,
      2n ** 53n - 1n,
      2n ** 53n + 1n,
      2n ** 63n - 1n,
    ]
    await fc.assert(
      fc.property(fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), value => {
        const expected = Number.isSafeInteger(Number(value)) ? Number(value) : String(value)
        expect(JSON.parse(decode('long', long(value)))).toBe(expected)
      }),
      { examples: edges.map(value => [value] as [bigint]) },
    )
  })

  it('writes timestamps as Date does', async () => {
    await fc.assert(
      fc.property(fc.date({ noInvalidDate: true }), date => {
        const json = decode(logical('long', 'timestamp-millis'), long(date.getTime()))
        expect(json).toBe(JSON.stringify(date))
      }),
    )
  })

  it.each<[unknown, Uint8Array | number[], string]>([
    ['float', encode('float', 0.1), '0.1'],
    ['double', encode('double', Number.NaN), '"NaN"'],
    ['float', encode('float', Number.NEGATIVE_INFINITY), '"-Infinity"'],
    ['string', encode('string', '\ufffd'), '"\ufffd"'],
    ['bytes', [1, 2, 3], '"AQID"'],
    [['null', 'bytes'], [2, 2, 255], '"/w=="'],
    [['null', 'int', record('a.B', {})], [4], '{"a.B":{}}'],
    [['null', 'int', 'string'], [0], 'null'],
    [record('R', { ['__proto__']: 'int', 2: 'int' }), [2, 4], '{"2":1,"__proto__":2}'],
    [arrayOf('int'), [...long(-2), ...long(2), 2, 4, 2, 6, 0], '[1,2,3]'],
    [['null', logical('bytes', 'decimal', { precision: 3, scale: 3 })], [2, 2, 0xfb], '"-0.005"'],
    [fixed('decimal', 2, { precision: 4 }), [1, 0], '"256"'],
    [fixed('decimal', 2, { precision: 5 }), [1, 0], '"AQA="'],
    [fixed('decimal', 2), [1, 0], '"AQA="'],
    [fixed('decimal', 2, { precision: 2, scale: 3 }), [1, 0], '"AQA="'],
    [fixed('decimal', 2, { precision: 2, scale: -1 }), [1, 0], '"AQA="'],
    [logical('long', 'date'), long(1), '1'],
    [logical('long', 'time-millis'), long(1), '1'],
    [logical('int', 'timestamp-millis'), long(1), '1'],
    [logical('int', 'uuid', { size: 16 }), long(1), '1'],
    [['null', logical('bytes', 'big-decimal')], [2, 6, 2, 15, ...long(-2)], '"1500"'],
    [fixed('uuid', 16), Array(16).fill(0xab), '"abababab-abab-abab-abab-abababababab"'],
    [
      fixed('duration', 12),
      [1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0],
      '{"months":1,"days":2,"milliseconds":3}',
    ],
    [logical('int', 'date'), long(-1), '"1969-12-31"'],
    [logical('int', 'time-millis'), long(3_600_001), '"01:00:00.001"'],
    [logical('long', 'time-micros'), long(-1), '-1'],
    [logical('long', 'timestamp-micros'), long(-1), '"1969-12-31T23:59:59.999999Z"'],
    [logical('long', 'timestamp-nanos'), long(2n ** 63n - 1n), '"2262-04-11T23:47:16.854775807Z"'],
    [logical('long', 'timestamp-nanos'), long(-(2n ** 63n)), '"1677-09-21T00:12:43.145224192Z"'],
    [logical('long', 'timestamp-millis'), long(2n ** 63n - 1n), '"9223372036854775807"'],
    [logical('long', 'local-timestamp-millis'), long(1), '"1970-01-01T00:00:00.001"'],
    [logical('long', 'unheard-of'), long(1), '1'],
  ])('writes %j of %j as %s', (schema, payload, json) => {
    expect(decode(schema, payload)).toBe(json)
  })

  it.each<[string, unknown, number[]]>([
    ['the data ends unexpectedly', 'string', long(2 ** 40)],
    ['the data ends unexpectedly', 'string', long(-1)],
    ['the data continues', 'int', [2, 2]],
    ['more than 64 bits', 'long', Array(11).fill(255)],
    ['more than 32 bits', 'int', long(2 ** 31)],
    ['more than 32 bits', logical('int', 'date'), long(-(2 ** 31) - 1)],
    ['a boolean has the value 2', 'boolean', [2]],
    ['not UTF-8', 'string', [2, 0xff]],
    ['no union branch 2', ['null', 'int'], [4]],
    ['too short for 1099511627776 items', arrayOf('null'), long(2 ** 40)],
    ['decodedBytesMax', arrayOf(record('R', { ['x'.repeat(3000)]: 'null' })), long(9000)],
    ['recordDepthMax', record('R', { self: 'R' }), []],
    ['decimalDigitsMax', logical('bytes', 'decimal', { precision: 1e9, scale: 1e9 }), [2, 1]],
    ['the type Missing is not defined', arrayOf('Missing'), []],
  ])('fails with "%s"', (message, schema, payload) => {
    expect(() => decode(schema, payload)).toThrow(message)
  })
})
