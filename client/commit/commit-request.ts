// The request of a transaction (protocol.md 14.3, 17.2), its limits and its errors.

import { invalidRequest } from '../../wire/errors.ts'
import { type Frame, LogloomError } from '../../wire/index.ts'
import { tableLimits } from '../../wire/tables.ts'
import { numberOption } from '../base/validate-number.ts'
import { typeName } from '../base/values.ts'

/** A row's revision (null if there is no row), or a range's row count and highest revision. */
export type Check =
  | { readonly key: Uint8Array; readonly revision: number | null }
  | {
      readonly from: Uint8Array
      readonly to?: Uint8Array
      readonly count: number
      readonly newest: number | null
    }

/** A put, or without `value` a delete. */
export interface Write {
  readonly key: Uint8Array
  readonly value?: Uint8Array
  readonly ttlMs?: number
  readonly lease?: string
  /** False for `ttlMs: null`. */
  readonly keepsExpiry?: boolean
}

/** The part of a commit that concerns one table. */
export interface TableCommit {
  readonly table: string
  readonly topicId?: number
  readonly checks?: readonly Check[]
  readonly writes?: readonly Write[]
}

export type CommitRequest = {
  readonly tables: readonly TableCommit[]
  readonly leases?: readonly string[] | undefined
  /** The actions of a `commitJobs` (protocol.md 17.2). */
  readonly jobs?: readonly Frame[] | undefined
}

/** An upper bound on the encoded size of job actions. */
export function jobBytes(jobs: readonly Frame[]): number {
  let bytes = 0
  for (const job of jobs) {
    bytes += 256
    for (const name in job) {
      const field = job[name]
      if (typeof field === 'string') bytes += 3 * field.length
      else if (field instanceof Uint8Array) bytes += field.length
    }
  }
  return bytes
}

/** When a row is deleted automatically. Without these options, an update keeps the row's expiry. */
export interface ExpiryOptions {
  /** Deletes the row this many ms after the write, by the broker's clock. `null` removes its TTL or lease. */
  readonly ttlMs?: number | null | undefined
  /** Deletes the row when this lease ends. */
  readonly lease?: { readonly id: string }
}

/** @throws INVALID_REQUEST */
export function putOf(key: Uint8Array, value: Uint8Array, { ttlMs, lease }: ExpiryOptions): Write {
  if (lease === undefined) {
    if (ttlMs === undefined) return { key, value }
    if (ttlMs === null) return { key, value, keepsExpiry: false }
    return { key, value, ttlMs: numberOption('ttlMs', ttlMs, 0, 1, Number.MAX_SAFE_INTEGER) }
  }
  if (ttlMs !== undefined && ttlMs !== null)
    throw invalidRequest('a row can have ttlMs or a lease, but not both', { field: 'ttlMs' })
  if (typeof lease?.id === 'string') return { key, value, lease: lease.id }
  const message = `lease must be the awaited result of client.lease(), not this ${typeName(lease)}`
  throw invalidRequest(message, { field: 'lease' })
}

/** Whether it is a put whose options say nothing about the row's expiry. */
export function leavesExpiry({ value, ttlMs, lease, keepsExpiry }: Write): boolean {
  return value !== undefined && (ttlMs ?? lease ?? keepsExpiry) === undefined
}

export function isConditional({ tables, leases }: Partial<CommitRequest>): boolean {
  return leases !== undefined || (tables?.some(({ checks }) => checks !== undefined) ?? false)
}

/** The size of the writes' keys and values. */
export function writtenBytes(writes: readonly Write[]): number {
  return writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
}

/** @throws LIMIT_EXCEEDED naming the limit */
export function checkCommitLimits({ tables }: CommitRequest): void {
  let [written, checked] = [0, 0]
  for (const { table, checks = [], writes = [] } of tables) {
    written += writes.length
    for (const check of checks) checked += 'count' in check ? Math.max(1, check.count) : 1
    checkLimit('tableBatchBytesMax', writtenBytes(writes), `bytes written to ${table} at once`)
  }
  checkLimit('commitTablesMax', tables.length, 'tables in one transaction')
  checkLimit('commitWritesMax', written, 'rows written in one transaction')
  checkLimit('commitCheckedRowsMax', checked, 'rows read in one transaction')
}

/** Rewrites a CONFLICT so that it names the key instead of the index of a check. Other errors are returned as is. */
export function explainConflict({ tables }: CommitRequest, error: unknown): unknown {
  if (!(error instanceof LogloomError) || error.code !== 'CONFLICT') return error
  const { details } = error
  const failed = tables.find(({ table }) => table === details['table'])
  const check = failed?.checks?.[Number(details['check'])]
  if (failed === undefined || check === undefined) return error
  if (!('key' in check))
    return new LogloomError('CONFLICT', `a listed range of ${failed.table} has changed`, details)
  const state = check.revision === null ? 'exists' : `is not at revision ${check.revision}`
  const message = `row ${quoteKey(check.key)} of table ${failed.table} ${state}`
  return new LogloomError('CONFLICT', message, details)
}

/** Whether the error of a merged request names a missing table or an ended lease that these writes use. */
export function isCauseOf(
  { code, details }: LogloomError,
  tables: readonly TableCommit[] = [],
): boolean {
  if (code === 'UNKNOWN_TOPIC' || code === 'NOT_A_TABLE')
    return tables.some(({ table }) => table === details['topic'])
  const isEnded = ({ lease }: Write): boolean => lease !== undefined && lease === details['lease']
  return code === 'LEASE_EXPIRED' && tables.some(({ writes }) => writes?.some(isEnded))
}

/** A key as it appears in error messages. */
export function quoteKey(key: Uint8Array): string {
  return JSON.stringify(new TextDecoder().decode(key))
}

/** @throws LIMIT_EXCEEDED naming the limit */
export function checkLimit(name: keyof typeof tableLimits, actual: number, what: string): void {
  const limit = tableLimits[name]
  if (actual <= limit) return
  const message = `${actual} ${what}, the limit is ${limit} (${name})`
  throw new LogloomError('LIMIT_EXCEEDED', message, { limit, actual })
}
