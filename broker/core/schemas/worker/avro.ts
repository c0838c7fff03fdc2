// Decodes Avro's binary encoding to JSON text (Avro 1.12 specification; docs/reference/schemas.md lists the JSON
// forms).
//
// A schema becomes a tree of closures that write JSON as they read, so no code is generated and no values are built.

import { uuidText } from '../../../../wire/bytes/uuid-text.ts'
import type { SchemaSource } from '../registry-client.ts'
import { AvroReader } from './avro-reader.ts'
import { fieldTypesOf, type TypeDescription } from './field-types.ts'
import {
  bytesJson,
  type CompiledSchema,
  decimalJson,
  doubleJson,
  floatJson,
  type JsonWriter,
} from './json-writer.ts'

type Schema = string | Schema[] | SchemaObject

interface SchemaObject {
  readonly type: Schema
  readonly name?: string
  readonly namespace?: string
  readonly aliases?: readonly string[]
  readonly default?: unknown
  readonly logicalType?: string
  readonly precision?: number
  readonly scale?: number
  readonly size?: number
  readonly symbols?: readonly string[]
  readonly fields?: readonly SchemaObject[]
  readonly items?: Schema
  readonly values?: Schema
}

export interface Type extends TypeDescription<Type> {
  /** Its name as a union branch. */
  readonly name: string
  /** `record`, `union`, `long` and so on. */
  readonly kind: string
  /** That of a named or primitive type. */
  readonly definition?: SchemaObject
  /** Only if it is valid. */
  readonly logicalType?: string | undefined
  readonly branches?: readonly Type[]
  /** The type of a union that only adds null to it. */
  readonly optional?: Type | undefined
  readonly decode: (input: AvroReader, out: JsonWriter, depth: number) => void
}

export interface AvroSchema extends CompiledSchema {
  readonly root: Type
}

/** Named types by full name. */
type Names = Map<string, Type>

const recordDepthMax = 100
/** Only nulls and empty records take no bytes, so a block rarely has more items than bytes. */
const emptyItemsMax = 10_000

type Scalar = readonly [sqlType: string | null, toJson: (input: AvroReader) => string]

const primitives = new Map<string, Scalar>([
  ['null', [null, () => 'null']],
  ['boolean', ['BOOLEAN', input => String(input.boolean())]],
  ['int', ['BIGINT', input => String(input.int())]],
  ['long', ['BIGINT', input => longJson(input.long())]],
  ['float', ['DOUBLE', input => floatJson(input.bytes(4).readFloatLE())]],
  ['double', ['DOUBLE', input => doubleJson(input.double())]],
  ['bytes', ['BLOB', input => bytesJson(input.bytes())]],
  ['string', ['VARCHAR', input => JSON.stringify(input.string())]],
])

const temporalSqlTypes = new Map([
  ['date', 'DATE'],
  ['time', 'TIME'],
  ['timestamp', 'TIMESTAMP WITH TIME ZONE'],
  ['local-timestamp', 'TIMESTAMP'],
])

/** @throws if a schema is invalid */
export function compileAvro({ files }: SchemaSource): AvroSchema {
  const names: Names = new Map()
  const root = files.map(({ text }) => compile(parseSchema(text), '', names)).at(-1) as Type
  return {
    root,
    decode: (payload, out) => {
      // Confluent's serializers write a top-level `bytes` value without its length.
      const input = new AvroReader(payload, root.name !== 'bytes')
      root.decode(input, out, 0)
      if (input.remaining > 0) throw new Error('the data continues after the end of the value')
    },
    fieldTypes: () => (root.name === 'union' && !root.optional ? [] : fieldTypesOf(root, describe)),
  }
}

/** Long integers become strings, since `JSON.parse` would round a default. */
function parseSchema(text: string): Schema {
  const quote = (token: string): string => (/^-?\d{16,}$/.test(token) ? `"${token}"` : token)
  return JSON.parse(text.replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][-+.\deE]*/g, quote)) as Schema
}

function describe(type: Type): TypeDescription<Type> {
  const { sqlType, members, items, values } = type.optional ?? type
  return { sqlType, members, items, values }
}

