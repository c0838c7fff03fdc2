// The requests of the table operations, and their parsers (protocol.md 14). The handlers check limits, because HTTP
// calls them without these parsers.

import { LogloomError } from '../../../wire/errors.ts'
import {
  optArray,
  optBool,
  optMap,
  optStr,
  optUint,
  str,
  uint,
} from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { intersectRanges, type KeyRange, rangeOfPrefix } from '../../../wire/tables.ts'
import { invalid, optRows, optStrings, producerOf, rows } from '../../gateway/parse/fields.ts'
import type { CreateTopicRequest } from '../../service/requests.ts'
import type { Check } from './state/conditions.ts'

export interface CreateTableRequest
  extends Pick<CreateTopicRequest, 'config' | 'ifNotExists' | 'producer'> {
  readonly table: string
}

export interface TableRef {
  readonly table: string
  /** Guards against a table that was deleted and created again. */
  readonly topicId?: number | undefined
}

export interface LookupRequest extends TableRef {
  readonly keys?: readonly Uint8Array[] | undefined
  /** Applies if there are no `keys`. Default: all keys. */
  readonly range?: KeyRange | undefined
  readonly reverse?: boolean | undefined
  readonly limit?: number | undefined
  /** Asks whether the first row has this lease. */
  readonly lease?: string | undefined
  /** Responds with the rows as one byte string. */
  readonly packed?: boolean | undefined
}

export interface Write {
  readonly key: Uint8Array
  /** Undefined deletes the row. */
  readonly value?: Uint8Array | undefined
  /** With `keepsExpiry` it may be 0, which a broker without that field rejects instead of dropping the expiry. */
  readonly ttlMs?: number | undefined
  readonly lease?: string | undefined
  /** The row keeps its expiry time and its lease. The commit must check the row. */
  readonly keepsExpiry?: boolean | undefined
}

export interface TableCommit extends TableRef {
  readonly checks?: readonly Check[] | undefined
  readonly writes?: readonly Write[] | undefined
}

export interface TableCommitRequest {
  readonly tables: readonly TableCommit[]
  readonly leases?: readonly string[] | undefined
  /** The tables whose rows were selected by a scan, and how many of those are replaced or deleted. */
  readonly rewrites?: readonly { readonly table: string; readonly rows: number }[] | undefined
  /** The same in all commits of a statement that has several, so that they are one event. */
  readonly statement?: string | undefined
}

export const allKeys: KeyRange = { from: new Uint8Array(0) }

export function parseCreateTable(frame: Frame): CreateTableRequest {
  return {
    table: str(frame, 'table'),
    config: optMap(frame, 'config'),
    ifNotExists: optBool(frame, 'ifNotExists'),
    producer: producerOf(frame),
  }
}

export function parseLookup(frame: Frame): LookupRequest {
  const key = optBytes(frame, 'key')
  const keys = optArray(frame, 'keys')?.map(each => asBytes(each, 'keys')) ?? (key && [key])
  const range = parseRange(frame)
  if (keys !== undefined && range !== undefined) {
    const field = key === undefined ? 'keys' : 'key'
    throw invalid(frame, `field ${field} cannot be combined with prefix, from or to`, field)
  }
  // It would reveal that the table exists without needing any permission.
  if (keys?.length === 0) throw invalid(frame, 'field keys is empty', 'keys')
  return {
    table: str(frame, 'table'),
    topicId: optUint(frame, 'topicId'),
    keys,
    range,
    reverse: optBool(frame, 'reverse'),
    limit: optUint(frame, 'limit'),
    lease: optStr(frame, 'lease'),
    packed: optBool(frame, 'packed'),
  }
}

/** The intersection of `prefix` and `[from, to)`; undefined without any of them. @throws INVALID_REQUEST */
function parseRange(frame: Frame): KeyRange | undefined {
  const prefix = optBytes(frame, 'prefix')
  const from = optBytes(frame, 'from') ?? allKeys.from
  const to = optBytes(frame, 'to')
  if (prefix === undefined)
    return from === allKeys.from && to === undefined ? undefined : { from, to }
  return intersectRanges(rangeOfPrefix(prefix), { from, to })
}

const statementLengthMax = 64

export function parseCommit(frame: Frame, isRequired: boolean): TableCommitRequest {
  const tables = (isRequired ? rows : optRows)(frame, 'tables', parseTableCommit) ?? []
  const rewrites = optRows(frame, 'rewrites', row => ({
    table: str(row, 'table'),
    rows: uint(row, 'rows'),
  }))
  const statement = optStr(frame, 'statement')?.slice(0, statementLengthMax)
  return { tables, leases: optStrings(frame, 'leases'), rewrites, statement }
}

function parseTableCommit(row: Frame): TableCommit {
  return {
    table: str(row, 'table'),
    topicId: optUint(row, 'topicId'),
    checks: optRows(row, 'checks', parseCheck),
    writes: optRows(row, 'writes', parseWrite),
  }
}

function parseCheck(row: Frame): Check {
  const key = optBytes(row, 'key')
  if (key !== undefined) return { key, revision: optUint(row, 'revision') ?? null }
  const from = bytes(row, 'from')
  const to = optBytes(row, 'to')
  const count = uint(row, 'count')
  const newest = optUint(row, 'newest') ?? null
  return to === undefined ? { from, count, newest } : { from, to, count, newest }
}

function parseWrite(row: Frame): Write {
  return {
    key: bytes(row, 'key'),
    value: optBytes(row, 'value'),
    ttlMs: optUint(row, 'ttlMs'),
    lease: optStr(row, 'lease'),
    keepsExpiry: optBool(row, 'keepsExpiry'),
  }
}

export function optBytes(frame: Frame, field: string): Uint8Array | undefined {
  return frame[field] === undefined || frame[field] === null ? undefined : bytes(frame, field)
}

const bytes = (frame: Frame, field: string): Uint8Array => asBytes(frame[field], field)

function asBytes(value: unknown, field: string): Uint8Array {
  if (value instanceof Uint8Array) return value
  if (typeof value === 'string') return Buffer.from(value)
  throw new LogloomError('INVALID_REQUEST', `field ${field} must be text or binary`, { field })
}
