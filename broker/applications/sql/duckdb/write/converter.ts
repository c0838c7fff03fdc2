// Converts a value to the type of the column that it is assigned to, or rejects it. DuckDB's own casts would round
// '1.5' to an integer, drop a time zone or the members of a struct, and keep the quotes of a JSON string.
//
// Only a declared type rounds, as in PostgreSQL, and with a warning: numbers and times, and the digits after the point
// of a decimal or a time in a string. Nothing from JSON or from a file is rounded.

import type { DuckDBType } from '@duckdb/node-api'
import { cellKindOf } from '../../../../../wire/sql.ts'
import { elementsOf, entriesOf, isJsonContainer } from '../../../../../wire/text/json-text.ts'
import { sqlError } from '../../session/errors.ts'
import { quoteName } from '../../session/lexer.ts'
import { conversionTo } from '../conversions.ts'
import { DuckDBTypeId, VARCHAR } from '../duckdb-api.ts'
import { typeName } from '../results.ts'
import { type Loss, lossOf } from './losses.ts'

export interface Destination {
  readonly name: string
  readonly type: DuckDBType
  /** A field that has no type yet takes that of the value. */
  readonly origin: 'declared' | 'inferred' | 'untyped'
  readonly mayRound: boolean
  readonly readsFile: boolean
  readonly warn: (id: string, warning: string) => void
}

/** `parsed` is JSON in a string, whose values are treated like strings. */
type Source = DuckDBType | 'json' | 'parsed'

const kinds = new WeakMap<DuckDBType, string>()
const integer = '(U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|BIGNUM)'
const lossless = new RegExp(
  `^(${integer}>(${integer}|DECIMAL\\(.*\\))|(U?(TINY|SMALL)INT|U?INTEGER|FLOAT)>DOUBLE|` +
    '(DATE|TIMESTAMP( WITH TIME ZONE)?)>TIMESTAMP( WITH TIME ZONE)?|VARCHAR>(UUID|BOOLEAN|BLOB))$',
)

export class Converter {
  readonly destination: Destination
  /** Whether DuckDB's cast would get the current value wrong. */
  private isOwn = false

  constructor(destination: Destination) {
    this.destination = destination
  }

  /** Whether DuckDB's cast is right for all values of a type. */
  isLossless(from: DuckDBType, to = this.destination.type): boolean {
    const { origin } = this.destination
    const [source, target] = [typeName(from), typeName(to)]
    if (source === target || from.typeId === DuckDBTypeId.SQLNULL) return true
    if (origin === 'untyped' || /JSON|VARIANT/.test(source)) return false
    if (target === 'JSON' || (target === 'VARCHAR' && origin === 'declared')) return true
    if (from.typeId === DuckDBTypeId.DECIMAL && to.typeId === DuckDBTypeId.DECIMAL)
      return from.scale <= to.scale
    if (from.typeId === DuckDBTypeId.LIST && to.typeId === DuckDBTypeId.LIST)
      return this.isLossless(from.valueType, to.valueType)
    return lossless.test(`${source}>${target}`)
  }

  /**
   * @param json the value in the form of `cellJson`
   * @param to the type of the column, or of an item in it
   * @returns text that DuckDB casts to the right value, or null if casting the value itself does. JSON's null is null.
   * @throws SQL_ERROR
   */
  convert(json: string, from: DuckDBType, to = this.destination.type): string | null {
    this.isOwn = false
    const text = this.textOf(json.trim(), from, to)
    return this.isOwn ? text : null
  }

  private textOf(json: string, source: Source, to: DuckDBType): string | null {
    const from = typeof source !== 'string' && kindOf(source) === 'JSON' ? 'json' : source
    this.isOwn ||= typeof from === 'string'
    if (json === 'null') return null
    if (typeof from !== 'string' && from.typeId === DuckDBTypeId.UNION) {
      const [[tag, value] = ['', 'null']] = entriesOf(json)
      return this.textOf(value, from.memberTypeForTag(tag), to)
    }
    const text = json.startsWith('"') ? (JSON.parse(json) as string) : json
    const isString = typeof from !== 'string' && kindOf(from) === 'VARCHAR'
    if (kindOf(to) === 'JSON') {
      const isUntyped = this.destination.origin === 'untyped'
      this.isOwn ||= isUntyped
      return isString && !isUntyped ? text : this.ownJson(json, from)
    }
    if (kindOf(to) !== 'json') return this.scalarText(json, text, from, to)
    if (!json.startsWith('"')) return this.nestedText(json, from, to)
    if (isJsonContainer(text))
      return this.textOf(text.trim(), from === 'json' ? from : 'parsed', to)
    // In DuckDB's syntax, whose items have been checked as strings.
    return from === 'json' ? this.reject(json, 'it is a string') : text
  }

  /** With numbers instead of the strings that a cell has for some. */
  private ownJson(json: string, from: Source): string {
    if (typeof from === 'string' || json === 'null') return json
    const kind = kindOf(from)
    this.isOwn ||= kind === 'JSON'
    if (kind === 'integer' || kind === 'decimal') return json.replaceAll('"', '')
    if (kind !== 'json') return json
    const parts = partsOf(json).map(([name, value], i) => {
      const start = name === undefined ? '' : `${JSON.stringify(name)}:`
      return start + this.ownJson(value, childOf(from, name, i))
    })
    return `${json[0]}${parts.join()}${json.at(-1)}`
  }

