// How tables are stored in the application's rows. Numbers are big-endian, so that bytewise order is numeric order.
//
//   0 topic                  the table's counters: rows, bytes, rows that can expire, oldest revision (u64 each)
//   1 topic 0 key            head: revision u64, flags u8, [expiry u64], [lease], then the value, or its length u32
//   1 topic 1 key            a value above `inlineValueBytesMax`, so that checks never copy it
//   1 topic 2 expiry key     index by expiry time
//   1 topic 3 lease key      index by lease
//   1 topic 4 lease          a lease that has ended and still has rows in this table
//   2 lease topic            a live lease that has been used in this table
//
// topic: u32; lease: its length u8, then ASCII. All rows of a table share a prefix, so one range deletes them.

import { getU32, putU32, putU64, readU64 } from '../../../../wire/bytes/u64.ts'
import type { TableRecord } from './table-batch.ts'

/** A row without its value. */
export interface RowHead {
  readonly key: Uint8Array
  /** The offset of the record that wrote the row. */
  readonly revision: number
  /** Unix milliseconds. */
  readonly expiresAt: number | undefined
  readonly lease: string | undefined
  readonly valueBytes: number
  /** Undefined if the value is stored separately. */
  readonly value: Uint8Array | undefined
}

export interface TableStats {
  rows: number
  /** Keys and values. */
  bytes: number
  /** Rows with an expiry time or a lease. */
  expiring: number
  /** No row has a lower revision. If the changelog starts above it, rows may be missing there (../repair.ts). */
  oldestRevision: number
}

export const inlineValueBytesMax = 1024
export const sections = { heads: 0, values: 1, byExpiry: 2, byLease: 3, endedLeases: 4 } as const
export type Section = (typeof sections)[keyof typeof sections]
/** The length of a {@link sectionKey} without its suffix. */
export const sectionKeyBytes = 6
export const statsPrefix: Uint8Array = Uint8Array.of(0)

const hasExpiry = 1
const hasLease = 2
const hasLargeValue = 4
const empty = new Uint8Array(0)

export function statsKey(topicId: number): Uint8Array {
  return topicKey(statsPrefix, topicId)
}

export function tablePrefix(topicId: number): Uint8Array {
  return topicKey(Uint8Array.of(1), topicId)
}

export function sectionKey(
  topicId: number,
  section: Section,
  suffix: Uint8Array = empty,
): Uint8Array {
  const bytes = Buffer.allocUnsafe(sectionKeyBytes + suffix.length)
  bytes[0] = 1
  putU32(bytes, 1, topicId)
  bytes[5] = section
  bytes.set(suffix, sectionKeyBytes)
  return bytes
}

export function expiryKey(topicId: number, expiresAt: number, key: Uint8Array = empty): Uint8Array {
  const suffix = Buffer.allocUnsafe(8 + key.length)
  putU64(suffix, 0, expiresAt)
  suffix.set(key, 8)
  return sectionKey(topicId, sections.byExpiry, suffix)
}

export function leaseKey(topicId: number, lease: string, key: Uint8Array = empty): Uint8Array {
  return sectionKey(topicId, sections.byLease, Buffer.concat([encodeLease(lease), key]))
}

export function endedLeaseKey(topicId: number, lease: string): Uint8Array {
  return sectionKey(topicId, sections.endedLeases, encodeLease(lease))
}

export function leaseUsePrefix(lease: string): Uint8Array {
  return Buffer.concat([Uint8Array.of(2), encodeLease(lease)])
}

/** Appends the topic id to a prefix. */
export function topicKey(prefix: Uint8Array, topicId: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(prefix.length + 4)
  bytes.set(prefix)
  putU32(bytes, prefix.length, topicId)
  return bytes
}

/** The inverse of {@link topicKey}. */
export function topicIdOf(key: Uint8Array): number {
  return getU32(key, key.length - 4)
}

export function encodeHead(
  revision: number,
  value: Uint8Array,
  { expiresAt, lease }: TableRecord,
): Uint8Array {
  const isLarge = value.length > inlineValueBytesMax
  const leaseAt = expiresAt === undefined ? 9 : 17
  const valueAt = lease === undefined ? leaseAt : leaseAt + 1 + lease.length
  const bytes = Buffer.allocUnsafe(valueAt + (isLarge ? 4 : value.length))
  putU64(bytes, 0, revision)
  bytes[8] =
    (expiresAt === undefined ? 0 : hasExpiry) |
    (lease === undefined ? 0 : hasLease) |
    (isLarge ? hasLargeValue : 0)
  if (expiresAt !== undefined) putU64(bytes, 9, expiresAt)
  if (lease !== undefined) bytes.set(encodeLease(lease), leaseAt)
  if (isLarge) putU32(bytes, valueAt, value.length)
  else bytes.set(value, valueAt)
  return bytes
}

/** The value is a view of `bytes`. */
export function decodeHead(key: Uint8Array, bytes: Uint8Array): RowHead {
  const flags = bytes[8] as number
  const expiresAt = flags & hasExpiry ? readU64(bytes, 9) : undefined
  const leaseAt = expiresAt === undefined ? 9 : 17
  const lease = flags & hasLease ? decodeLease(bytes, leaseAt) : undefined
  const valueAt = lease === undefined ? leaseAt : leaseAt + 1 + lease.length
  const value = flags & hasLargeValue ? undefined : bytes.subarray(valueAt)
  const valueBytes = value?.length ?? getU32(bytes, valueAt)
  return { key, revision: readU64(bytes, 0), expiresAt, lease, valueBytes, value }
}

export function encodeStats({ rows, bytes, expiring, oldestRevision }: TableStats): Uint8Array {
  const row = Buffer.allocUnsafe(32)
  putU64(row, 0, rows)
  putU64(row, 8, bytes)
  putU64(row, 16, expiring)
  putU64(row, 24, oldestRevision)
  return row
}

export function decodeStats(row: Uint8Array): TableStats {
  return {
    rows: readU64(row, 0),
    bytes: readU64(row, 8),
    expiring: readU64(row, 16),
    oldestRevision: readU64(row, 24),
  }
}

function encodeLease(lease: string): Uint8Array {
  return Buffer.from(String.fromCharCode(lease.length) + lease, 'latin1')
}

export function decodeLease(bytes: Uint8Array, at: number): string {
  return String.fromCharCode(...bytes.subarray(at + 1, at + 1 + (bytes[at] as number)))
}
