// Turns DuckDB's results into the columns and cells of wire/sql.ts.

import {
  type DuckDBBlobValue,
  type DuckDBDataChunk,
  type DuckDBDateValue,
  type DuckDBListValue,
  type DuckDBMapValue,
  type DuckDBResult,
  type DuckDBStructValue,
  DuckDBTimestampTZValue,
  DuckDBTupleValue,
  type DuckDBType,
  DuckDBTypeId,
  type DuckDBUnionValue,
  type DuckDBValue,
  type DuckDBVariantValue,
} from '@duckdb/node-api'
import { cellJson, cellKindOf, type SqlCell, type SqlColumn } from '../../../wire/sql.ts'
import { emit } from './parent.ts'

type Format = (value: DuckDBValue) => string

/** Counts the characters of the cells, and a few more for each. */
const eventLengthMax = 1 << 19

DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0

/** Of a result or a prepared statement. */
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
  const columns = types.map((type, i) => ({
    vector: chunk.getColumnVector(i),
    format: formatOf(type),
  }))
  for (let row = 0, count = chunk.rowCount; row < count; row++)
    yield columns.map(({ vector, format }) => {
      const value = vector.getItem(row)
      return value === null ? null : format(value)
    })
}

/** As DuckDB writes it in SQL. */
export function typeName(type: DuckDBType): string {
  return type.alias ?? String(type)
}

/** The shortest text that identifies a 32-bit float. */
export function floatText(value: number): string {
  for (let digits = 1; digits < 9; digits++) {
    const rounded = Number(value.toPrecision(digits))
    if (Math.fround(rounded) === value) return String(rounded)
  }
  return String(Number(value.toPrecision(9)))
}

function formatOf(type: DuckDBType): Format {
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

/** Valid JSON on one line. DuckDB's JSON may also have trailing commas, `NaN` and `Infinity`. */
function strictJson(text: string): string {
  if (!/[\n\r]|,\s*[\]}]|nan|inf/i.test(text)) return text
  return text.replace(
    /"[^"\\]*(?:\\.[^"\\]*)*"|(-?(?:nan|inf(?:inity)?))|[\n\r]\s*|,(?=\s*[\]}])/gi,
    (match, number?: string) =>
      match.startsWith('"') ? match : number === undefined ? '' : `"${number}"`,
  )
}
