// Turns columns and rows into RowDescription and DataRow messages.

import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlCell, SqlColumn } from '../../../../wire/sql.ts'
import { sqlError, sqlStates } from '../session/errors.ts'
import { hasVaryingScale, withoutTrailingZeros } from '../session/postgres-numeric.ts'
import { dataRow, int16, int32, message, protocolViolation, uint16 } from './messages.ts'
import { zonedToText } from './types/temporal.ts'
import { postgresTypeOf, typeModifierOf } from './types/types.ts'

/** Expands the format codes of a Bind message. @returns for each value whether it is binary */
export function binaryFlags(formats: readonly number[], count: number): boolean[] {
  if ((formats.length > 1 && formats.length !== count) || formats.some(format => format > 1))
    throw protocolViolation(`invalid format codes for ${count} values`)
  return Array.from({ length: count }, (_, i) => (formats[i] ?? formats[0]) === 1)
}

/** NoData if there is no result set. */
export function rowDescription(
  columns: readonly SqlColumn[] | undefined,
  formats: readonly number[],
): Buffer {
  if (columns === undefined) return message('n')
  const isBinary = binaryFlags(formats, columns.length)
  const fields = columns.flatMap(({ name, type }, i) => {
    const { oid, size } = postgresTypeOf(type)
    const format = int16(isBinary[i] ? 1 : 0)
    return [name, int32(0), int16(0), int32(oid), int16(size), int32(typeModifierOf(type)), format]
  })
  return message('T', [uint16(columns.length), ...fields])
}

/** @param zone the session's, from `zoneIdOf` */
export function rowEncoder(
  columns: readonly SqlColumn[],
  formats: readonly number[],
  zone: string,
): (row: readonly SqlCell[]) => Buffer {
  const isBinary = binaryFlags(formats, columns.length)
  const encoders = columns.map(({ name, type }, i) => {
    const { toText = String, toBinary = toText } = postgresTypeOf(type)
    if (hasVaryingScale(type))
      return (cell: string) => (isBinary[i] ? toBinary : toText)(withoutTrailingZeros(cell))
    if (!isBinary[i])
      return zone !== 'UTC' && postgresTypeOf(type).name === 'timestamptz'
        ? (cell: string) => zonedToText(cell, zone)
        : toText
    return (cell: string) => {
      try {
        return toBinary(cell)
      } catch (error) {
        if (!(error instanceof RangeError)) throw error
        const reason = `the value ${cell} of column "${name}" has no binary form in PostgreSQL`
        throw sqlError('dataException', reason, 'cast the column to text')
      }
    }
  })
  return row =>
    dataRow(row.map((cell, i) => (cell === null ? null : (encoders[i]?.(cell) ?? null))))
}

/** Inferred columns change with the records, and the client would then decode rows by the wrong description. */
export function checkColumns(known: readonly SqlColumn[], actual: readonly SqlColumn[]): void {
  const isSame = ({ name, type }: SqlColumn, i: number): boolean => {
    const told = known[i] as SqlColumn
    const { oid, name: typeName } = postgresTypeOf(told.type)
    // The name of an expression depends on how its parameters were bound.
    const isSameName = name === told.name || told.name.includes('$')
    return (
      isSameName && ((typeName === 'text' && type !== 'BLOB') || oid === postgresTypeOf(type).oid)
    )
  }
  if (known.length === actual.length && actual.every(isSame)) return
  // JDBC and others prepare the statement again when they see PostgreSQL's text and routine.
  throw new LogloomError(
    'SQL_ERROR',
    'cached plan must not change result type',
    { sqlState: sqlStates.featureNotSupported, routine: 'RevalidateCachedQuery' },
    { hint: 'the columns have changed: prepare the statement again' },
  )
}
