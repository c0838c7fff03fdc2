// Console functions that need no DOM.

import { describe, expect, it } from 'vitest'
import { decimalBytes, pretty } from '../../../broker/console/format.ts'
import { parsePosition } from '../../../broker/console/start-position.ts'
import { csvField } from '../../../wire/text/csv.ts'

describe('the console', () => {
  it('keeps the digits of numbers in an expanded value', () => {
    expect(pretty('{"id":12345678901234567890,"price":1.0}', 1000)).toBe(
      '{\n  "id": 12345678901234567890,\n  "price": 1.0\n}',
    )
    expect(pretty('12345678901234567890', 1000)).toBe('12345678901234567890')
  })

  it.each([
    ['=1+1', "'=1+1"],
    ['  @SUM(A1)', "  '@SUM(A1)"],
    ['\t=1', "'\t'=1"],
    ['\rtext', "'\rtext"],
    ['a;=1;"+2', `a;'=1;""'+2`],
    ['a\n-1+A1', "a\n'-1+A1"],
    ['-1;-2\n-A1', "-1;-2\n'-A1"],
    ['-1\t+A1', "-1\t'+A1"],
    ['[;=1', "[;'=1"],
    ['12345678901234567890', "'12345678901234567890"],
    ['007', "'007"],
    ['-12345678901234567', "'-12345678901234567"],
    ['-1.5', '-1.5'],
    ['1700000000000', '1700000000000'],
    ['2026-01-31', '2026-01-31'],
    ['{\n  "@id": [\n\t-1,\n\t"a;=1"\n]}', String.raw`{ ""@id"": [ -1, ""a\u003b=1"" ]}`],
    ['{"a":-1,"b":"x=y"}', '{""a"":-1,""b"":""x=y""}'],
  ])('guards %j in CSV only as far as needed', (text, quoted) => {
    expect(csvField(text)).toBe(`"${quoted}"`)
  })

  it('parses times like the CLI', () => {
    const timestamp = Date.UTC(2026, 0, 31)
    expect(parsePosition('time', '2026-01-31')).toEqual({ timestamp })
    expect(parsePosition('time', '2026-01-31T00:00')).toEqual({ timestamp })
    for (const text of ['-5', '2026-02-30', '01/02/2026', ''])
      expect(() => parsePosition('time', text)).toThrow(
        'is not a valid time: use 2026-01-31T08:00:00Z',
      )
  })
})

it.each([
  [0.4, '0 B'],
  [999, '999 B'],
  [970_752, '971 kB'],
  [999_600, '1 MB'],
  [2_526_000, '2.53 MB'],
  [1.2e9, '1.2 GB'],
])('shows a throughput of %d bytes as %s', (n, text) => {
  expect(decimalBytes(n)).toBe(text)
})
