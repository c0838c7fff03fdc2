// Reads a Protobuf message with a newer version of its type: fields match by number, and enum values too.
//
// A change is incompatible where a consumer would lose or misread the value, as with an integer that it truncates.

import { createRegistry, type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf'
import { FeatureSet_FieldPresence } from '@bufbuild/protobuf/wkt'
import { entriesOf } from '../../../../wire/text/json-text.ts'
import {
  arrayConverter,
  bytesToString,
  type Converter,
  type FieldConversion,
  incompatible,
  mapConverter,
  memoize,
  recordConverter,
  stringToBytes,
  unchanged,
} from './converters.ts'
import { JsonWriter } from './json-writer.ts'
import { isWrittenByField, writeProtobuf } from './protobuf-json.ts'

type Resolve = (writer: DescMessage, reader: DescMessage) => Converter

/** Those with the same encoding can be read as each other. */
const integers = new Map<ScalarType, readonly [encoding: string, bits: number, isSigned: boolean]>([
  [ScalarType.BOOL, ['varint', 1, false]],
  [ScalarType.INT32, ['varint', 32, true]],
  [ScalarType.INT64, ['varint', 64, true]],
  [ScalarType.UINT32, ['varint', 32, false]],
  [ScalarType.UINT64, ['varint', 64, false]],
  [ScalarType.SINT32, ['zigzag', 32, true]],
  [ScalarType.SINT64, ['zigzag', 64, true]],
  [ScalarType.FIXED32, ['fixed32', 32, false]],
  [ScalarType.SFIXED32, ['fixed32', 32, true]],
  [ScalarType.FIXED64, ['fixed64', 64, false]],
  [ScalarType.SFIXED64, ['fixed64', 64, true]],
])

/** The converter from one version of a message type to another. */
export function resolveProtobuf(writer: DescMessage, reader: DescMessage): Converter {
  const resolve: Resolve = memoize((from, to) => {
    if (isWrittenByField(from) && isWrittenByField(to))
      return recordConverter(fieldsOf(from, to, resolve))
    return from.typeName === to.typeName
      ? unchanged
      : incompatible(`${from.name} cannot be read as ${to.name}`)
  })
  return resolve(writer, reader)
}

function fieldsOf(writer: DescMessage, reader: DescMessage, resolve: Resolve): FieldConversion[] {
  const defaults = defaultsOf(reader)
  const written = new Map(writer.fields.map(field => [field.number, field]))
  const numbers = new Set(reader.fields.map(({ number }) => number))
  const removed = new Set(
    writer.fields.filter(({ number }) => !numbers.has(number)).map(({ name }) => name),
  )
  return reader.fields.map(to => {
    const { name } = to
    if (removed.has(name))
      return { name, source: name, convert: incompatible('the field has another number') }
    const from = written.get(to.number)
    const json =
      from?.presence === FeatureSet_FieldPresence.IMPLICIT ? undefined : defaults.get(name)
    const fallback = json === undefined ? undefined : () => json
    return {
      name,
      source: from?.name,
      convert: from && fieldConverter(from, to, resolve),
      fallback,
    }
  })
}

/** The JSON of the fields without presence in an empty message. */
function defaultsOf(type: DescMessage): Map<string, string> {
  const out = new JsonWriter()
  writeProtobuf(type, new Uint8Array(0), createRegistry(), out)
  return new Map(entriesOf(out.toString()))
}

function fieldConverter(from: DescField, to: DescField, resolve: Resolve): Converter {
  const value = valueConverter(from, to, resolve)
  const shapeOf = (field: DescField): string => {
    if (field.fieldKind === 'map')
      return `a map with ${ScalarType[field.mapKey].toLowerCase()} keys`
    return field.fieldKind === 'list' ? 'a repeated field' : 'a single value'
  }
  if (shapeOf(from) === shapeOf(to)) {
    if (to.fieldKind === 'map') return mapConverter(value)
    return to.fieldKind === 'list' ? arrayConverter(value) : value
  }
  if (to.fieldKind !== 'list' || from.fieldKind === 'map')
    return incompatible(`${shapeOf(from)} cannot be read as ${shapeOf(to)}`)
  // Without presence, a default value is not encoded.
  const omitted = defaultsOf(from.parent).get(from.name)
  return json => (json === omitted ? '[]' : `[${value(json)}]`)
}

function valueConverter(from: DescField, to: DescField, resolve: Resolve): Converter {
  if (from.message && to.message) return resolve(from.message, to.message)
  if (from.scalar !== undefined && from.scalar === to.scalar) return unchanged
  if (from.scalar === ScalarType.STRING && to.scalar === ScalarType.BYTES) return stringToBytes
  if (from.scalar === ScalarType.BYTES && to.scalar === ScalarType.STRING) return bytesToString
  const symbolsOf = (field: DescField) =>
    field.enum?.values.map(({ name, number }) => `${name} ${number}`).join()
  if (from.enum && symbolsOf(from) === symbolsOf(to)) return unchanged
  const [source, target] = [from, to].map(field =>
    field.message ? undefined : integers.get(field.scalar ?? ScalarType.INT32),
  )
  if (source === undefined || source[0] !== target?.[0])
    return incompatible(`${typeName(from)} cannot be read as ${typeName(to)}`)
  const [, bits, isSigned] = target
  const numbers = new Map(from.enum?.values.map(({ name, number }) => [name, number]))
  return json => {
    const parsed = (JSON.parse(json) ?? 0) as string | number | boolean
    const value = BigInt(numbers.get(parsed as string) ?? parsed)
    if ((isSigned ? BigInt.asIntN(bits, value) : BigInt.asUintN(bits, value)) !== value)
      throw new Error(`${value} does not fit ${typeName(to)}`)
    // A removed enum value keeps its name.
    if (to.enum)
      return JSON.stringify(
        to.enum.value[Number(value)]?.name ?? (from.enum ? parsed : Number(value)),
      )
    if (bits === 1) return String(value === 1n)
    return bits === 64 ? `"${value}"` : String(value)
  }
}

const typeName = (field: DescField): string =>
  (field.message ?? field.enum)?.name ?? ScalarType[field.scalar as ScalarType].toLowerCase()
