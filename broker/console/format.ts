// Formats numbers, times and bytes for display.

import { indentJson, isJsonContainer } from '../../wire/text/json-text.ts'

const plain = new Intl.NumberFormat('en')
const short = new Intl.NumberFormat('en', { notation: 'compact', maximumFractionDigits: 1 })
const dateMsMax = Date.UTC(10_000, 0) - 1

export const count = (n: number): string => plain.format(n)
export const counted = (n: number, singular: string, plural = `${singular}s`): string =>
  `${count(n)} ${n === 1 ? singular : plural}`
export const compactCount = (n: number): string => short.format(n)

export function bytes(n: number): string {
  let value = n
  for (const unit of ['B', 'KiB', 'MiB', 'GiB']) {
    if (value < 1024)
      return `${value < 10 && unit !== 'B' ? value.toFixed(1) : Math.round(value)} ${unit}`
    value /= 1024
  }
  return `${value.toFixed(1)} TiB`
}

/** The bytes of one second, in decimal units, as the CLI and Grafana show throughput. */
export function decimalBytes(n: number): string {
  let value = Number(Math.round(n).toPrecision(3))
  for (const unit of ['B', 'kB', 'MB']) {
    if (value < 1000) return `${value} ${unit}`
    value /= 1000
  }
  return `${value} GB`
}

/** Formats seconds; a dash if there is no value. */
export function seconds(s: number | undefined): string {
  if (s === undefined || Number.isNaN(s)) return '–'
  if (s === 0) return '0 ms'
  if (s < 1) return `${(s * 1000).toFixed(s < 0.01 ? 1 : 0)} ms`
  if (s < 120) return `${s.toFixed(1)} s`
  if (s < 7200) return `${Math.round(s / 60)} min`
  return s < 172_800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86_400)} d`
}

/** Formats a latency; a dash if there is no value. */
export function milliseconds(ms: number | null | undefined): string {
  if (ms === null || ms === undefined) return '–'
  return ms < 1000 ? `${Number(ms.toPrecision(ms < 1 ? 2 : 3))} ms` : seconds(ms / 1000)
}

/** Formats milliseconds since 1970 as the time of day in UTC, like all times in the console. */
export function clockTime(ms: number): string {
  return time(ms).slice(11, 19)
}

/** Formats milliseconds since 1970. */
export function time(ms: number): string {
  return new Date(ms).toISOString().replace('T', ' ').slice(0, 23)
}

/** Like {@link time}, without the milliseconds. */
export const dateTime = (ms: number): string =>
  ms > dateMsMax ? 'after the year 9999' : `${time(ms).slice(0, 19)} UTC`

export const sum = <T>(rows: readonly T[], pick: (row: T) => number | null): number =>
  rows.reduce((total, row) => total + (pick(row) ?? 0), 0)

export const utf8 = (value: string): Uint8Array => new TextEncoder().encode(value)

const newDecoder = (): TextDecoder => new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const decoder = newDecoder()

/** Decodes valid UTF-8, keeping a byte order mark. With `isTruncated`, the last character may be incomplete. */
export function utf8Of(bytes: Uint8Array, isTruncated = false): string | undefined {
  try {
    return isTruncated ? newDecoder().decode(bytes, { stream: true }) : decoder.decode(bytes)
  } catch {
    return undefined
  }
}

/** As `0a 1b 2c`. */
export const spacedHex = (bytes: Uint8Array): string => bytes.toHex().replace(/..\B/g, '$& ')

/** Tab, line feed and carriage return count as text. */
const isControl = (byte: number): boolean => byte < 32 && ![9, 10, 13].includes(byte)

/** Formats bytes as text if they are printable UTF-8, otherwise as hex. */
export const displayBytes = (value: Uint8Array): string =>
  (value.some(isControl) ? undefined : utf8Of(value)) ?? `0x${value.toHex()}`

/**
 * Indents JSON without changing its numbers; other text is returned as is. The output may be cut off after `length`
 * characters.
 */
export const pretty = (value: string, length: number): string =>
  isJsonContainer(value) ? indentJson(value, length) : value

export const truncate = (value: string, length: number): string =>
  value.length > length ? `${value.slice(0, length)}…` : value
