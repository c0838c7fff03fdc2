// Decides whether a JSON value fits a column's type. DuckDB's own casts would round, truncate or guess, and their
// errors cannot name the record. It does not load DuckDB, so that any broker can check the rows that it is given.

import { cellKindOf } from '../../../../wire/sql.ts'
import { elementsOf, entriesOf } from '../../../../wire/text/json-text.ts'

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

/** The strings that fit a type, by the name of its `DuckDBTypeId`. */
export const patterns: Partial<Record<string, string>> = {
  DATE: `-?infinity|${date}`,
  TIME: `${time(6)}|${minutes}|24:00:00`,
  TIME_NS: time(9),
  TIME_TZ: time(6) + zone,
  TIMESTAMP: timestamp(6, utc),
  TIMESTAMP_S: timestamp(0, utc),
  TIMESTAMP_MS: timestamp(3, utc),
  TIMESTAMP_NS: timestamp(9, utc),
  TIMESTAMP_TZ: timestamp(6, zone),
  TIMESTAMP_TZ_NS: timestamp(9, zone),
  UUID: String.raw`[\da-fA-F]{8}(?:-[\da-fA-F]{4}){3}-[\da-fA-F]{12}`,
  BIT: '[01]+',
}

const integerBits: Partial<Record<string, bigint>> = {
  TINYINT: 8n,
  SMALLINT: 16n,
  INTEGER: 32n,
  BIGINT: 64n,
  HUGEINT: 128n,
}

/** @param id the name of a `DuckDBTypeId` that has no parameters */
export function scalarConversion(id: string): Conversion {
  if (/^(U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|BIGNUM)$/.test(id)) return integerConversion(id)
  switch (id) {
    case 'VARCHAR':
      return json => stringOf(json) ?? json
    case 'BOOLEAN':
      return json => (json === 'true' || json === 'false' ? json : undefined)
    case 'DOUBLE':
      return floatConversion(Number, String)
    case 'FLOAT':
      return floatConversion(Math.fround, floatText)
    case 'BLOB':
      return json => {
        const bytes = Buffer.from(stringOf(json) ?? '', 'base64')
        const isBase64 = bytes.toString('base64') === stringOf(json)
        return isBase64 ? bytes.toString('hex').replace(/../g, '\\x$&') : undefined
      }
    default: {
      const pattern = new RegExp(`^(?:${patterns[id] ?? '.*'})$`)
      const convert = stringConversion(text => pattern.test(text))
      if (!id.startsWith('TIMESTAMP_TZ')) return convert
      return json => {
        const text = convert(json)
        return text && withZone(text)
      }
    }
  }
}

/** A stored time without a zone is in UTC, whatever the zone of the session is. */
export function withZone(text: string): string {
  if (/infinity$|:\d\d[\d.]*[Z+-]/.test(text)) return text
  return text + (/:\d\d:/.test(text) ? 'Z' : text.includes(':') ? ':00Z' : ' 00:00:00Z')
}

export function decimalConversion(width: number, scale: number): Conversion {
  return json => plainDecimal(stringOf(json) ?? json, width - scale, scale)
}

/** @param item from {@link itemConversion} @param length that of an array of fixed size */
export function listConversion(item: Conversion, length?: number): Conversion {
  return json => {
    const items = json.startsWith('[') ? Array.from(elementsOf(json), item) : [undefined]
    const isSized = length === undefined || items.length === length
    return isSized && !items.includes(undefined) ? `[${items.join()}]` : undefined
  }
}

/** Like the fields of a record that are no columns, unknown members are ignored. */
export function structConversion(items: ReadonlyMap<string, Conversion>): Conversion {
  return objectConversion(members =>
    Array.from(items, ([name, item]) => [quoted(name), ':', item(memberOf(members, name))]),
  )
}

/** @param isBare whether the keys are numbers or booleans */
export function mapConversion(key: Conversion, item: Conversion, isBare: boolean): Conversion {
  return objectConversion(members =>
    Array.from(members, ([name, json]) => [
      key(isBare && name !== 'null' ? name : JSON.stringify(name)),
      '=',
      item(json),
    ]),
  )
}

/** Whether a row's key fits the primary key. Undefined if a cast decides that. @param type as SQL names it */
export function keyCheckOf(
  type: string,
  convert: Conversion,
): ((key: string) => boolean) | undefined {
  if (type === 'UUID') return key => convert(JSON.stringify(key)) !== undefined
  // A cast would round these. DuckDB writes some decimals without a leading zero.
  if (/^(DECIMAL|DATE|TIMESTAMP)[^[]*$/.test(type))
    return key => convert(JSON.stringify(key.replace(/^-?\./, '0.'))) !== undefined
  return cellKindOf(type) === 'integer'
    ? key => !key.includes('"') && convert(key) === key
    : undefined
}

/** The shortest text that identifies a 32-bit float. */
export function floatText(value: number): string {
  for (let digits = 1; digits < 9; digits++) {
    const rounded = Number(value.toPrecision(digits))
    if (Math.fround(rounded) === value) return String(rounded)
  }
  return String(Number(value.toPrecision(9)))
}

/** Accepts 1.0 and 1e3, and a string only for an integer that `JSON.parse` would change. */
function integerConversion(id: string): Conversion {
  const bits = integerBits[id.replace(/^U/, '')]
  const min = id.startsWith('U') || bits === undefined ? 0n : -(1n << (bits - 1n))
  const range = bits === undefined ? undefined : { min, max: min + (1n << bits) - 1n }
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

export function stringConversion(fits: (text: string) => boolean): Conversion {
  return json => {
    const text = stringOf(json)
    return text !== undefined && fits(text) ? text : undefined
  }
}

/** To an item in DuckDB's syntax for nested values, such as `{'a': ['x', NULL]}`. */
export function itemConversion(convert: Conversion, isNested: boolean): Conversion {
  return source => {
    const json = source.trim()
    if (json === 'null') return 'NULL'
    const text = convert(json)
    return text === undefined || isNested ? text : quoted(text)
  }
}

/** Like the name of a declared column, that of a struct's member ignores case if there is no exact match. */
export function memberOf(members: ReadonlyMap<string, string>, name: string): string {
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
