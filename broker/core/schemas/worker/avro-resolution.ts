// Avro's schema resolution (Avro 1.12 specification): defaults, aliases, promotions, enums and unions.
//
// A decimal or a time keeps its value if the reader has another scale or unit, which a consumer would misread.

import { entriesOf } from '../../../../wire/text/json-text.ts'
import type { Type } from './avro.ts'
import { defaultJson, underlyingToJson } from './avro-defaults.ts'
import {
  arrayConverter,
  bytesToString,
  type Converter,
  incompatible,
  mapConverter,
  memoize,
  objectJson,
  recordConverter,
  stringToBytes,
  unchanged,
} from './converters.ts'
import { doubleJson } from './json-writer.ts'

type Resolve = (writer: Type, reader: Type) => Converter

const promotions = new Map([
  ['int', ['long', 'float', 'double']],
  ['long', ['float', 'double']],
  ['float', ['double']],
  ['string', ['bytes']],
  ['bytes', ['string']],
])

/** Undefined unless the schemas are versions of one record type. Only a subject's versions may differ in namespace. */
export function resolveAvro(
  writer: Type,
  reader: Type,
  isSameSubject: boolean,
): Converter | undefined {
  const recordsIn = (type: Type): Type[] => branchesOf(type).filter(({ kind }) => kind === 'record')
  const isRelated = recordsIn(writer).some(from =>
    recordsIn(reader).some(to => hasName(to, from.name, !isSameSubject)),
  )
  if (!isRelated) return undefined
  const resolve: Resolve = memoize((from, to) => converter(from, to, resolve))
  return resolve(writer, reader)
}

function converter(writer: Type, reader: Type, resolve: Resolve): Converter {
  if (writer.branches ?? reader.branches) return unionConverter(writer, reader, resolve)
  if (!isPromotable(writer, reader)) return mismatch(writer, reader)
  if (writer.kind === 'record') return fieldsConverter(writer, reader, resolve)
  if (writer.kind === 'enum') return enumConverter(writer, reader)
  if (writer.items && reader.items) return arrayConverter(resolve(writer.items, reader.items))
  if (writer.values && reader.values) return mapConverter(resolve(writer.values, reader.values))
  return scalarConverter(writer, reader)
}

function fieldsConverter(writer: Type, reader: Type, resolve: Resolve): Converter {
  const written = new Map(writer.members)
  return recordConverter(
    (reader.members ?? []).map(([name, type], i) => {
      const field = reader.definition?.fields?.[i]
      const source = [name, ...(field?.aliases ?? [])].find(each => written.has(each))
      if (source !== undefined)
        return { name, source, convert: resolve(written.get(source) as Type, type) }
      if (field?.default === undefined)
        return { name, fallback: incompatible('the field is new and has no default') }
      const json = defaultJson(type, field.default)
      return {
        name,
        fallback: json === undefined ? incompatible('its default is invalid') : () => json,
      }
    }),
  )
}

function enumConverter(writer: Type, reader: Type): Converter {
  const symbols = new Set(reader.definition?.symbols)
  if (writer.definition?.symbols?.every(symbol => symbols.has(symbol))) return unchanged
  const fallback = defaultJson(reader, reader.definition?.default)
  return json => {
    if (symbols.has(JSON.parse(json) as string)) return json
    return fallback ?? incompatible(`the enum has neither the symbol ${json} nor a default`)()
  }
}

function scalarConverter(writer: Type, reader: Type): Converter {
  const meaning = ({ logicalType }: Type): string | undefined =>
    logicalType?.replace(/-(millis|micros|nanos)$/, '')
  if (writer.logicalType !== undefined)
    return meaning(writer) === meaning(reader) ? unchanged : mismatch(writer, reader)
  if (writer.definition?.size !== reader.definition?.size) return mismatch(writer, reader)
  const promote = writer.kind === 'string' && reader.kind === 'bytes' ? stringToBytes : unchanged
  if (reader.logicalType !== undefined)
    return json => {
      const text = promote(json).replaceAll('"', '')
      return underlyingToJson(
        reader,
        reader.kind === 'int' || reader.kind === 'long'
          ? BigInt(text)
          : Buffer.from(text, 'base64'),
      )
    }
  if (writer.kind === 'bytes' && reader.kind === 'string') return bytesToString
  // A long beyond 2^53 is a string.
  if (writer.kind === 'long' && reader.kind !== 'long')
    return json => doubleJson(Number(JSON.parse(json)))
  return promote
}

function unionConverter(writer: Type, reader: Type, resolve: Resolve): Converter {
  const targets = branchesOf(reader)
  const branches = new Map(
    branchesOf(writer).map(from => {
      const to =
        targets.find(each => each.kind === from.kind && hasName(each, from.name, true)) ??
        targets.find(each => each.kind === from.kind && hasName(each, from.name, false)) ??
        targets.find(each => promotions.get(from.kind)?.includes(each.kind))
      return [from.name, { to: to?.name, convert: to ? resolve(from, to) : mismatch(from, reader) }]
    }),
  )
  const [wasTagged, isTagged] = [hasTags(writer), hasTags(reader)]
  const isSame = [...branches].every(
    ([name, { to, convert }]) => convert === unchanged && (!isTagged || to === name),
  )
  if (isSame && wasTagged === isTagged) return unchanged
  const only = writer.optional?.name ?? writer.name
  return json => {
    const [[name, value] = ['', '']] =
      json === 'null' ? [['null', json]] : wasTagged ? entriesOf(json) : [[only, json]]
    const { to = '', convert = unchanged } = branches.get(name) ?? {}
    const converted = convert(value)
    if (!isTagged || name === 'null') return converted
    return objectJson(new Map(wasTagged ? [[name, value]] : []).set(to, converted))
  }
}

/** Whether its JSON names the branch. */
const hasTags = ({ kind, members }: Type): boolean => kind === 'union' && members !== undefined

export const branchesOf = (type: Type): readonly Type[] => type.branches ?? [type]

export const isPromotable = (writer: Type, reader: Type): boolean =>
  writer.kind === reader.kind || promotions.get(writer.kind)?.includes(reader.kind) === true

/** Whether `name` is the type's name or one of its aliases. */
export function hasName(type: Type, name: string, isQualified: boolean): boolean {
  const namespace = type.name.slice(0, type.name.lastIndexOf('.') + 1)
  const aliases = (type.definition?.aliases ?? []).map(each =>
    each.includes('.') ? each : namespace + each,
  )
  const key = (each: string): string => (isQualified ? each : each.slice(each.lastIndexOf('.') + 1))
  return [type.name, ...aliases].some(each => key(each) === key(name))
}

function mismatch(writer: Type, reader: Type): Converter {
  const nameOf = (type: Type): string =>
    branchesOf(type)
      .map(each => each.logicalType ?? each.name)
      .join(' or ')
  return incompatible(`${nameOf(writer)} cannot be read as ${nameOf(reader)}`)
}
