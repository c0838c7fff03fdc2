// Decides whether a JSON value fits a column's type. DuckDB's own casts would round, truncate or guess, and their
// errors cannot name the record.

import type { DuckDBType } from '@duckdb/node-api'
import { cellKindOf } from '../../../../wire/sql.ts'
import { elementsOf, entriesOf } from '../../../../wire/text/json-text.ts'
import { DuckDBTypeId } from './duckdb-api.ts'
import { forms, skipDigits } from './json-fields.ts'
import { floatText, replaceInType, typeName } from './results.ts'

/** From the source text of a JSON value other than null, to text that DuckDB casts exactly, or to undefined. */
export type Conversion = (json: string) => string | undefined

const monthAndDay = [
  String.raw`(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])`,
  '(?:0[13-9]|1[0-2])-(?:29|30)',
  '(?:0[13578]|1[02])-31',
].join('|')
const leapYear = String.raw`\d{2,5}(?:0[48]|[2468][048]|[13579][26])|\d{0,3}(?:[02468][048]|[13579][26])00`
const date = String.raw`(?:\d{4,7}-(?:${monthAndDay})|(?:${leapYear})-02-29)(?: \(BC\))?`
const zone = String.raw`(?:Z|[+-](?:0\d|1[0-5])(?::?[0-5]\d)?)?`
const utc = '(?:Z|[+-]00(?::?00)?)?'
const minutes = String.raw`(?:[01]\d|2[0-3]):[0-5]\d`
const time = (digits: number): string =>
  String.raw`${minutes}:[0-5]\d(?:\.(?=\d)\d{0,${digits}}0*)?`
const timestamp = (digits: number, suffix: string): string =>
  `-?infinity|${date}(?:[T ](?:${time(digits)}${suffix}|${minutes}))?`

const patterns: Partial<Record<DuckDBTypeId, string>> = {
  [DuckDBTypeId.DATE]: `-?infinity|${date}`,
  [DuckDBTypeId.TIME]: `${time(6)}|${minutes}|24:00:00`,
  [DuckDBTypeId.TIME_NS]: time(9),
  [DuckDBTypeId.TIME_TZ]: time(6) + zone,
  [DuckDBTypeId.TIMESTAMP]: timestamp(6, utc),
  [DuckDBTypeId.TIMESTAMP_S]: timestamp(0, utc),
  [DuckDBTypeId.TIMESTAMP_MS]: timestamp(3, utc),
  [DuckDBTypeId.TIMESTAMP_NS]: timestamp(9, utc),
  [DuckDBTypeId.TIMESTAMP_TZ]: timestamp(6, zone),
  [DuckDBTypeId.TIMESTAMP_TZ_NS]: timestamp(9, zone),
  [DuckDBTypeId.UUID]: String.raw`[\da-fA-F]{8}(?:-[\da-fA-F]{4}){3}-[\da-fA-F]{12}`,
  [DuckDBTypeId.BIT]: '[01]+',
}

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
  if (cellKindOf(typeName(type)) === 'integer') return integerConversion(type)
  // oxlint-disable-next-line typescript/switch-exhaustiveness-check
  switch (type.typeId) {
    case DuckDBTypeId.VARCHAR:
      return json => stringOf(json) ?? json
    case DuckDBTypeId.BOOLEAN:
      return json => (json === 'true' || json === 'false' ? json : undefined)
    case DuckDBTypeId.DOUBLE:
      return floatConversion(Number, String)
    case DuckDBTypeId.FLOAT:
      return floatConversion(Math.fround, floatText)
    case DuckDBTypeId.DECIMAL:
      return json => plainDecimal(stringOf(json) ?? json, type.width - type.scale, type.scale)
    case DuckDBTypeId.ENUM:
      return stringConversion(text => type.values.includes(text))
    case DuckDBTypeId.BLOB:
      return json => {
        const bytes = Buffer.from(stringOf(json) ?? '', 'base64')
        const isBase64 = bytes.toString('base64') === stringOf(json)
        return isBase64 ? bytes.toString('hex').replace(/../g, '\\x$&') : undefined
      }
    case DuckDBTypeId.LIST:
    case DuckDBTypeId.ARRAY: {
      const item = itemConversion(type.valueType)
      return json => {
        const items = json.startsWith('[') ? Array.from(elementsOf(json), item) : [undefined]
        const isSized = type.typeId === DuckDBTypeId.LIST || items.length === type.length
        return isSized && !items.includes(undefined) ? `[${items.join()}]` : undefined
      }
    }
    case DuckDBTypeId.STRUCT: {
      const items = new Map(
        type.entryNames.map(name => [name, itemConversion(type.typeForEntry(name))]),
      )
      // Like the fields of a record that are no columns, unknown members are ignored.
      return objectConversion(members =>
        Array.from(items, ([name, item]) => [quoted(name), ':', item(memberOf(members, name))]),
      )
    }
    case DuckDBTypeId.MAP: {
      const [key, item] = [itemConversion(type.keyType), itemConversion(type.valueType)]
      const isBare = /integer|float|boolean/.test(cellKindOf(typeName(type.keyType)))
      return objectConversion(members =>
        Array.from(members, ([name, json]) => [
          key(isBare && name !== 'null' ? name : JSON.stringify(name)),
          '=',
          item(json),
        ]),
      )
    }
    default: {
      const pattern = new RegExp(`^(?:${patterns[type.typeId] ?? '.*'})$`)
      return stringConversion(text => pattern.test(text))
    }
  }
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
      if (patterns[type.typeId] === undefined) return () => false
      const pattern = new RegExp(`^"(?:${patterns[type.typeId]})"$`)
      return (_, bytes, from, to) => pattern.test(bytes.toString('latin1', from, to))
    }
  }
}

