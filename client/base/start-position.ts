// Converts the start position of a read, an offset lookup or a reset to its wire form (protocol.md 6.1).
//
// Kafka's `earliest` and `latest` are accepted wherever `beginning` and `end` are, and a time can be a Date. The broker
// validates the rest.

import { invalidRequest } from '../../wire/errors.ts'
import { isDate } from './values.ts'

/** Either end of a partition. `earliest` is the same as `beginning`, and `latest` the same as `end`. */
export type PartitionEnd = 'beginning' | 'end' | 'earliest' | 'latest'

/**
 * A position in each partition:
 * - `'beginning'` or `'earliest'`, `'end'` or `'latest'`
 * - an offset
 * - a Date or `{ timestamp }` (Unix time in ms): the first record at or after that time
 * - `{ last }`: that many records before the end
 */
export type OffsetSpec =
  PartitionEnd | number | Date | { readonly timestamp: number | Date } | { readonly last: number }

/** The wire form of a start position. @throws INVALID_REQUEST for an invalid date */
export function toWirePosition(field: string, given: unknown): unknown {
  if (given === 'earliest') return 'beginning'
  if (given === 'latest') return 'end'
  if (isDate(given)) return { timestamp: timeOf(field, given) }
  const timestamp = (given as { readonly timestamp?: unknown } | null | undefined)?.timestamp
  return isDate(timestamp) ? { timestamp: timeOf(field, timestamp) } : given
}

/** @throws INVALID_REQUEST for an invalid date */
export function timeOf(field: string, date: Date): number {
  const ms = date.getTime()
  if (!Number.isNaN(ms)) return ms
  throw invalidRequest(`${field}: the date is invalid`, { field })
}
