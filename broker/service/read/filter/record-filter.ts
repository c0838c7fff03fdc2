// A filter on the key and the headers of records (protocol.md 6.8).
//
// Its first condition is its *selector*: a field, and the hash of the value that the field must have. Subscribers are
// found, and offsets are skipped, by that hash alone. Hashes can collide, so `matches` always decides.

import type { BatchRecord } from '../../../../wire/batches/batch.ts'
import { murmur2 } from '../../../../wire/batches/partitioner.ts'
import { invalidRequest, LogloomError } from '../../../../wire/errors.ts'
import type { PackedRecords } from './packed-records.ts'

type Records = Pick<PackedRecords, 'keyAt' | 'headerAt'>

/** All of them must hold. */
export interface FilterConditions {
  readonly key?: Uint8Array | undefined
  readonly keyPrefix?: Uint8Array | undefined
  readonly headers?: BatchRecord['headers'] | undefined
}

/** A part of a record: its key, the first bytes of its key, or a header. */
export interface Field {
  /** Equal for equal fields. */
  readonly name: string
  readonly read: (records: Records, index: number) => Uint8Array | null | undefined
}

interface Condition {
  readonly field: Field
  readonly value: Buffer
}

const filterBytesMax = 4096
const filterHeadersMax = 16

/** The hash of a field that a record lacks. No hash is 0. */
export const absentHash = 1

export function hashField(field: Field, records: PackedRecords, index: number): number {
  const value = field.read(records, index)
  return value ? hash(value) : absentHash
}

export class RecordFilter {
  readonly key: Buffer | undefined
  readonly keyPrefix: Buffer | undefined
  /** The selector. */
  readonly field: Field
  readonly hash: number
  private readonly conditions: readonly Condition[]

  /** Copies the values. @throws INVALID_REQUEST, LIMIT_EXCEEDED */
  constructor({ key, keyPrefix, headers = [] }: FilterConditions) {
    if (key !== undefined && keyPrefix !== undefined)
      throw invalidRequest('a filter has key or keyPrefix, not both', { field: 'keyPrefix' })
    checkLimit(headers.length, filterHeadersMax, 'headers', 'filterHeadersMax')
    const bytes = headers.reduce(
      (sum, [name, value]) => sum + Buffer.byteLength(name) + value.length,
      (key ?? keyPrefix)?.length ?? 0,
    )
    checkLimit(bytes, filterBytesMax, 'bytes', 'filterBytesMax')
    this.key = key && Buffer.from(key)
    this.keyPrefix = keyPrefix && Buffer.from(keyPrefix)
    const conditions: Condition[] = headers.map(([name, value]) => ({
      field: headerField(name),
      value: Buffer.from(value),
    }))
    if (this.key) conditions.unshift({ field: keyField, value: this.key })
    if (this.keyPrefix)
      conditions.unshift({ field: prefixField(this.keyPrefix.length), value: this.keyPrefix })
    const { field, value } = conditions[0] ?? anyRecord
    this.conditions = conditions
    this.field = field
    this.hash = hash(value)
  }

  matchesRecord({ key, headers }: BatchRecord): boolean {
    const headerAt = (_: number, name: Buffer): Uint8Array | null =>
      headers.findLast(([each]) => name.equals(Buffer.from(each)))?.[1] ?? null
    return this.matches({ keyAt: () => key, headerAt }, 0)
  }

  matches(records: Records, index: number): boolean {
    return this.conditions.every(({ field, value }) => {
      const actual = field.read(records, index)
      return actual?.length === value.length && value.equals(actual)
    })
  }
}

export const keyField: Field = { name: 'key', read: (records, index) => records.keyAt(index) }

const noBytes = Buffer.alloc(0)
/** The selector of a filter without conditions. */
const anyRecord: Condition = { field: { name: 'any', read: () => noBytes }, value: noBytes }

function prefixField(length: number): Field {
  return {
    name: `prefix:${length}`,
    read: (records, index) => records.keyAt(index)?.subarray(0, length),
  }
}

function headerField(name: string): Field {
  const bytes = Buffer.from(name)
  return { name: `header:${name}`, read: (records, index) => records.headerAt(index, bytes) }
}

function hash(value: Uint8Array): number {
  return murmur2(value) | 2
}

function checkLimit(actual: number, limit: number, unit: string, name: string): void {
  if (actual <= limit) return
  throw new LogloomError(
    'LIMIT_EXCEEDED',
    `the filter has ${actual} ${unit}, the limit is ${limit} (${name})`,
    { limit, actual },
    { hint: 'use a shorter filter, and skip the other records in your code' },
  )
}
