// The syntax of a past moment, for the setting `asOf` and the flag `--as-of`.

import { isoTimeExample, parseTime } from './iso-time.ts'

/** Exactly one field is set. `event` means just before that event. */
export interface AsOf {
  readonly time?: number | undefined
  readonly position?: number | undefined
  readonly event?: number | undefined
}

export const asOfForms =
  `a time such as ${isoTimeExample} (UTC if it has no zone), -10m for ten minutes ago, a log position, ` +
  'or before:17 for just before that event'

/** A plain number is a position. As in `consume -o`, a time may start with `@`. @returns undefined if it is invalid */
export function parseMoment(text: string): AsOf | undefined {
  const [, isEvent, digits] = /^(before:)?(\d+)$/.exec(text) ?? []
  const number = Number(digits)
  if (Number.isSafeInteger(number)) return isEvent ? { event: number } : { position: number }
  const time = parseTime(text.replace(/^@/, ''))
  return time === undefined || Number.isNaN(new Date(time).getTime()) ? undefined : { time }
}
