// Rows as one byte string, which is the field `packed` of a `lookup` response (protocol.md 14.2). Numbers are
// big-endian, and the rows follow each other:
//
//   key length u32 │ value length u32 │ revision u64 │ flags u8 │ [expiresAt u64] │ key │ value

import { allocatePooled } from '#platform'
import { getU32, putU32, putU64, readU64 } from './bytes/u64.ts'
import { LogloomError } from './errors.ts'

/** A row as clients see it. The id of its lease would let them end that lease. */
export interface WireRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly revision: number
  readonly expiresAt?: number
  readonly leased?: true
}

const headBytes = 17
const expiryBytes = 8
const hasExpiry = 1
const hasLease = 2

export function packRows(rows: readonly WireRow[]): Uint8Array {
  let length = 0
  for (const { key, value, expiresAt } of rows)
    length += headBytes + (expiresAt === undefined ? 0 : expiryBytes) + key.length + value.length
  const bytes = allocatePooled(length)
  let at = 0
  for (const { key, value, revision, expiresAt, leased } of rows) {
    putU32(bytes, at, key.length)
    putU32(bytes, at + 4, value.length)
    putU64(bytes, at + 8, revision)
    bytes[at + 16] = (expiresAt === undefined ? 0 : hasExpiry) | (leased ? hasLease : 0)
    at += headBytes
    if (expiresAt !== undefined) {
      putU64(bytes, at, expiresAt)
      at += expiryBytes
    }
    bytes.set(key, at)
    bytes.set(value, at + key.length)
    at += key.length + value.length
  }
  return bytes
}

/** The keys and values are views of `bytes`. @throws BAD_FRAME */
export function unpackRows(bytes: Uint8Array): WireRow[] {
  const { buffer, byteOffset, length } = bytes
  const rows: WireRow[] = []
  for (let at = 0; at < length; ) {
    const flags = bytes[at + 16] as number
    const keyAt = at + headBytes + (flags & hasExpiry ? expiryBytes : 0)
    const valueAt = keyAt + getU32(bytes, at)
    const end = valueAt + getU32(bytes, at + 4)
    const revision = readU64(bytes, at + 8)
    if (end > length || !Number.isSafeInteger(revision))
      throw new LogloomError('BAD_FRAME', `the packed row at byte ${at} of ${length} is malformed`)
    const row: { -readonly [K in keyof WireRow]: WireRow[K] } = {
      key: new Uint8Array(buffer, byteOffset + keyAt, valueAt - keyAt),
      value: new Uint8Array(buffer, byteOffset + valueAt, end - valueAt),
      revision,
    }
    if (flags & hasExpiry) row.expiresAt = readU64(bytes, at + headBytes)
    if (flags & hasLease) row.leased = true
    rows.push(row)
    at = end
  }
  return rows
}
