// The columns that a sample gives.

import { expect, it } from 'vitest'
import type { SampledValue } from '../../../../../broker/applications/sql/duckdb/sampled-values.ts'
import * as inference from '../../../../../broker/applications/sql/duckdb/types/inference.ts'
import { Shape } from '../../../../../broker/applications/sql/duckdb/types/shape.ts'

function columnsOfSample(values: readonly SampledValue[]) {
  const record = new Shape('')
  inference.observe(record, values)
  return inference.columnsOf(record)
}

const columnsOf = (...values: string[]) => columnsOfSample(values.map(json => ({ json })))

it.each([
  ['1 -1 null', 'BIGINT'],
  ['1 9223372036854775807', 'BIGINT'],
  ['-1 9223372036854775808', 'HUGEINT'],
  ['1'.repeat(40), 'mixed'],
  ['1 1.0', 'DOUBLE'],
  ['1e3', 'DOUBLE'],
  ['1e999', 'mixed'],
  ['0.5 9007199254740993', 'mixed'],
  ['true false', 'BOOLEAN'],
  ['1 "1"', 'mixed'],
  ['{"a":"}"} [1]', 'JSON'],
  ['[] 1', 'mixed'],
  ['null', 'null'],
  ['1.5 "NaN"', 'DOUBLE'],
  ['"a" "NaN"', 'VARCHAR'],
])('gives the values %s the type %s', (values, type) => {
  const objects = values.split(' ').map(value => ` { "x" : ${value} }\n`)
  expect(columnsOf(...objects, '[1]', '{"broken"', '')).toEqual([{ name: 'x', field: 'x', type }])
})

it('renames fields whose names collide, and keeps the first 500', () => {
  const names = columnsOf('{"a":1,"A":1,"a_1":1,"_KEY":1,"":1}').map(({ name }) => name)
  expect(names).toEqual(['a', 'A_2', 'a_1', '_KEY_1', '_1'])
  expect(columnsOf(...Array.from({ length: 600 }, (_, i) => `{"f${i}":1}`))).toHaveLength(500)
})

it.each([
  [['DECIMAL(10,2)', 'DECIMAL(6,4)'], '"1.5"', 'DECIMAL(12,4)'],
  [['DECIMAL(60,2)'], '"1.50"', 'DECIMAL(38,2)'],
  [['DECIMAL'], '"1.125"', 'DECIMAL(38,3)'],
  [['BIGINT', 'DOUBLE'], '1', 'DOUBLE'],
  [['BIGINT'], '"9007199254740993"', 'BIGINT'],
  [['TIMESTAMP WITH TIME ZONE'], '"2026-01-02T03:04:05.123456789Z"', 'TIMESTAMP_NS'],
  [['DATE'], 'null', 'DATE'],
  [['BLOB', 'VARCHAR'], '"AA=="', 'mixed'],
  [[null], '1.5', 'DOUBLE'],
])('merges the schema types %j of %s to %s', (types, value, type) => {
  const sample = types.map(each => ({ json: `{"x":${value}}`, types: [['x', each] as const] }))
  expect(columnsOfSample(sample)).toEqual([{ name: 'x', field: 'x', type }])
})