  private scalarText(json: string, text: string, from: Source, to: DuckDBType): string {
    const { mayRound, name, origin, warn } = this.destination
    const target = kindOf(to)
    const form = /^["[{tf]/.exec(json)?.[0]
    const source =
      typeof from !== 'string' ? kindOf(from) : form === '"' ? 'VARCHAR' : form ? 'other' : 'float'
    if (target === 'VARCHAR') {
      if (origin === 'inferred' && !/^(VARCHAR|text|bytes)$/.test(source))
        warn(
          `text ${name}`,
          `the value ${shorten(text)} was stored as a string, because column ${quoteName(name)} is VARCHAR; ` +
            'cast it with ::text to confirm that, or write _value to change the type of the field',
        )
      return text
    }
    if (
      from === 'json' &&
      (source === 'other' || target === 'bytes' || (target === 'text' && !form))
    )
      return conversionTo(to)(json) ?? this.reject(json, 'it is a JSON value of another type')
    const loss: Loss | undefined = lossOf(text, to)
    if (loss !== undefined) {
      const isTyped = typeof from !== 'string' && source !== 'VARCHAR'
      const isAllowed = loss.roundedIn === 'all' || (loss.roundedIn === 'typed' && isTyped)
      if (!loss.isApproximate && !(isAllowed && mayRound && from !== 'json'))
        this.reject(text, loss.reason)
      warn(
        `rounded ${name}`,
        `the value ${shorten(text)} was rounded in column ${quoteName(name)} of type ` +
          `${typeName(this.destination.type)}; use round() or a cast to confirm that`,
      )
    }
    // DuckDB would give 0.1 the digits of its binary value.
    this.isOwn ||= source === 'float' && target === 'decimal'
    if (source === 'boolean' && target !== 'boolean') return json === 'true' ? '1' : '0'
    return source === 'bytes' && target === 'bytes' ? (conversionTo(to)(json) as string) : text
  }

  /** In DuckDB's syntax for nested values. */
  private nestedText(json: string, from: Source, to: DuckDBType): string {
    const item = (value: string, source: Source, type: DuckDBType): string => {
      const text = this.textOf(value, source, type)
      return text === null ? 'NULL' : kindOf(type) === 'json' ? text : quoted(text)
    }
    const isTuple = typeof from !== 'string' && from.typeId === DuckDBTypeId.STRUCT
    if (
      json.startsWith('[') &&
      (to.typeId === DuckDBTypeId.LIST || to.typeId === DuckDBTypeId.ARRAY)
    )
      return `[${partsOf(json)
        .map(([, value], i) => item(value, childOf(from, undefined, i), to.valueType))
        .join()}]`
    if (json.startsWith('{') && to.typeId === DuckDBTypeId.MAP) {
      const entries = partsOf(json).map(([name = '', value], i) => {
        const key = item(JSON.stringify(name), VARCHAR, to.keyType)
        return `${key}=${item(value, childOf(from, name, i), to.valueType)}`
      })
      return `{${entries.join()}}`
    }
    if (to.typeId !== DuckDBTypeId.STRUCT || !(isTuple || json.startsWith('{')))
      return this.reject(json, `it is no ${typeName(to)}`)
    const members = new Map<string, string>()
    for (const [i, [name, value]] of partsOf(json).entries()) {
      const member = name === undefined ? to.entryNames[i] : memberNamed(to.entryNames, name)
      if (member !== undefined && !members.has(member))
        members.set(member, item(value, childOf(from, name, i), to.typeForEntry(member)))
      else if (value !== 'null')
        this.reject(json, `its member ${quoteName(name ?? `${i + 1}`)} would be lost`)
    }
    const { name: column, readsFile, warn } = this.destination
    if (readsFile && members.size < to.entryNames.length) {
      const absent = to.entryNames.find(name => !members.has(name)) ?? ''
      warn(
        `absent ${column}`,
        `column ${quoteName(column)} has a struct type, so the absent member ${quoteName(absent)} was stored as ` +
          'null; a column of type JSON keeps objects as they are',
      )
    }
    return `{${to.entryNames.map(name => `${quoted(name)}:${members.get(name) ?? 'NULL'}`).join()}}`
  }

  private reject(text: string, reason: string): never {
    const { name, type } = this.destination
    throw sqlError(
      'dataException',
      `the value ${shorten(text)} would change in column ${quoteName(name)} of type ${typeName(type)}: ${reason}`,
      "correct the value or the column's type, or convert it with round(), strptime() or a cast",
    )
  }
}

/** A `CellKind`, or `JSON` or `VARCHAR`. So `json` is a nested type, and `text` is a time, a UUID or the like. */
export function kindOf(type: DuckDBType): string {
  return kinds.getOrInsertComputed(type, () => {
    const name = typeName(type)
    return /^(JSON|VARIANT)$/.test(name) ? 'JSON' : name === 'VARCHAR' ? name : cellKindOf(name)
  })
}

/** An exact match, or else one without case. */
export function memberNamed(names: readonly string[], name: string): string | undefined {
  return names.includes(name) ? name : names.find(each => each.toLowerCase() === name.toLowerCase())
}

function partsOf(json: string): (readonly [name: string | undefined, value: string])[] {
  return json.startsWith('{')
    ? [...entriesOf(json)]
    : Array.from(elementsOf(json), value => [undefined, value.trim()])
}

function childOf(from: Source, name: string | undefined, index: number): Source {
  if (typeof from === 'string') return from
  if (from.typeId === DuckDBTypeId.UNION) return from.memberTypeForTag(name ?? '')
  if (from.typeId === DuckDBTypeId.STRUCT) return from.entryTypes[index] as DuckDBType
  return 'valueType' in from ? from.valueType : from
}

const quoted = (text: string): string => `'${text.replace(/['\\]/g, '\\$&')}'`
const shorten = (text: string): string => (text.length > 100 ? `${text.slice(0, 100)}…` : text)