/** Accepts 1.0 and 1e3, and a string only for an integer that `JSON.parse` would change. */
function integerConversion(type: DuckDBType): Conversion {
  const range = 'max' in type ? (type as { min: number | bigint; max: number | bigint }) : undefined
  return json => {
    const text = stringOf(json)
    if (text !== undefined && Number.isSafeInteger(Number(text))) return undefined
    const digits = plainDecimal(text ?? json, 1000, 0)
    if (digits === undefined || range === undefined) return digits
    return BigInt(digits) >= range.min && BigInt(digits) <= range.max ? digits : undefined
  }
}

/** Fractions are approximate by nature, but an integer must keep its digits. */
function floatConversion(
  round: (value: number) => number,
  print: (value: number) => string,
): Conversion {
  return json => {
    if (/^"(NaN|-?Infinity)"$/.test(json)) return stringOf(json)
    const value = round(Number(json))
    if (!Number.isFinite(value)) return undefined
    const isExact = !/^-?\d+$/.test(json) || BigInt(value) === BigInt(json) || print(value) === json
    return isExact ? json : undefined
  }
}

/** A number without an exponent, if it has at most so many significant digits before and after the point. */
export function plainDecimal(
  text: string,
  wholeMax: number,
  fractionMax: number,
): string | undefined {
  const [, sign, whole, fraction = '', exponent = '0'] =
    /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? []
  if (whole === undefined) return undefined
  const all = whole + fraction
  const first = all.search(/[1-9]/)
  if (first < 0) return '0'
  let end = all.length
  while (all[end - 1] === '0') end--
  const digits = all.slice(first, end)
  const point = whole.length - first + Number(exponent)
  if (point > wholeMax || digits.length - point > fractionMax) return undefined
  if (point >= digits.length) return sign + digits.padEnd(point, '0')
  if (point <= 0) return `${sign}0.${'0'.repeat(-point)}${digits}`
  return `${sign}${digits.slice(0, point)}.${digits.slice(point)}`
}

function stringOf(json: string): string | undefined {
  if (!json.startsWith('"')) return undefined
  return json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1)
}

function stringConversion(fits: (text: string) => boolean): Conversion {
  return json => {
    const text = stringOf(json)
    return text !== undefined && fits(text) ? text : undefined
  }
}

/** To an item in DuckDB's syntax for nested values, such as `{'a': ['x', NULL]}`. */
function itemConversion(type: DuckDBType): Conversion {
  const convert = conversionTo(type)
  const isNested = type.alias !== 'JSON' && cellKindOf(typeName(type)) === 'json'
  return source => {
    const json = source.trim()
    if (json === 'null') return 'NULL'
    const text = convert(json)
    return text === undefined || isNested ? text : quoted(text)
  }
}

/** Like the name of a declared column, that of a struct's member ignores case if there is no exact match. */
function memberOf(members: ReadonlyMap<string, string>, name: string): string {
  const isSimilar = ([each]: readonly [string, string]) => each.toLowerCase() === name.toLowerCase()
  return members.get(name) ?? [...members].findLast(isSimilar)?.[1] ?? 'null'
}

function objectConversion(
  partsOf: (members: ReadonlyMap<string, string>) => (string | undefined)[][],
): Conversion {
  return json => {
    if (!json.startsWith('{')) return undefined
    const entries = partsOf(new Map(entriesOf(json)))
    return entries.flat().includes(undefined)
      ? undefined
      : `{${entries.map(parts => parts.join('')).join()}}`
  }
}

function quoted(text: string): string {
  return `'${text.replace(/['\\]/g, '\\$&')}'`
}
