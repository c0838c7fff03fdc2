// PostgreSQL's types: which one stands for each of DuckDB's, and their text and binary formats.

import { uuidText } from '../../../../../wire/bytes/uuid-text.ts'
import { cellKindOf, type SqlParameter } from '../../../../../wire/sql.ts'
import { sqlError } from '../../session/errors.ts'
import { parseBytea } from '../../session/postgres-input.ts'
import { intervalToText } from '../../session/postgres-interval.ts'
import { hasVaryingScale } from '../../session/postgres-numeric.ts'
import { float32, float64, int16, int32, int64, utf8Of } from '../messages.ts'
import { numericFromBinary, numericToBinary } from './numeric.ts'
import * as temporal from './temporal.ts'

/** A missing conversion leaves the text as it is. */
interface Codec {
  /** From a cell of wire/sql.ts. */
  readonly toText?: (cell: string) => string
  readonly toBinary?: (cell: string) => Buffer
  /** To a value that DuckDB casts to the type. */
  readonly fromText?: (text: string) => SqlParameter
  readonly fromBinary?: (bytes: Buffer) => SqlParameter
}

export interface PostgresType extends Codec {
  /** As in `pg_type`. */
  readonly name: string
  readonly oid: number
  readonly arrayOid: number
  /** In bytes, or -1 if it varies. */
  readonly size: number
  /** The DuckDB type of a parameter that is declared with it. Without one, it is cast like a string literal. */
  readonly cast: string | undefined
}

const integer = (encode: (value: number) => Buffer): Codec => ({
  toBinary: cell => encode(Number(cell)),
  fromBinary: bytes => String(bytes.readIntBE(0, bytes.length)),
})
const timestamp = (zone: string): Codec => ({
  toText: temporal.temporalToText,
  toBinary: temporal.timestampToBinary,
  fromBinary: bytes => temporal.timestampFromBinary(bytes, zone),
})

const codecs: Readonly<Record<string, Codec>> = {
  bool: {
    toText: cell => cell.charAt(0),
    toBinary: cell => Buffer.of(cell === 'true' ? 1 : 0),
    fromBinary: bytes => String(bytes[0] !== 0),
  },
  bytea: {
    toText: cell => `\\x${Buffer.from(cell, 'base64').toString('hex')}`,
    toBinary: cell => Buffer.from(cell, 'base64'),
    fromText: byteaFromText,
    fromBinary: bytes => new Uint8Array(bytes),
  },
  int2: integer(int16),
  int4: integer(int32),
  int8: {
    toBinary: cell => int64(BigInt(cell)),
    fromBinary: bytes => String(bytes.readBigInt64BE()),
  },
  oid: { fromBinary: bytes => String(bytes.readUInt32BE()) },
  float4: {
    toBinary: cell => float32(Number(cell)),
    fromBinary: bytes => String(bytes.readFloatBE()),
  },
  float8: {
    toBinary: cell => float64(Number(cell)),
    fromBinary: bytes => String(bytes.readDoubleBE()),
  },
  numeric: { toBinary: numericToBinary, fromBinary: numericFromBinary },
  date: { ...timestamp(''), toBinary: temporal.dateToBinary, fromBinary: temporal.dateFromBinary },
  time: { toBinary: temporal.timeToBinary, fromBinary: temporal.timeFromBinary },
  timestamp: timestamp(''),
  timestamptz: timestamp('+00'),
  interval: {
    toText: intervalToText,
    toBinary: temporal.intervalToBinary,
    fromBinary: temporal.intervalFromBinary,
  },
  uuid: { toBinary: cell => Buffer.from(cell.replaceAll('-', ''), 'hex'), fromBinary: uuidText },
  // A version byte precedes the text.
  jsonb: { fromBinary: bytes => utf8Of(bytes.subarray(1)) },
}

/** Name, OID, array OID and size; then the DuckDB types that it stands for, of which the first is its cast. */
const table: readonly (readonly [string, number, number, number, ...string[]])[] = [
  ['bool', 16, 1000, 1, 'BOOLEAN'],
  ['bytea', 17, 1001, -1, 'BLOB'],
  ['int2', 21, 1005, 2, 'SMALLINT', 'TINYINT', 'UTINYINT'],
  ['int4', 23, 1007, 4, 'INTEGER', 'USMALLINT'],
  ['int8', 20, 1016, 8, 'BIGINT', 'UINTEGER'],
  ['float4', 700, 1021, 4, 'REAL', 'FLOAT'],
  ['float8', 701, 1022, 8, 'DOUBLE'],
  ['numeric', 1700, 1231, -1, 'DECIMAL', 'UBIGINT', 'HUGEINT', 'UHUGEINT', 'BIGNUM'],
  ['date', 1082, 1182, 4, 'DATE'],
  ['time', 1083, 1183, 8, 'TIME'],
  ['timestamp', 1114, 1115, 8, 'TIMESTAMP', 'TIMESTAMP_S', 'TIMESTAMP_MS', 'TIMESTAMP_NS'],
  ['timestamptz', 1184, 1185, 8, 'TIMESTAMP WITH TIME ZONE', 'TIMESTAMPTZ_NS'],
  ['interval', 1186, 1187, 16, 'INTERVAL'],
  ['uuid', 2950, 2951, 16, 'UUID'],
  ['json', 114, 199, -1, 'JSON'],
  ['text', 25, 1009, -1],
  // Only for `pg_type.typdelim`.
  ['char', 18, 1002, 1, "ENUM(',')"],
  // Only for parameters.
  ['varchar', 1043, 1015, -1],
  ['bpchar', 1042, 1014, -1],
  ['name', 19, 1003, -1],
  ['jsonb', 3802, 3807, -1],
  ['oid', 26, 1028, 4],
]

const byOid = new Map<number, PostgresType>()
const byDuckDbType = new Map<string, PostgresType>()
for (const [name, oid, arrayOid, size, ...duckDbTypes] of table) {
  const type = {
    name,
    oid,
    arrayOid,
    size,
    cast: name === 'char' ? undefined : duckDbTypes[0],
    ...codecs[name],
  }
  byOid.set(oid, type).set(arrayOid, type)
  for (const each of duckDbTypes) byDuckDbType.set(each, type)
}

export const postgresTypes: readonly PostgresType[] = [...new Set(byOid.values())]

/** Lists, structs and maps are `json`, and types that PostgreSQL lacks are `text`. */
export function postgresTypeOf(duckDbType: string): PostgresType {
  const name = cellKindOf(duckDbType) === 'json' ? 'JSON' : duckDbType.replace(/\(.*/s, '')
  return byDuckDbType.get(duckDbType) ?? byDuckDbType.get(name) ?? (byOid.get(25) as PostgresType)
}

/** For the OID of an array, the type of its elements. */
export function typeOfOid(oid: number): PostgresType | undefined {
  return byOid.get(oid)
}

/** `atttypmod`: the precision and scale of a decimal, and otherwise -1. */
export function typeModifierOf(duckDbType: string): number {
  const [, precision, scale] = /^DECIMAL\((\d+), ?(\d+)\)$/.exec(duckDbType) ?? []
  return precision === undefined || hasVaryingScale(duckDbType)
    ? -1
    : (Number(precision) << 16) + Number(scale) + 4
}

function byteaFromText(text: string): Uint8Array {
  const bytes = parseBytea(text)
  if (bytes !== undefined) return new Uint8Array(bytes)
  throw sqlError('dataException', 'invalid bytea value', 'write \\x and two hex digits per byte')
}