function compile(schema: Schema | undefined, namespace: string, names: Names): Type {
  if (schema === undefined) throw new Error('a type is missing')
  if (typeof schema === 'string') return compile({ type: schema }, namespace, names)
  if (Array.isArray(schema)) return union(schema.map(each => compile(each, namespace, names)))
  const { type } = schema
  if (typeof type !== 'string') return compile(type, namespace, names)
  if (type === 'array') return collection(type, compile(schema.items, namespace, names))
  if (type === 'map') return collection(type, compile(schema.values, namespace, names))
  if (['record', 'error', 'enum', 'fixed'].includes(type)) return define(schema, namespace, names)
  const primitive = primitives.get(type)
  if (primitive !== undefined) return scalar(type, schema, primitive)
  const named = names.get(fullName(type, namespace)) ?? names.get(type)
  if (named === undefined) throw new Error(`the type ${type} is not defined`)
  return named
}

function define(schema: SchemaObject, enclosing: string, names: Names): Type {
  const name = fullName(schema.name ?? '', schema.namespace ?? enclosing)
  const { size = 0, symbols = [] } = schema
  const fields: { readonly name: string; readonly prefix: string; readonly type: Type }[] = []
  const members: [string, Type][] = []
  const quoted = symbols.map(symbol => JSON.stringify(symbol))
  let type: Type
  if (schema.type === 'enum')
    type = scalar(name, schema, ['VARCHAR', input => input.choose(quoted, 'enum symbol')])
  else if (schema.type === 'fixed')
    type = scalar(name, schema, ['BLOB', input => bytesJson(input.bytes(size))])
  else
    type = {
      name,
      kind: 'record',
      definition: schema,
      sqlType: 'JSON',
      members,
      decode(input, out, depth) {
        if (depth === recordDepthMax)
          throw new Error(`records are nested more than ${recordDepthMax} deep (recordDepthMax)`)
        out.write('{')
        for (const field of fields) {
          out.write(field.prefix)
          field.type.decode(input, out, depth + 1)
        }
        out.write('}')
      },
    }
  // The fields may refer to the record itself.
  names.set(name, type)
  const namespace = name.slice(0, Math.max(0, name.lastIndexOf('.')))
  for (const field of schema.fields ?? [])
    fields.push({
      name: String(field.name),
      prefix: `${fields.length === 0 ? '' : ','}${JSON.stringify(String(field.name))}:`,
      type: compile(field.type, namespace, names),
    })
  for (const field of fields) members.push([field.name, field.type])
  return type
}

/** An optional value is written as is. Other unions name the branch, as in Avro's JSON encoding. */
function union(branches: readonly Type[]): Type {
  const others = branches.filter(({ name }) => name !== 'null')
  const [first, second] = others
  const isOptional = second === undefined
  return {
    name: 'union',
    kind: 'union',
    branches,
    sqlType: isOptional ? (first?.sqlType ?? null) : 'JSON',
    ...(isOptional ? { optional: first } : { members: others.map(each => [each.name, each]) }),
    decode(input, out, depth) {
      const { name, decode } = input.choose(branches, 'union branch')
      const isWrapped = !isOptional && name !== 'null'
      if (isWrapped) out.write(`{${JSON.stringify(name)}:`)
      decode(input, out, depth)
      if (isWrapped) out.write('}')
    },
  }
}

function collection(name: 'array' | 'map', items: Type): Type {
  return {
    name,
    kind: name,
    sqlType: 'JSON',
    ...(name === 'map' ? { values: items } : { items }),
    decode(input, out, depth) {
      out.write(name === 'map' ? '{' : '[')
      let separator = ''
      for (let count = Number(input.long()); count !== 0; count = Number(input.long())) {
        // A negative count is followed by the size of the block.
        if (count < 0) input.long()
        if (Math.abs(count) > input.remaining + emptyItemsMax)
          throw new Error(`the data is too short for ${Math.abs(count)} items`)
        for (let i = Math.abs(count); i > 0; i--) {
          out.write(name === 'map' ? `${separator}${JSON.stringify(input.string())}:` : separator)
          items.decode(input, out, depth)
          separator = ','
        }
      }
      out.write(name === 'map' ? '}' : ']')
    },
  }
}

