// The conversions of ../session/conversions.ts for DuckDB's types.

import type { DuckDBType } from '@duckdb/node-api'
import { cellKindOf } from '../../../../wire/sql.ts'
import {
  type Conversion,
  decimalConversion,
  itemConversion,
  listConversion,
  mapConversion,
  patterns,
  scalarConversion,
  stringConversion,
  structConversion,
} from '../session/conversions.ts'
import { DuckDBTypeId } from './duckdb-api.ts'
import { forms, skipDigits } from './json-fields.ts'
import { replaceInType, typeName } from './results.ts'

/**
 * The type to which the text of a {@link Conversion} is cast first. DuckDB parses the text of a `JSON[]` as JSON, at
 * any depth, and rewrites its numbers. A `VARCHAR[]` has the usual syntax, and its items keep their text.
 */
export const parsedType = (type: string): string => replaceInType(type, /\bJSON\[\]/, 'VARCHAR[]')

/** The SQL that casts the text of a {@link Conversion}. */
export function castText(sql: string, type: string): string {
  const via = parsedType(type)
  return via === type ? `${sql}::${type}` : `${sql}::${via}::${type}`
}

export function conversionTo(type: DuckDBType): Conversion {
  if (type.alias === 'JSON' || type.typeId === DuckDBTypeId.VARIANT) return json => json
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check
  switch (type.typeId) {
    case DuckDBTypeId.DECIMAL:
      return decimalConversion(type.width, type.scale)
    case DuckDBTypeId.ENUM:
      return stringConversion(text => type.values.includes(text))
    case DuckDBTypeId.LIST:
      return listConversion(itemOf(type.valueType))
    case DuckDBTypeId.ARRAY:
      return listConversion(itemOf(type.valueType), type.length)
    case DuckDBTypeId.STRUCT:
      return structConversion(
        new Map(type.entryNames.map(name => [name, itemOf(type.typeForEntry(name))])),
      )
    case DuckDBTypeId.MAP: {
      const isBare = /integer|float|boolean/.test(cellKindOf(typeName(type.keyType)))
      return mapConversion(itemOf(type.keyType), itemOf(type.valueType), isBare)
    }
    default:
      return scalarConversion(DuckDBTypeId[type.typeId])
  }
}

function itemOf(type: DuckDBType): Conversion {
  const isNested = type.alias !== 'JSON' && cellKindOf(typeName(type)) === 'json'
  return itemConversion(conversionTo(type), isNested)
}

/** True for the usual values of a type, which need no {@link Conversion} beyond removing a string's quotes. */
export function quickCheckOf(
  type: DuckDBType,
): (form: number, bytes: Buffer, from: number, to: number) => boolean {
  if (type.alias === 'JSON') return () => true
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check
  switch (type.typeId) {
    case DuckDBTypeId.VARCHAR:
      return form => form !== forms.escapedString
    case DuckDBTypeId.INTEGER:
      return (form, _, from, to) => form === forms.integer && to - from <= 9
    case DuckDBTypeId.BIGINT:
      return (form, _, from, to) => form === forms.integer && to - from <= 18
    case DuckDBTypeId.DOUBLE:
      return (form, _, from, to) =>
        form === forms.integer ? to - from <= 15 : form === forms.fraction && to - from < 300
    case DuckDBTypeId.DECIMAL:
      return (form, bytes, from, to) => {
        const quotes = form === forms.string ? 1 : 0
        const point = skipDigits(bytes, from + quotes, to)
        const end = bytes[point] === 0x2e ? skipDigits(bytes, point + 1, to) : point
        return (
          end === to - quotes &&
          point - from - quotes <= type.width - type.scale &&
          end - point - 1 <= type.scale
        )
      }
    default: {
      if (patterns[DuckDBTypeId[type.typeId]] === undefined) return () => false
      const zoned = DuckDBTypeId[type.typeId].startsWith('TIMESTAMP_TZ')
        ? String.raw`(?=.*:[\d.]+[Z+-])`
        : ''
      const pattern = new RegExp(`^"${zoned}(?:${patterns[DuckDBTypeId[type.typeId]]})"$`)
      return (_, bytes, from, to) => pattern.test(bytes.toString('latin1', from, to))
    }
  }
}
