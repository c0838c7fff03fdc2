// Parses a start position from a form: beginning, end, an offset, a time, or the last N records.

import { isoTimeExample } from '../../wire/text/iso-time.ts'
import { nonNegativeInteger, timestampOf } from './typed-values.ts'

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
  return { timestamp: timestampOf(input) }
}
