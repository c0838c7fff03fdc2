// Parses ISO 8601 timestamps (the RFC 3339 profile, with optional time of day and time zone) and relative times.
//
//   2026-01-31   2026-01-31T08:00   2026-01-31T08:00:00.5Z   2026-01-31T08:00:00+01:00
//
//   -1h (an hour ago)   +10m (in ten minutes)
//
// Guarantees: a time without a zone is UTC, never local time. Nonexistent dates are rejected. `Date.parse` is not used
// because it accepts strings such as "last-7".

import { parseDuration } from './units.ts'

const datePart = String.raw`(\d{4}|[+-]\d{6})-(\d\d)-(\d\d)`
const timePart = String.raw`(\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?`
const zonePart = String.raw`([Zz])|([+-])(\d\d)(?::?(\d\d))?`
const isoPattern = new RegExp(`^${datePart}(?:[Tt ]${timePart}(?:${zonePart})?)?$`)

/** Example for error messages. */
export const isoTimeExample = '2026-01-31T08:00:00Z'
const absoluteTimeHelp = `@${isoTimeExample} (UTC if it has no zone)`
/** Help text for the times that may follow the `@` in a topic position. */
export const timeFormatsHelp = `a time: ${absoluteTimeHelp}, @-1h for an hour ago, or @MILLISECONDS`

/** Returns whole milliseconds since 1970 (truncated; negative for earlier times), or undefined for invalid input. */
export function parseIsoTime(text: string): number | undefined {
  const match = isoPattern.exec(text)
  if (match === null || match[1] === '-000000') return undefined
  const part = (i: number): number => Number(match[i] ?? 0)
  const [year, month, day] = [part(1), part(2), part(3)]
  const [hour, minute, second] = [part(4), part(5), part(6)]
  const [zoneHour, zoneMinute] = [part(10), part(11)]
  if (hour > 23 || minute > 59 || second > 59 || zoneHour > 23 || zoneMinute > 59) return undefined
  const date = new Date(0)
  // `Date.UTC` would read the year 26 as 1926.
  date.setUTCFullYear(year, month - 1, day)
  // 30 February would become 2 March.
  if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day) return undefined
  const ms = Number((match[7] ?? '').slice(0, 3).padEnd(3, '0'))
  const zone = (match[9] === '-' ? -1 : 1) * (zoneHour * 60 + zoneMinute)
  const at = date.getTime() + ((hour * 60 + minute - zone) * 60 + second) * 1000 + ms
  return Number.isNaN(new Date(at).getTime()) ? undefined : at
}

/** Parses epoch milliseconds or an ISO time. Returns undefined for anything else and for times before 1970. */
export function parseTimestamp(text: string): number | undefined {
  const at = /^\d+$/.test(text) ? Number(text) : parseIsoTime(text)
  return at !== undefined && Number.isSafeInteger(at) && at >= 0 ? at : undefined
}

/** Like {@link parseTimestamp}, and also a time relative to `nowMs`: `-1h`, `+10m`. */
export function parseTime(text: string, nowMs = Date.now()): number | undefined {
  const sign = text[0]
  if (sign !== '-' && sign !== '+') return parseTimestamp(text)
  const ms = parseDuration(text.slice(1))
  if (ms === undefined) return parseTimestamp(text)
  const at = sign === '-' ? nowMs - ms : nowMs + ms
  return Number.isSafeInteger(at) && at >= 0 ? at : undefined
}

/** Ten digits must be seconds: as milliseconds, they would fall in early 1970. @returns the remedy, if they are */
export function explainSeconds(text: string, prefix = ''): string | undefined {
  if (!/^\d{10}$/.test(text)) return undefined
  const iso = new Date(Number(text) * 1000).toISOString()
  return `looks like seconds: use milliseconds, ${prefix}${text}000, or ${prefix}${iso}`
}

/** In UTC, without milliseconds. */
export function formatIsoSeconds(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
}
