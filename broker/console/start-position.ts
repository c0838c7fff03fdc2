// Parses a start position from a form: beginning, end, an offset, a time, or the last N records.

import { isoTimeExample, parseTime } from '../../wire/text/iso-time.ts'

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
  if (kind === 'last') return { last: nonNegativeInteger(input || '100') }
  if (kind === 'offset') return nonNegativeInteger(input || '0')
  if (kind !== 'time') return kind
  const timestamp = parseTime(input)
  if (timestamp === undefined)
    throw new Error(
      `"${input}" is not a valid time: use ${isoTimeExample}, -1h for an hour ago, or milliseconds`,
    )
  return { timestamp }
}

/** @throws Error with a message for the user */
export function nonNegativeInteger(text: string): number {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 0)
    throw new Error(`${text} is not a non-negative integer`)
  return value
}
