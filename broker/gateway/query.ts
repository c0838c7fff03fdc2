// Parses the query string of a read: `partition=N&from=…`, with the same syntax as `logloom consume`.

import { explainSeconds, parseTime, timeFormatsHelp } from '../../wire/text/iso-time.ts'
import type { OffsetSpec } from '../core/engine/read/reader.ts'
import { invalid } from './http/http-error.ts'

const quotedLengthMax = 60

/** The parameters of a URL, each at most once. @throws INVALID_REQUEST for a parameter that is not in `known` */
export function parseQuery(
  query: string,
  known: readonly string[],
): Readonly<Record<string, string | undefined>> {
  if (query === '') return {}
  const parameters = new URLSearchParams(query)
  const remedy = known.length === 0 ? 'this route takes none' : `use ${known.join(', ')}, once each`
  for (const name of parameters.keys())
    if (!known.includes(name) || parameters.getAll(name).length > 1)
      throw invalid(`parameter ${name.slice(0, quotedLengthMax)}: ${remedy}`)
  return Object.fromEntries(parameters)
}

/** Parses an optional non-negative integer. @throws INVALID_REQUEST */
export function parseUintParam(name: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const number = uintOf(text)
  if (number === undefined)
    throw invalid(`${name}=${text.slice(0, quotedLengthMax)} is not a non-negative integer`)
  return number
}

/** Parses an optional `true` or `false`. @throws INVALID_REQUEST */
export function parseBoolParam(name: string, text: string | undefined): boolean | undefined {
  if (text === undefined) return undefined
  if (text === 'true' || text === 'false') return text === 'true'
  throw invalid(`${name}=${text.slice(0, quotedLengthMax)}: use true or false`)
}

/** Decodes percent-escapes to bytes, which need not be UTF-8. @throws INVALID_REQUEST */
export function percentDecode(text: string): Buffer {
  if (/%(?![\da-f]{2})/i.test(text))
    throw invalid(`${text.slice(0, quotedLengthMax)} is not percent-encoded: write % as %25`)
  const byteOf = (_: string, hex: string): string => String.fromCharCode(Number.parseInt(hex, 16))
  return Buffer.from(text.replaceAll(/%(..)/g, byteOf), 'latin1')
}

/** @throws INVALID_REQUEST */
export function parseStart(text: string): OffsetSpec {
  if (text === 'beginning' || text === 'end') return text
  const offset = uintOf(text)
  if (offset !== undefined) return offset
  const last = text.startsWith('-') ? uintOf(text.slice(1)) : undefined
  if (last !== undefined) return { last }
  if (text.startsWith('@')) {
    const seconds = explainSeconds(text.slice(1), '@')
    if (seconds !== undefined) throw invalid(`from=${text} ${seconds}`)
    const timestamp = parseTime(text.slice(1))
    if (timestamp !== undefined) return { timestamp }
  }
  throw invalid(
    `from=${text.slice(0, quotedLengthMax)} must be beginning, end, an offset N, ` +
      `-N for the last N, or ${timeFormatsHelp}`,
  )
}

function uintOf(text: string): number | undefined {
  const number = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN
  return Number.isSafeInteger(number) ? number : undefined
}
