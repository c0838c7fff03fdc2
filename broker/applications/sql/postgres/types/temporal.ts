// Dates, times and intervals. In binary, a date is an i32 of days and a timestamp an i64 of microseconds, both since
// 2000-01-01, and the extreme values stand for infinity. All functions throw a RangeError if a value does not fit.

import { int32, int64 } from '../messages.ts'

const epochMs = Date.UTC(2000, 0)
const dayMs = 86_400_000
const dayUs = 86_400_000_000n
const dateMax = 2 ** 31 - 1
const timestampMax = 2n ** 63n - 1n

/** A date or timestamp in PostgreSQL's ISO style. */
export function temporalToText(cell: string): string {
  const text = cell.replace('T', ' ').replace('Z', '+00')
  return text.includes(' (BC)') ? `${text.replace(' (BC)', '')} BC` : text
}

/** A `timestamptz` in a zone. Outside the years 1 to 9999 it stays in UTC, which is the same instant. */
export function zonedToText(cell: string, zone: string): string {
  if (!/^(?!0001|9999)\d{4}-\d\d-\d\dT/.test(cell)) return temporalToText(cell)
  const time = Temporal.Instant.from(cell).toZonedDateTimeISO(zone)
  return (
    time.toPlainDateTime().toString().replace('T', ' ') + time.offset.replace(/^(...):00$/, '$1')
  )
}

export function dateToBinary(cell: string): Buffer {
  return int32(cell === 'infinity' ? dateMax : cell === '-infinity' ? -dateMax - 1 : daysOf(cell))
}

export function dateFromBinary(bytes: Buffer): string {
  const days = bytes.readInt32BE()
  return days === dateMax ? 'infinity' : days === -dateMax - 1 ? '-infinity' : dateText(days)
}

export function timestampToBinary(cell: string): Buffer {
  if (cell.endsWith('infinity')) return int64(cell === 'infinity' ? timestampMax : ~timestampMax)
  return int64(BigInt(daysOf(cell)) * dayUs + microsecondsOf(cell))
}

export function timestampFromBinary(bytes: Buffer, zone = ''): string {
  const us = bytes.readBigInt64BE()
  if (us === timestampMax || us === ~timestampMax) return us > 0 ? 'infinity' : '-infinity'
  const time = ((us % dayUs) + dayUs) % dayUs
  return `${dateText(Number((us - time) / dayUs))} ${timeText(time)}${zone}`
}

export const timeToBinary = (cell: string): Buffer => int64(microsecondsOf(cell))
export const timeFromBinary = (bytes: Buffer): string => timeText(bytes.readBigInt64BE())

/** microseconds (i64) · days (i32) · months (i32), from `1 year 2 months -3 days 04:05:06.7` */
export function intervalToBinary(cell: string): Buffer {
  const count = (unit: string): number =>
    Number(new RegExp(`(-?\\d+) ${unit}`).exec(cell)?.[1] ?? 0)
  const months = 12 * count('year') + count('month')
  return Buffer.concat([int64(microsecondsOf(cell)), int32(count('day')), int32(months)])
}

export function intervalFromBinary(bytes: Buffer): string {
  return `${bytes.readInt32BE(12)} months ${bytes.readInt32BE(8)} days ${bytes.readBigInt64BE()} microseconds`
}

function daysOf(text: string): number {
  const [, year, month, day] = /^([+-]?\d+)-(\d+)-(\d+)/.exec(text) ?? []
  const fullYear = text.includes('(BC)') ? 1 - Number(year) : Number(year)
  const ms = new Date(0).setUTCFullYear(fullYear, Number(month) - 1, Number(day))
  if (Number.isNaN(ms)) throw new RangeError()
  return (ms - epochMs) / dayMs
}

function dateText(days: number): string {
  const date = new Date(epochMs + days * dayMs)
  const monthAndDay = date.toISOString().slice(-20, -14)
  const year = date.getUTCFullYear()
  const digits = String(year > 0 ? year : 1 - year).padStart(4, '0')
  return `${digits}${monthAndDay}${year > 0 ? '' : ' (BC)'}`
}

/** Converts the `HH:MM:SS.F` in a string to microseconds. Returns 0 if the string has no time. */
function microsecondsOf(text: string): bigint {
  const [, sign, hours = 0, minutes = 0, seconds = 0, fraction = ''] =
    /(-?)(\d+):(\d+):(\d+)(?:\.(\d{1,6}))?/.exec(text) ?? []
  const whole = (BigInt(hours) * 60n + BigInt(minutes)) * 60n + BigInt(seconds)
  return (whole * 1_000_000n + BigInt(fraction.padEnd(6, '0'))) * (sign ? -1n : 1n)
}

function timeText(us: bigint): string {
  if (us < 0 || us > dayUs) throw new RangeError()
  const fields = [us / 3_600_000_000n, (us / 60_000_000n) % 60n, (us / 1_000_000n) % 60n]
  const clock = fields.map(field => String(field).padStart(2, '0')).join(':')
  return `${clock}.${String(us % 1_000_000n).padStart(6, '0')}`
}
