// Turns DuckDB's results into the columns and cells of wire/sql.ts.

import type {
  DuckDBBlobValue,
  DuckDBDataChunk,
  DuckDBDateValue,
  DuckDBListValue,
  DuckDBMapValue,
  DuckDBResult,
  DuckDBStructValue,
  DuckDBType,
  DuckDBUnionValue,
  DuckDBValue,
  DuckDBVariantValue,
} from '@duckdb/node-api'
import { cellJson, cellKindOf, type SqlCell, type SqlColumn } from '../../../../wire/sql.ts'
import { strictJson } from '../../../../wire/text/json-text.ts'
import { floatText } from '../session/conversions.ts'
import { quoteName } from '../session/lexer.ts'
import { bindings, DuckDBTimestampTZValue, DuckDBTupleValue, DuckDBTypeId } from './duckdb-api.ts'
import { surrogates } from './lone-surrogates.ts'
import { emit } from './parent.ts'

type Format = (value: DuckDBValue) => string

/** Counts the characters of the cells, and a few more for each. */
const eventLengthMax = 1 << 19

DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0

/** Describes the columns of a result or a prepared statement. */
export function columnsOf(
  source: Pick<DuckDBResult, 'columnCount' | 'columnName' | 'columnType'>,
): SqlColumn[] {
  return Array.from({ length: source.columnCount }, (_, i) => ({
    name: source.columnName(i),
    type: typeName(source.columnType(i)),
  }))
}

/** Sends the columns and rows to the parent, and closes the result. @returns the number of rows */
export async function streamResult(result: DuckDBResult, send = emit): Promise<number> {
  try {
    const types = result.columnTypes()
    let chunk = await result.fetchChunk()
    send({ type: 'columns', columns: columnsOf(result) })
    let count = 0
    for (; chunk !== null && chunk.rowCount > 0; chunk = await result.fetchChunk()) {
      let rows: SqlCell[][] = []
      let length = 0
      for (const row of cellsOf(chunk, types)) {
        surrogates.checkRow(row)
        rows.push(row)
        for (const cell of row) length += 4 + (cell?.length ?? 0)
        if (length < eventLengthMax) continue
        send({ type: 'rows', rows })
        rows = []
        length = 0
      }
      if (rows.length > 0) send({ type: 'rows', rows })
      count += chunk.rowCount
      // Frees its memory now, since the garbage collector does not know how much that is.
      chunk.reset()
    }
    return count
  } finally {
    result.closeSync()
  }
}

/** Yields the rows of a chunk. */
export function* cellsOf(
  chunk: DuckDBDataChunk,
  types: readonly DuckDBType[],
): Generator<SqlCell[]> {
  const count = chunk.rowCount
  const readers = types.map((type, i) => readerOf(chunk, i, type))
  for (let row = 0; row < count; row++) yield readers.map(read => read(row))
}

/** Reads the most common types straight from the vector's memory, which is several times as fast as the API. */
function readerOf(
  chunk: DuckDBDataChunk,
  column: number,
  type: DuckDBType,
): (row: number) => SqlCell {
  const values = chunk.getColumnVector(column)
  const format = formatOf(type)
  const readAny = (row: number): SqlCell => {
    const value = values.getItem(row)
    return value === null ? null : format(value)
  }
  const { typeId } = type
  const isText = typeId === DuckDBTypeId.VARCHAR
  const zone =
    typeId === DuckDBTypeId.TIMESTAMP_TZ ? 'Z' : typeId === DuckDBTypeId.TIMESTAMP ? '' : undefined
  if (!isText && zone === undefined && typeId !== DuckDBTypeId.BIGINT) return readAny
  const vector = bindings.data_chunk_get_vector(chunk.chunk, column)
  const validity: Uint8Array | null = bindings.vector_get_validity(
    vector,
    8 * Math.ceil(chunk.rowCount / 64),
  )
  const data = bindings.vector_get_data(vector, chunk.rowCount * (isText ? 16 : 8))
  const words = new Int32Array(data.buffer, data.byteOffset, data.length / 4)
  const inlined = isText
    ? Buffer.from(data.buffer, data.byteOffset, data.length).toString('latin1')
    : ''
  return row => {
    if (validity !== null && ((validity[row >> 3] as number) & (1 << (row & 7))) === 0) return null
    if (isText) {
      // See vectors.ts for the layout.
      const at = 4 * row
      const length = words[at] as number
      const bits = (words[at + 1] as number) | (words[at + 2] as number) | (words[at + 3] as number)
      const isShortAscii = length <= 12 && (bits & 0x80808080) === 0
      return isShortAscii ? format(inlined.slice(4 * at + 4, 4 * at + 4 + length)) : readAny(row)
    }
    const value = (words[2 * row + 1] as number) * 2 ** 32 + ((words[2 * row] as number) >>> 0)
    if (!Number.isSafeInteger(value)) return readAny(row)
    if (zone === undefined) return String(value)
    return value < 0 ? readAny(row) : timestampText(value) + zone
  }
}

