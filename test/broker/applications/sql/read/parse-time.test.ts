// The formats of times that SQL recognizes in strings.

import { expect, it } from 'vitest'
import {
  parseTime,
  toTimeKey,
} from '../../../../../broker/applications/sql/duckdb/types/times/parse-time.ts'

it.each([
  '2026-01-31T20:05:00.000Z',
  '2026-01-31t20:05z',
  '2026-02-01T01:35:00+05:30',
  '2026-01-31 15:05:00-05',
  '2026-01-31 21:05:00 +0100 CET',
  '2026-01-31T21:05:00+01:00[Europe/Paris]',
  '2026-01-31 20:05:00,000',
  '2026-01-31 20:05:00 UTC',
  '20260131T200500Z',
  '2026/1/31 20:05',
  '2026:01:31 20:05:00',
  '31.1.2026, 20:05:00',
  '1/31/2026, 8:05:00\u202fPM',
  'January 31st, 2026 at 8:05 pm',
  '31/Jan/2026:20:05:00 +0000',
  'Sat, 31 Jan 2026 15:05:00 EST',
  'Sat Jan 31 20:05:00 +0000 2026',
  'Sat Jan 31 21:05:00 2026 +0100',
  'Sat Jan 31 2026 21:05:00 GMT+0100 (Central European Standard Time)',
])('reads %s', text => {
  const time = parseTime(text)
  expect(time && (time.problem ?? toTimeKey(time))).toBe('2026-01-31T20:05:00')
})

it.each([
  '1/2/2026',
  '1/31/26',
  '31.01.26 20:05',
  '2026-01-31 20:05 IST',
  '31 janvier 2026',
  'Jan 31 20:05:00',
])('does not guess the instant of %s', text => {
  expect(parseTime(text)?.problem).toBeDefined()
})

it.each([
  '',
  '2026',
  '1.2.3',
  '10.11.12',
  '2026.1.5',
  '2026-02-30',
  '2026-01-31-post.md',
  '555-12-2026',
  'Room 2026',
  '10:00-11:00',
])('takes "%s" for text', text => {
  expect(parseTime(text)).toBeUndefined()
})
