// Converts JavaScript values to SQL parameters, and the cells of a result to JavaScript values (wire/sql.ts).

import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import {
  type CellKind,
  cellKindOf,
  type SqlCell,
  type SqlColumn,
  type SqlParameter,
} from '../../wire/sql.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { asLogloomError } from '../base/failures.ts'
import { bytesOf } from '../base/plain-bytes.ts'
import { stringifyStrict } from '../base/stringify.ts'
import { isDate, typeName } from '../base/values.ts'

/** The value of a parameter. A `Date` is sent in ISO 8601, and other objects and arrays, except bytes, as JSON. */
export type SqlValue = SqlParameter | object

/** @throws INVALID_REQUEST */
export function parametersOf(values: unknown): SqlParameter[] {
  if (Array.isArray(values)) return Array.from(values, parameterOf)
  throw invalidRequest(`sql: values must be an array, not ${typeName(values)}`, {
    field: 'values',
    hint: "write sql('select $1', [value], options)",
  })
}

function parameterOf(value: unknown, index: number): SqlParameter {
  const invalid = (reason: string, hint: string): LogloomError =>
    invalidRequest(`sql: $${index + 1} ${reason}`, { field: 'values', hint })
  if (value === undefined) throw invalid('is undefined', 'pass null for NULL')
  if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) {
    throw invalid(
      'contains a lone surrogate, which UTF-8 cannot represent',
      'use text.toWellFormed()',
    )
  }
  if (value === null || ['string', 'number', 'boolean'].includes(typeof value))
    return value as SqlParameter
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? value : String(value)
  try {
    return isDate(value) ? value.toISOString() : (bytesOf(value) ?? stringifyStrict(value))
  } catch (error) {
    const hint = error instanceof LogloomError ? error.hint : 'pass a valid Date, or null'
    throw invalid(`cannot be sent: ${asLogloomError(error).message}`, hint)
  }
}

/** A string, or one of the words that DuckDB's JSON allows as numbers. */
const stringOrWord = /"[^"\\]*(?:\\.[^"\\]*)*"|(-?(?:NaN|Infinity))/g

function parseCell(text: string): unknown {
  const quoteWord = (token: string, word?: string): string => (word ? `"${word}"` : token)
  try {
    return parseJson(/NaN|Inf/.test(text) ? text.replace(stringOrWord, quoteWord) : text)
  } catch (cause) {
    const message = `the result has JSON that only DuckDB accepts: ${asLogloomError(cause).message}`
    const hint = 'cast the column to VARCHAR'
    throw new LogloomError('SQL_ERROR', message, { sqlState: '22000' }, { cause, hint })
  }
}

const decoders: Readonly<Record<CellKind, (cell: string) => unknown>> = {
  boolean: cell => cell === 'true',
  integer: cell => (Number.isSafeInteger(Number(cell)) ? Number(cell) : BigInt(cell)),
  float: Number,
  decimal: String,
  text: String,
  json: parseCell,
  bytes: cell => Uint8Array.fromBase64(cell),
}

/** The columns must have unique names. */
export function decodeRows<T>(
  columns: readonly SqlColumn[],
  rows: readonly (readonly SqlCell[])[],
): T[] {
  const fields = columns.map(({ name, type }) => ({ name, decode: decoders[cellKindOf(type)] }))
  // A copy has every column as an own property, so assigning `__proto__` does not set its prototype.
  const nulls: Record<string, unknown> = Object.fromEntries(columns.map(({ name }) => [name, null]))
  return rows.map(cells => {
    const row = { ...nulls }
    fields.forEach(({ name, decode }, i) => {
      const cell = cells[i]
      if (typeof cell === 'string') row[name] = decode(cell)
    })
    return row as T
  })
}
