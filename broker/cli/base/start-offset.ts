// Parses `-o`, the start position in each partition:
//
//   beginning | end | N (an offset) | -N (the last N) | @2026-01-31T08:00:00Z | @-1h | @MILLISECONDS
//
// A time selects the first record at or after it.

import { InvalidArgumentError } from 'commander'
import { explainSeconds, parseTime, timeFormatsHelp } from '../../../wire/text/iso-time.ts'

export type StartOffset =
  'beginning' | 'end' | number | { readonly last: number } | { readonly timestamp: number }

/** The accepted forms of `-o`, `--to` and `--before`, for messages. Callers append the remaining forms. */
export const offsetFormats = 'beginning, end, an offset N, -N for the last N'

/** @throws InvalidArgumentError for any other text */
export function parseStartOffset(text: string): StartOffset {
  if (text === 'beginning' || text === 'end') return text
  // Kafka's names for them.
  if (text === 'earliest') return 'beginning'
  if (text === 'latest') return 'end'
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  if (/^-\d+$/.test(text) && Number.isSafeInteger(Number(text)))
    return { last: Math.abs(Number(text)) }
  const time = text.startsWith('@') ? text.slice(1) : ''
  const timestamp = parseTime(time)
  const seconds = explainSeconds(time, '@')
  if (seconds !== undefined) throw new InvalidArgumentError(`This ${seconds}.`)
  if (timestamp !== undefined) return { timestamp }
  throw new InvalidArgumentError(`It must be ${offsetFormats}, or ${timeFormatsHelp}.`)
}
