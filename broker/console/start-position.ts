// Parses a start position from a form: beginning, end, an offset, a time, or the last N records.

import { explainSeconds, isoTimeExample, parseTime } from '../../wire/text/iso-time.ts'

export type PositionKind = 'beginning' | 'end' | 'offset' | 'time' | 'last'

/** Input placeholders by position kind. */
export const placeholders: Readonly<Record<string, string>> = {
  last: '100',
  offset: '0',
  shift: '-10',
  time: isoTimeExample,
}

/** @throws Error with a message for the user */
export function parsePosition(
  kind: PositionKind,
  text: string,
): 'beginning' | 'end' | number | { readonly timestamp: number } | { readonly last: number } {
  const input = text.trim()
  if (kind === 'last') return { last: nonNegativeInteger(input) }
  if (kind === 'offset') return nonNegativeInteger(input)
  if (kind !== 'time') return kind
  const seconds = explainSeconds(input)
  if (seconds !== undefined) throw new Error(`${input} ${seconds}`)
  const timestamp = parseTime(input)
  // A year, or a time in microseconds, is a number too.
  if (timestamp === undefined || /^(\d{1,11}|\d{15,})$/.test(input))
    throw new Error(
      `"${input}" is not a valid time: use ${isoTimeExample}, -1h for an hour ago, or milliseconds`,
    )
  return { timestamp }
}

/** @throws Error with a message for the user */
export function nonNegativeInteger(text: string): number {
  const value = /^\s*\d+\s*$/.test(text) ? Number(text) : Number.NaN
  if (text.trim() === '') throw new Error('Enter a number.')
  if (!Number.isSafeInteger(value)) throw new Error(`${text} is not a non-negative integer`)
  return value
}
