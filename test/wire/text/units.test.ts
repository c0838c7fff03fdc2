// The duration and size parsers shared by the CLI and topic settings.

import { describe, expect, it } from 'vitest'
import { parseTime } from '../../../wire/text/iso-time.ts'
import { parseDuration, parseSize } from '../../../wire/text/units.ts'

describe('a duration', () => {
  it.each([
    ['500ms', 500],
    ['30s', 30_000],
    ['1.5h', 5_400_000],
    ['1h30m', 5_400_000],
    ['7d', 604_800_000],
    ['1w', 604_800_000],
    ['1d12h', 129_600_000],
  ])('%s', (text, ms) => {
    expect(parseDuration(text)).toBe(ms)
  })

  it.each(['', '5', '-5s', '5 s', '5M', '5min', '30m1h', '1s1s', '1e3s', 's', '999999999999999w'])(
    'is not %j',
    text => {
      expect(parseDuration(text)).toBeUndefined()
    },
  )
})

describe('a size', () => {
  it.each([
    ['10GiB', 10 * 2 ** 30],
    ['10.0 GiB', 10 * 2 ** 30],
    ['10GB', 10e9],
    ['512kib', 524_288],
    ['1.5MB', 1_500_000],
    ['7B', 7],
  ])('%s', (text, bytes) => {
    expect(parseSize(text)).toBe(bytes)
  })

  it.each(['', '10', '10G', '10Gi', '5iB', '-1GiB', '1 000MB', '99999999TiB'])(
    'is not %j',
    text => {
      expect(parseSize(text)).toBeUndefined()
    },
  )
})

describe('a relative time', () => {
  const now = Date.UTC(2026, 0, 31)

  it('is in the past or the future', () => {
    expect(parseTime('-1h', now)).toBe(now - 3_600_000)
    expect(parseTime('+10m', now)).toBe(now + 600_000)
  })

  it('parser still accepts absolute times', () => {
    expect(parseTime('2026-01-31', 0)).toBe(now)
    expect(parseTime('+002026-01-31', 0)).toBe(now)
    expect(parseTime('1700000000000', 0)).toBe(1_700_000_000_000)
  })

  it.each(['-5', '-1x', '+', '-', '1h', '-9999w'])('is not %j', text => {
    expect(parseTime(text, now)).toBeUndefined()
  })
})
