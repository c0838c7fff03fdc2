// The conditions of a commit: checks of rows, and leases that must be live (protocol.md 14.3). Deterministic.
//
// A range is checked by its number of rows and their highest revision. Any put raises the highest revision, and deletes
// alone lower the count, so this detects every change, including phantoms, without versions or tombstones.

import { type KeyRange, tableLimits } from '../../../../wire/tables.ts'
import { type Rejection, rejected } from '../../../core/state/decisions.ts'
import { leaseIdPattern } from '../../leases/state/lease-machine.ts'
import type { RowHead } from './row-format.ts'

/** Null means that there is no row. */
export type Check =
  | { readonly key: Uint8Array; readonly revision: number | null }
  | (KeyRange & {
      readonly count: number
      readonly newest: number | null
      /** For a range with too many held rows: the proposer has tested it, and the table must still end here. */
      readonly tableEnd?: number
    })

export interface TableChecks {
  readonly topicId: number
  readonly checks: readonly Check[]
}

/** Stored in the log as msgpack. */
export interface Conditions {
  readonly tables: readonly TableChecks[]
  readonly leases: readonly string[]
  /** For the broker's own commands that delete or rewrite rows. Otherwise, a check that covers such a row fails. */
  readonly ignoresExpiry?: true
}

/** Whether the check holds for `rows`, which must be the rows that it covers, or more than it expects. */
export function holds(check: Check, rows: readonly RowHead[]): boolean {
  let newest: number | null = null
  for (const { revision } of rows) if (newest === null || revision > newest) newest = revision
  if ('key' in check) return newest === check.revision
  return rows.length === check.count && newest === check.newest
}

export function conflict(table: string, check: number): Rejection {
  return rejected('CONFLICT', `check ${check} of table ${table} failed`, { table, check })
}

/** Bounds the work of testing the conditions, and the keys that reach the store. */
export function checkConditionLimits(conditions: Conditions): Rejection | undefined {
  const { tables, leases } = conditions
  let keyBytes = 0
  for (const { checks } of tables)
    for (const check of checks)
      keyBytes = Math.max(keyBytes, 'key' in check ? check.key.length : boundBytes(check))
  return (
    checkLimit(tables.length, 'tables in a commit', 'commitTablesMax') ??
    checkLimit(checkedRows(conditions), 'checked rows in a commit', 'commitCheckedRowsMax') ??
    checkLimit(leases.length, 'leases in a commit', 'commitWritesMax') ??
    checkLimit(keyBytes, 'bytes in a key', 'rowKeyBytesMax')
  )
}

/** A check counts the rows that it expects, and at least one. */
export function checkedRows({ tables }: Conditions): number {
  let rows = 0
  for (const { checks } of tables) for (const check of checks) rows += rowsOfCheck(check)
  return rows
}

export function rowsOfCheck(check: Check): number {
  return 'key' in check ? 1 : Math.max(1, check.count)
}

/** The length of the longer bound, as a key. A bound may be one byte longer, to be the successor of any key. */
export function boundBytes({ from, to }: KeyRange): number {
  return Math.max(from.length, to?.length ?? 0) - 1
}

export function checkLimit(
  actual: number,
  unit: string,
  name: keyof typeof tableLimits,
): Rejection | undefined {
  const limit = tableLimits[name]
  if (actual <= limit) return undefined
  const message = `${actual} ${unit}, the limit is ${limit} (${name})`
  return rejected('LIMIT_EXCEEDED', message, { limit, actual })
}

/** Apply reads conditions from the log, and must reject what it cannot test instead of throwing. */
export function isConditions(value: unknown): value is Conditions {
  const { tables, leases } = fieldsOf(value)
  return isListOf(tables, isTableChecks) && isListOf(leases, isLeaseId)
}

export function isLeaseId(value: unknown): boolean {
  return typeof value === 'string' && leaseIdPattern.test(value)
}

function isTableChecks(value: unknown): boolean {
  const { topicId, checks } = fieldsOf(value)
  return typeof topicId === 'number' && isListOf(checks, isCheck)
}

function isCheck(value: unknown): boolean {
  const fields = fieldsOf(value)
  const { key, from, to, count } = fields
  if ('key' in fields) return key instanceof Uint8Array
  const hasBounds = from instanceof Uint8Array && (to === undefined || to instanceof Uint8Array)
  return hasBounds && Number.isSafeInteger(count) && (count as number) >= 0
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
}

function isListOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem)
}
