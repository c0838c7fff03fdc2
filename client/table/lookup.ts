// Reads rows from the broker (protocol.md 14). Each page is linearizable, and is retried across reconnects.

import type { Frame } from '../../wire/index.ts'
import { unpackRows } from '../../wire/table-rows.ts'
import {
  compareKeys,
  intersectRanges,
  type KeyRange,
  keyAfter,
  rangeOfPrefix,
  tableLimits,
} from '../../wire/tables.ts'
import type { KnownOptions } from '../base/check-options.ts'
import { nonNegativeInteger } from '../base/validate-number.ts'
import type { CallOptions, Connection } from '../connection/connection.ts'
import { binOf, rowsOf, uintOf } from '../connection/validate-response.ts'
import { encodeBound, type RawRow } from './row.ts'

/** Selects the rows that meet all given conditions. Keys are ordered by their bytes, not as JavaScript strings. */
export interface RowRange<K = string> {
  readonly prefix?: K
  /** The inclusive lower bound, also with `reverse`. */
  readonly from?: K | undefined
  /** The exclusive upper bound, also with `reverse`. */
  readonly to?: K | undefined
  /** Yields the rows in descending key order. */
  readonly reverse?: boolean | undefined
  /** The maximum number of rows. Default: all. */
  readonly limit?: number | undefined
}

export const rowRangeOptions: KnownOptions<RowRange> = {
  call: 'tx.list',
  names: { prefix: true, from: true, to: true, reverse: [true, false], limit: true },
  selectors: ['prefix'],
  aliases: { start: 'from', gte: 'from', end: 'to', lt: 'to' },
}

/** A validated {@link RowRange}. */
export interface Scan {
  readonly range: KeyRange
  readonly reverse: boolean
  readonly limit: number
}

/** Rows as they were at one moment. */
export interface Page {
  readonly topicId: number
  readonly rows: readonly RawRow[]
  readonly more: boolean
  /** Whether the first row has the request's `lease`. */
  readonly hasLease: boolean
  /** False for a broker of 0.24.0, which ignores `packed` and `keys`. */
  readonly isPacked: boolean
}

/** Sends one `lookup`, and takes ownership of `request`. @throws UNKNOWN_TOPIC, NOT_A_TABLE, TIMEOUT */
export async function lookup(
  connection: Connection,
  request: Frame,
  options: CallOptions,
): Promise<Page> {
  request['packed'] = true
  const response = await connection.call('lookup', request, options)
  const isPacked = response['packed'] !== undefined
  return {
    topicId: uintOf(response, 'topicId'),
    rows: isPacked ? unpackRows(binOf(response, 'packed')) : rowsOf(response, 'rows').map(checkRow),
    more: response['more'] === true,
    hasLease: response['hasLease'] === true,
    isPacked,
  }
}

function checkRow(row: Frame): RawRow {
  return {
    ...row,
    key: binOf(row, 'key'),
    value: binOf(row, 'value'),
    revision: uintOf(row, 'revision'),
  }
}

/** @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function scanOf({ prefix = '', from = '', to, reverse, limit }: RowRange<unknown>): Scan {
  const outer = rangeOfPrefix(encodeBound('prefix', prefix))
  const lower = encodeBound('from', from)
  const upper = to === undefined ? undefined : encodeBound('to', to)
  return {
    range: intersectRanges(outer, { from: lower, to: upper }),
    reverse: reverse === true,
    limit: limit === undefined ? Number.POSITIVE_INFINITY : nonNegativeInteger('limit', limit),
  }
}

function isEmptyRange({ from, to }: KeyRange): boolean {
  return to !== undefined && compareKeys(from, to) >= 0
}

export function isInRange(key: Uint8Array, { from, to }: KeyRange): boolean {
  return compareKeys(key, from) >= 0 && (to === undefined || compareKeys(key, to) < 0)
}

/** Splits a range into the keys that a scan has passed once it has returned `key`, and the rest. */
export function splitAfter(
  { from, to }: KeyRange,
  key: Uint8Array,
  reverse: boolean,
): readonly [passed: KeyRange, rest: KeyRange] {
  const at = reverse ? key : keyAfter(key)
  const low = { from, to: at }
  const high = { from: at, to }
  return reverse ? [high, low] : [low, high]
}

/**
 * Reads a range page by page, and yields each page with the part of the range that it covers.
 * @param read sends a lookup with these fields
 * @param limit the number of rows that the next page should have at most; 0 ends the scan
 */
export async function* pagesOf(
  read: (fields: Frame) => Promise<Page>,
  { range, reverse }: Scan,
  limit: () => number,
): AsyncGenerator<readonly [Page, KeyRange], void, void> {
  for (let rest = range; limit() > 0 && !isEmptyRange(rest); ) {
    const page = await read({
      from: rest.from,
      ...(rest.to && { to: rest.to }),
      ...(reverse && { reverse }),
      limit: Math.min(limit(), tableLimits.pageRowsMax),
    })
    const last = page.more ? page.rows.at(-1) : undefined
    if (last === undefined) {
      yield [page, rest]
      return
    }
    const [passed, next] = splitAfter(rest, last.key, reverse)
    yield [page, passed]
    rest = next
  }
}
