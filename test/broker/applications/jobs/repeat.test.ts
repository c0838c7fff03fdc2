// The times of repeating jobs, as docs/reference/jobs.md states them.

import { describe, expect, it } from 'vitest'
import { nextRun } from '../../../../broker/applications/jobs/repeat.ts'

/** The next runs in Berlin, as UTC times. */
function runs(cron: string, after: string, count: number): readonly string[] {
  let time = Date.parse(after)
  return Array.from({ length: count }, () => {
    time = nextRun({ cron, timeZone: 'Europe/Berlin' }, time) as number
    return new Date(time).toISOString().slice(8, 16)
  })
}

describe('when the clocks go forward, at 01:00 UTC', () => {
  it('runs a time that does not exist at the change', () => {
    expect(runs('30 2 * * *', '2027-03-27T00:00Z', 3)).toEqual(['27T01:30', '28T01:00', '29T00:30'])
    expect(runs('30 2,14 * * *', '2027-03-28T00:00Z', 2)).toEqual(['28T01:00', '28T12:30'])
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