/** Undefined for an unknown or invalid logical type, which the specification says to ignore. */
function logicalType(schema: SchemaObject): Scalar | undefined {
  const { type, logicalType: name = '', precision = 0, scale = 0, size = 0 } = schema
  if (name === 'decimal' && isValidDecimal(schema))
    return [
      `DECIMAL(${precision},${scale})`,
      input => decimalJson(type === 'fixed' ? input.bytes(size) : input.bytes(), scale),
    ]
  if (name === 'big-decimal' && type === 'bytes')
    return [
      'DECIMAL',
      input => {
        const decimal = new AvroReader(input.bytes())
        return decimalJson(decimal.bytes(), Number(decimal.long()))
      },
    ]
  if (name === 'uuid' && type === 'fixed' && size === 16)
    return ['VARCHAR', input => `"${uuidText(input.bytes(16))}"`]
  if (name === 'duration' && type === 'fixed' && size === 12)
    return [
      'JSON',
      input => {
        const [months, days, milliseconds] = [0, 1, 2].map(() => input.bytes(4).readUInt32LE())
        return JSON.stringify({ months, days, milliseconds })
      },
    ]
  if (type !== (name === 'date' || name === 'time-millis' ? 'int' : 'long')) return undefined
  const [, kind, unit = ''] =
    /^(date$|time|timestamp|local-timestamp)(?:-(millis|micros|nanos)$|$)/.exec(name) ?? []
  if (kind === undefined || (kind !== 'date' && unit === '')) return undefined
  const digits = ['', 'millis', 'micros', 'nanos'].indexOf(unit) * 3
  const nanosSqlType = kind === 'time' ? 'VARCHAR' : 'TIMESTAMP_NS'
  return [
    unit === 'nanos' ? nanosSqlType : (temporalSqlTypes.get(kind) as string),
    input => {
      const value = type === 'int' ? input.int() : input.long()
      const text = isoText(kind, value, digits)
      return text === undefined ? longJson(value) : `"${text}"`
    },
  ]
}

function isValidDecimal({ type, precision = 0, scale = 0, size = 0 }: SchemaObject): boolean {
  if (type !== 'bytes' && type !== 'fixed') return false
  const precisionMax = type === 'fixed' ? (8 * size - 1) * Math.log10(2) : Infinity
  if (!Number.isInteger(precision) || precision < 1 || precision > precisionMax) return false
  return Number.isInteger(scale) && scale >= 0 && scale <= precision
}

/** `value` counts days for a date, otherwise 10^-`digits` seconds. Undefined if it is out of range. */
function isoText(kind: string, value: number | bigint, digits: number): string | undefined {
  const perSecond = 10 ** digits
  const [quotient, remainder] =
    typeof value === 'number'
      ? [(value - (value % perSecond)) / perSecond, value % perSecond]
      : [Number(value / BigInt(perSecond)), Number(value % BigInt(perSecond))]
  const fraction = remainder < 0 ? remainder + perSecond : remainder
  const seconds = (remainder < 0 ? quotient - 1 : quotient) * (kind === 'date' ? 86_400 : 1)
  const days = Math.floor(seconds / 86_400)
  const date = dateText(days)
  if (kind === 'date' || date === undefined) return date
  const second = seconds - days * 86_400
  const time = `${pad(second / 3600)}:${pad((second / 60) % 60)}:${pad(second % 60)}.${pad(fraction, digits)}`
  if (kind === 'time') return days === 0 ? time : undefined
  return `${date}T${time}${kind === 'timestamp' ? 'Z' : ''}`
}

/** `Date` formats slowly, so its year, month and day are read instead. */
function dateText(days: number): string | undefined {
  const date = new Date(days * 86_400_000)
  const year = date.getUTCFullYear()
  if (year >= 0 && year <= 9999)
    return `${pad(year, 4)}-${pad(date.getUTCMonth() + 1)}-${pad(date.getUTCDate())}`
  return Number.isNaN(year) ? undefined : date.toISOString().slice(0, -'T00:00:00.000Z'.length)
}

const pad = (value: number, digits = 2): string => String(Math.floor(value)).padStart(digits, '0')

function scalar(name: string, definition: SchemaObject, underlying: Scalar): Type {
  const logical = logicalType(definition)
  const [sqlType, toJson] = logical ?? underlying
  return {
    name,
    kind: definition.type as string,
    definition,
    logicalType: logical && definition.logicalType,
    sqlType,
    decode: (input, out) => out.write(toJson(input)),
  }
}

/** Most JSON parsers would round an integer beyond 2^53, so it becomes a string (RFC 7493, section 2.2). */
const longJson = (value: number | bigint): string =>
  typeof value === 'number' ? String(value) : `"${value}"`

const fullName = (name: string, namespace: string): string =>
  name.includes('.') || namespace === '' ? name : `${namespace}.${name}`
