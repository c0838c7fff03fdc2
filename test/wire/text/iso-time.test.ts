// The time parser shared by the CLI, the console, HTTP and the SDK.

import * as fc from 'fast-check'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { parseIsoTime, parseTimestamp } from '../../../wire/text/iso-time.ts'

const midnight = Date.UTC(2026, 0, 31)

describe('a time', () => {
  const { TZ } = process.env
  beforeEach(() => {
    process.env['TZ'] = 'America/New_York'
  })
  afterEach(() => {
    if (TZ === undefined) delete process.env['TZ']
    else process.env['TZ'] = TZ
  })

  it.each([
    ['2026-01-31', 0],
    ['2026-01-31T00:00', 0],
    ['2026-01-31 00:00:00', 0],
    ['2026-01-31T00:00:00Z', 0],
    ['2026-01-31T00:00:00.1239Z', 123],
    ['2026-01-31t01:00:00+01:00', 0],
    ['2026-01-30T19:00-0500', 0],
  ])('%s is the same moment in every zone', (text, ms) => {
    expect(parseIsoTime(text)).toBe(midnight + ms)
  })

  it('round-trips through toISOString', async () => {
    await fc.assert(
      fc.property(fc.date({ noInvalidDate: true }), date => {
        expect(parseIsoTime(date.toISOString())).toBe(date.getTime())
      }),
    )
  })

  it.each([
    '',
    '-5',
    'last-7',
    '02/01/2026',
    '2026-02-30',
    '2025-02-29',
    '2026-13-01',
    '2026-1-31',
    '2026-01-31T25:00',
    '2026-01-31T08',
    '2026-01-31Z',
    '20260131',
    '31 Jan 2026',
    '2026-01-31T08:00:00Z ',
  ])('is rejected for %s', text => {
    expect(parseIsoTime(text)).toBeUndefined()
  })

  it('used as a record timestamp may be in milliseconds and must not precede 1970', () => {
    expect(parseTimestamp('1700000000000')).toBe(1_700_000_000_000)
    expect(parseTimestamp('1969-12-31')).toBeUndefined()
    expect(parseTimestamp('9007199254740993')).toBeUndefined()
  })
})
