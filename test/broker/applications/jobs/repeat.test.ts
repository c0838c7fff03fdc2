// The times of repeating jobs, as docs/reference/jobs.md states them.

import { describe, expect, it } from 'vitest'
import { nextRun, parseRepeat } from '../../../../broker/applications/jobs/repeat.ts'
import { TimeZoneCheck } from '../../../../broker/applications/jobs/time-zone-data.ts'

/** The next runs, as UTC times. */
function runs(
  cron: string,
  after: string,
  count: number,
  timeZone = 'Europe/Berlin',
): readonly string[] {
  let time = Date.parse(after)
  return Array.from({ length: count }, () => {
    time = nextRun({ cron, timeZone }, time) as number
    return new Date(time).toISOString().slice(8, 16)
  })
}

describe('when the clocks go forward, at 01:00 UTC', () => {
  it('runs a time that does not exist at the change', () => {
    expect(runs('30 2 * * *', '2027-03-27T00:00Z', 3)).toEqual(['27T01:30', '28T01:00', '29T00:30'])
    expect(runs('30 2,14 * * *', '2027-03-28T00:00Z', 2)).toEqual(['28T01:00', '28T12:30'])
  })

  it.each([
    ['30 23 * * *', ['30T01:30', '31T01:00', '01T00:30']],
    ['0,59 23 * * 6', ['31T01:00', '07T00:00', '07T00:59']],
    ['0 0,23 * * *', ['30T01:00', '30T02:00', '31T01:00', '01T00:00']],
    ['59 59 22 * * *', ['30T00:59', '31T00:59', '31T23:59']],
    ['*/30 23 * * 6', ['07T00:00']],
  ])('does the same for %s if the gap ends at midnight', (cron, expected) => {
    expect(runs(cron, '2024-03-30T00:00Z', expected.length, 'America/Nuuk')).toEqual(expected)
  })

  it('keeps an interval', () => {
    expect(runs('*/30 * * * *', '2027-03-28T00:15Z', 3)).toEqual([
      '28T00:30',
      '28T01:00',
      '28T01:30',
    ])
  })
})

describe('when the clocks go back, at 01:00 UTC', () => {
  it('runs a time that exists twice once, also after a restart in between', () => {
    expect(runs('30 2 * * *', '2027-10-31T00:00Z', 2)).toEqual(['31T00:30', '01T01:30'])
    expect(runs('30 2 * * *', '2027-10-31T01:10Z', 1)).toEqual(['01T01:30'])
    expect(runs('30 2,14 * * *', '2027-10-31T00:00Z', 2)).toEqual(['31T00:30', '31T13:30'])
  })

  it('runs an interval in both hours', () => {
    expect(runs('*/30 * * * *', '2027-10-31T00:15Z', 3)).toEqual([
      '31T00:30',
      '31T01:00',
      '31T01:30',
    ])
  })
})

it('uses UTC by default, and has no run after the last year of an expression', () => {
  const after = Date.parse('2027-01-01T12:00Z')
  expect(nextRun({ cron: '0 9 * * *' }, after)).toBe(Date.parse('2027-01-02T09:00Z'))
  expect(nextRun({ cron: '0 0 9 1 1 * 2027' }, after)).toBeUndefined()
})

it('counts an interval from its start, so a late run causes no drift', () => {
  expect([1000, 1099, 1100, 1750].map(now => nextRun({ everyMs: 100 }, now, 1000))).toEqual([
    1100, 1100, 1200, 1800,
  ])
})

it.each([
  ['2025c', 'America/Vancouver', 2026, 1],
  ['2025c', 'UTC', 2026, 0],
  ['2030a', 'America/Vancouver', 2031, 0],
  ['2030a', 'America/Vancouver', 2032, 1],
])('time zone data %s for %s in %i causes %i warnings', (version, timeZone, year, count) => {
  const logged: string[] = []
  const log = (_: object, text: string): void => void logged.push(text)
  const zones = new TimeZoneCheck({ info: log, warn: log, error: log }, version)
  for (const cron of ['0 9 * * *', '0 8 * * *']) zones.check({ cron, timeZone }, Date.UTC(year))
  expect(logged).toEqual(Array(count).fill(expect.stringContaining(version)))
  expect(zones.findings).toEqual(
    logged.map(text => ({ code: 'TIME_ZONES_OUTDATED', level: 'note', text })),
  )
})

it.each([
  ['0/5 * * * *', '*/5 * * * *'],
  ['5/15 0/2 * * *', '5-59/15 */2 * * *'],
  ['10/20 1,30/10 3/6 2/10 FEB/3 *', '10-59/20 1,30-59/10 3-23/6 2-31/10 FEB-12/3 *'],
  ['1,0/20 0 * * 1/2', '1,*/20 0 * * 1-7/2'],
  ['10-40/15 */2 * JAN-JUN/2 *', '10-40/15 */2 * JAN-JUN/2 *'],
])('stores %s in a form that each release can evaluate', (cron, stored) => {
  const repeat = parseRepeat({ cron }, false)
  expect(repeat).toEqual({ cron: stored })
  expect(nextRun(repeat, 0)).toBeGreaterThan(0)
})