let lastSecond = { micros: -1, text: '' }

function timestampText(micros: number): string {
  const fraction = micros % 1e6
  if (micros - fraction !== lastSecond.micros)
    lastSecond = {
      micros: micros - fraction,
      text: new Date((micros - fraction) / 1000).toISOString().slice(0, 19),
    }
  if (fraction === 0) return lastSecond.text
  let digits = 1e6 + fraction
  while (digits % 10 === 0) digits /= 10
  return `${lastSecond.text}.${String(digits).slice(1)}`
}

/** Replaces the matches of `pattern` in a {@link typeName}, except in quoted field names and enum values. */
export function replaceInType(type: string, pattern: RegExp, replacement: string): string {
  return type.replace(
    new RegExp(`("[^"]*"|'[^']*')|${pattern.source}`, 'g'),
    (_, quoted?: string) => quoted ?? replacement,
  )
}

/** As DuckDB writes it in SQL. */
export function typeName(type: DuckDBType): string {
  if (type.alias !== undefined) return type.alias
  // The API's own names lose the alias of a nested JSON.
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check
  switch (type.typeId) {
    case DuckDBTypeId.LIST:
      return `${typeName(type.valueType)}[]`
    case DuckDBTypeId.ARRAY:
      return `${typeName(type.valueType)}[${type.length}]`
    case DuckDBTypeId.MAP:
      return `MAP(${typeName(type.keyType)}, ${typeName(type.valueType)})`
    case DuckDBTypeId.STRUCT: {
      if (String(type).startsWith('TUPLE')) return String(type)
      const entries = type.entryNames.map(
        name => `${quoteName(name)} ${typeName(type.typeForEntry(name))}`,
      )
      return `STRUCT(${entries.join(', ')})`
    }
    case DuckDBTypeId.SQLNULL:
      return 'VARCHAR'
    default:
      return String(type)
  }
}

function formatOf(type: DuckDBType): Format {
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check
  switch (type.typeId) {
    case DuckDBTypeId.VARCHAR:
      return type.alias === 'JSON' ? value => strictJson(value as string) : String
    case DuckDBTypeId.FLOAT:
      return value => floatText(value as number)
    case DuckDBTypeId.DATE:
      return value => {
        const { isFinite: isDate, days } = value as DuckDBDateValue
        return isDate ? String(value) : days > 0 ? 'infinity' : '-infinity'
      }
    case DuckDBTypeId.BLOB:
      return value => Buffer.from((value as DuckDBBlobValue).bytes).toString('base64')
    case DuckDBTypeId.TIMESTAMP:
    case DuckDBTypeId.TIMESTAMP_S:
    case DuckDBTypeId.TIMESTAMP_MS:
    case DuckDBTypeId.TIMESTAMP_NS:
    case DuckDBTypeId.TIMESTAMP_TZ:
    case DuckDBTypeId.TIMESTAMP_TZ_NS:
      return value =>
        String(value)
          .replace(/(?<=\d) (?=\d)/, 'T')
          .replace('+00', 'Z')
    case DuckDBTypeId.LIST:
    case DuckDBTypeId.ARRAY: {
      const item = jsonFormatOf(type.valueType)
      return value => `[${(value as DuckDBListValue).items.map(each => item(each)).join()}]`
    }
    case DuckDBTypeId.STRUCT: {
      const formats = type.entryTypes.map(jsonFormatOf)
      const { entryNames: names } = type
      return value => {
        if (value instanceof DuckDBTupleValue)
          return `[${formats.map((format, i) => format(value.items[i] ?? null)).join()}]`
        const { entries } = value as DuckDBStructValue
        return `{${names.map((name, i) => member(name, formats[i] as Format, entries[name])).join()}}`
      }
    }
    case DuckDBTypeId.MAP: {
      const [name, item] = [formatOf(type.keyType), jsonFormatOf(type.valueType)]
      return map =>
        `{${(map as DuckDBMapValue).entries.map(({ key, value }) => member(name(key), item, value)).join()}}`
    }
    case DuckDBTypeId.UNION:
      return union => {
        const { tag, value } = union as DuckDBUnionValue
        return `{${member(tag, jsonFormatOf(type.memberTypeForTag(tag)), value)}}`
      }
    case DuckDBTypeId.VARIANT:
      return variant => {
        const { value, type: inner } = variant as DuckDBVariantValue
        return inner === undefined ? 'null' : jsonFormatOf(inner)(value)
      }
    default:
      return String
  }
}

function jsonFormatOf(type: DuckDBType): Format {
  const [kind, format] = [cellKindOf(typeName(type)), formatOf(type)]
  return value => cellJson(kind, value === null ? null : format(value))
}

function member(name: string, format: Format, value: DuckDBValue | undefined): string {
  return `${JSON.stringify(name)}:${format(value ?? null)}`
}
