import { describe, expect, it } from 'vitest'
import { CsvColumn } from '../../../../broker/cli/sql/files/csv-column.ts'
import { csvRowsOf } from '../../../../broker/cli/sql/files/csv-rows.ts'
import { csvFormat, tableFormat } from '../../../../broker/cli/sql/result-formats.ts'

const columns = [
  { name: 'text', type: 'VARCHAR' },
  { name: 'n', type: 'BIGINT' },
]

describe('results', () => {
  it('aligns wide characters, and escapes control characters', () => {
    const rows = [
      ['日本', '-10'],
      ['\x1b\n', null],
    ]
    expect(tableFormat(columns).format(rows, true)).toBe(
      'text       n\n日本     -10\n\\x1b\\n  NULL\n',
    )
  })

  it('prints a long table before its end', () => {
    const table = tableFormat(columns)
    const rows = Array.from({ length: 1000 }, () => ['x'.repeat(100), '1'])
    const text = [1, 2, 3, 4].map(() => table.format(rows, false)).join('')
    expect(text).not.toBe('')
    expect((text + table.format([], true)).split('\n')).toHaveLength(4002)
  })

  it('guards CSV for spreadsheets and says so, unless it is raw', () => {
    const rows = [
      ['=1+1', '-5'],
      ['', null],
      ['007', '9007199254740993'],
    ]
    const guarded = csvFormat(columns, { isRaw: false, isFile: true })
    expect(guarded.format(rows, true)).toBe(
      `\ufeff"text","n"\r\n"'=1+1",-5\r\n"",\r\n"'007",9007199254740993\r\n`,
    )
    expect(guarded.warning?.()).toMatch(/2 values.*--raw/)
    const raw = csvFormat(columns, { isRaw: true, isFile: false })
    expect(raw.format(rows, true)).toBe('"text","n"\n"=1+1",-5\n"",\n"007",9007199254740993\n')
    expect(raw.warning?.()).toBeUndefined()
  })
})

it.each([
  [['1', '-20', '9223372036854775807'], 'BIGINT'],
  [['1', '9223372036854775808'], undefined],
  [['1', '007'], undefined],
  [['+4930123456'], undefined],
  [['12E345', '1'], undefined],
  [['192.168.100.200'], undefined],
  [['1,5', '1.5'], undefined],
  [['1.234,5', '−2'], 'DECIMAL(18,1)'],
  [['0.123456789012345678'], 'DECIMAL(38,18)'],
  [['0.30000000000000004', '1e-07'], 'DOUBLE'],
  [['1e+5', '9007199254740993'], undefined],
  [['0.0000000001', '12345678901234567'], 'DECIMAL(38,10)'],
  [['1e-400'], undefined],
  [['2026-02-30'], undefined],
  [['2026-01-02', '31.01.2026 8:00'], 'TIMESTAMP'],
  [['2026-01-02T03:04:05Z', '2026-01-02 03:04'], undefined],
])('types the CSV column %j as %s', (values, type) => {
  const column = new CsvColumn()
  for (const value of values) column.add(value, 1)
  expect(column.candidates[0]?.type).toBe(type)
})

it('splits CSV alike wherever a chunk ends', async () => {
  const head = `a;b\r\n${'x'.repeat(70_000)};1\r\n`
  const tail = '"q""\r\n;";\r\n;\r\n"";z'
  for (let at = 0; at <= tail.length; at++) {
    async function* chunks(): AsyncGenerator<string> {
      yield* [head + tail.slice(0, at), tail.slice(at)]
    }
    const rows = []
    for await (const chunk of csvRowsOf({ path: 'f', chunks })) rows.push(...chunk.rows)
    expect(rows.slice(2)).toEqual([
      { line: 3, fields: ['q"\r\n;', null] },
      { line: 6, fields: ['', 'z'] },
    ])
  }
})
