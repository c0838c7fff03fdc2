// Parameters and rows of client.sql, without a broker.
//
// Areas: broker/applications/sql

import { describe, expect, it } from 'vitest'
import { checkSqlPage } from '../../../client/connection/validate-response.ts'
import { JsonNumber } from '../../../client/index.ts'
import { decodeRows, parametersOf } from '../../../client/sql/values.ts'
import { mayWrite, uniqueNames } from '../../../wire/sql.ts'

const decode = (type: string, cell: string): unknown =>
  decodeRows<{ v: unknown }>([{ name: 'v', type }], [[cell]])[0]?.v

describe('parameters', () => {
  it('become values that a frame can carry', () => {
    const values = [null, 1.5, 7n, 2n ** 64n, new Date(0), Uint16Array.of(1), [1, 'a'], { a: null }]
    expect(parametersOf(values)).toEqual([
      null,
      1.5,
      7n,
      '18446744073709551616',
      '1970-01-01T00:00:00.000Z',
      Uint8Array.of(1, 0),
      '[1,"a"]',
      '{"a":null}',
    ])
  })

  it.each([
    [[1, undefined], '$2 is undefined'],
    [Array<number>(1), '$1 is undefined'],
    [[new Date(Number.NaN)], '$1 cannot be sent'],
    [[new Map([[1, 2]])], 'a Map cannot be represented'],
    [[() => 1], '$1 cannot be sent'],
    [{ asOf: 1 }, 'values must be an array'],
  ])('are rejected if they would be lost: %o', (values, message) => {
    expect(() => parametersOf(values)).toThrow(message)
  })
})

describe('rows', () => {
  it.each([
    ['BIGINT', '-9007199254740991', -9007199254740991],
    ['BIGINT', '9007199254740993', 9007199254740993n],
    ['DOUBLE', '-Infinity', Number.NEGATIVE_INFINITY],
    ['DECIMAL(10,2)', '1.10', '1.10'],
    ['BOOLEAN', 'false', false],
    ['BLOB', 'AP8=', Uint8Array.of(0, 255)],
    [
      'JSON',
      '[9007199254740993,0.12345678901234566,NaN]',
      [JsonNumber.from('9007199254740993'), 0.12345678901234566, 'NaN'],
    ],
    ['JSON', '{"a":"\\" 9007199254740993 NaN","b":1}', { a: '" 9007199254740993 NaN', b: 1 }],
  ])('decode %s %s', (type, cell, value) => {
    expect(decode(type, cell)).toEqual(value)
  })

  it('report JSON that JavaScript cannot parse', () => {
    expect(() => decode('JSON', '[1,]')).toThrow('only DuckDB accepts')
  })

  it('have a column named __proto__ as an own property', () => {
    const [row] = decodeRows<object>([{ name: '__proto__', type: 'JSON' }], [['{"isAdmin":true}']])
    expect(Object.entries(row ?? {})).toEqual([['__proto__', { isAdmin: true }]])
    expect(Object.getPrototypeOf(row)).toBe(Object.prototype)
  })

  it('keep every column whose name repeats', () => {
    const columns = ['a', 'a', 'a_1', 'a', 'a_1'].map(name => ({ name, type: 'INTEGER' }))
    expect(uniqueNames(columns)).toEqual(['a', 'a_2', 'a_1', 'a_3', 'a_1_1'])
  })
})

it.each([
  { rows: [] },
  { rows: [[1]], cursor: 1 },
  { rows: [], cursor: 1, columns: [{ name: 'a' }] },
  { rows: [], summary: null },
])('rejects the response %j', page => {
  expect(() => checkSqlPage(page)).toThrow(expect.objectContaining({ code: 'BAD_FRAME' }))
})

it('finds a write anywhere in a text, but not inside a name', () => {
  expect(mayWrite('with w as (INSERT into t values (1) returning *) from w')).toBe(true)
  expect(mayWrite('select created_at, updates from t')).toBe(false)
})

it('rejects a parameter that would be stored with U+FFFD', () => {
  expect(() => parametersOf(['cut \ud83d'])).toThrow('lone surrogate')
  expect(parametersOf(['\u{1f600}'])).toEqual(['\u{1f600}'])
})
