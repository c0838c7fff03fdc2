// Confluent's wire format for keys and values that have a schema, and the results of decoding them
// (docs/reference/schemas.md).
//
//   prefix:  0x00 · schema id (u32) · payload
//   header:  `__key_schema_id` or `__value_schema_id` = 0x01 · schema GUID (16 bytes); the data is the payload
//
// In Protobuf, message indexes follow the id or the GUID.

import { getU32 } from './bytes/u64.ts'
import { uuidText } from './bytes/uuid-text.ts'

export type SchemaType = 'AVRO' | 'PROTOBUF' | 'JSON'

/** A record as it is read with `as: 'bytes'`. */
export interface EncodedRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers?: readonly (readonly [string, Uint8Array])[]
}

/** A key or value as one line of JSON, or the reason why it cannot be decoded. Undefined if it names no schema. */
export type Decoded =
  | {
      readonly json: string
      /** Has the `id` or the `guid`, whichever the record names. */
      readonly schema: { readonly type: SchemaType; readonly id?: number; readonly guid?: string }
      readonly error?: undefined
    }
  | { readonly json?: undefined; readonly schema?: undefined; readonly error: string }
  | undefined

export interface DecodedFields {
  readonly key?: Decoded
  readonly value?: Decoded
}

/** A schema's id, or its GUID. */
export type SchemaId = number | string

/** A value as it is read with a newer version of its schema, one of the request's `readers`. */
export interface Resolution {
  /** The index in `readers`. */
  readonly reader: number
  /** Absent if it equals the record's text, or with `error`. */
  readonly text?: string
  /** Why the reader cannot read the value. */
  readonly error?: string
}

/** The compact responses of `decodeRecords`: the JSON of each record, or its {@link FieldTypes}. */
export type DecodeOutput = 'json' | 'types'

/** The fields of a record type, with their SQL types. */
export type FieldTypes = readonly (readonly [name: string, ...FieldType])[]

/**
 * An SQL type. It is null if the schema does not determine it, and `DECIMAL` if each value has its own scale. `JSON`
 * has `nested` if the schema describes the inside, unless the type is recursive or very large, or the broker is older.
 */
export type FieldType = readonly [type: string | null, nested?: NestedTypes]

/** The inside of a record, an array or a map. `members` is not empty. A value may lack members, or have others. */
export type NestedTypes =
  { readonly members: FieldTypes } | { readonly items: FieldType } | { readonly values: FieldType }

export const recordFields = ['key', 'value'] as const
export type RecordField = (typeof recordFields)[number]

export const schemaIdHeaders = { key: '__key_schema_id', value: '__value_schema_id' } as const

/** Records per `decodeRecords` request. */
export const recordsPerDecodeMax = 1000

/** `readers` per `decodeRecords` request. */
export const readersMax = 256

/** Whether the key or the value names a schema. */
export function hasSchema(record: EncodedRecord): boolean {
  return recordFields.some(field => schemaIdOf(record, field) !== undefined)
}

/** The header or the data that starts with the schema id or GUID of a field; undefined if it names no schema. */
export function schemaIdOf(record: EncodedRecord, field: RecordField): Uint8Array | undefined {
  const data = record[field]
  if (data === null) return undefined
  const header = record.headers?.findLast(([name]) => name === schemaIdHeaders[field])?.[1]
  if (header !== undefined && ((header[0] === 1 && header.length >= 17) || startsWithId(header)))
    return header
  return startsWithId(data) ? data : undefined
}

/** Reads the result of {@link schemaIdOf}. */
export const parseSchemaId = (bytes: Uint8Array): SchemaId =>
  bytes[0] === 0 ? getU32(bytes, 1) : uuidText(bytes.subarray(1, 17))

/** Registries count from 1, so small big-endian numbers are not mistaken for ids. */
function startsWithId(bytes: Uint8Array): boolean {
  return (
    bytes.length >= 5 && bytes[0] === 0 && Boolean(bytes[1] || bytes[2] || bytes[3] || bytes[4])
  )
}

/** The members that describe a decoded record in JSON output, each with a leading comma. */
export function schemaMembers({ key, value }: DecodedFields): string {
  if (key === undefined && value === undefined) return ''
  const members = {
    keySchema: key?.schema,
    keyError: key?.error,
    valueSchema: value?.schema,
    valueError: value?.error,
  }
  return `,${JSON.stringify(members).slice(1, -1)}`
}
