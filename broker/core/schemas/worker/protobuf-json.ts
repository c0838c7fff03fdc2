// Writes a Protobuf message as ProtoJSON, with the schema's field names and with default values. Unlike the library's
// writer, it is bounded, knows `confluent.type.Decimal`, and shows the fields of a well-known type that is invalid.

import {
  type DescField,
  type DescMessage,
  fromBinary,
  type Registry,
  ScalarType,
  toJsonString,
} from '@bufbuild/protobuf'
import { type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect'
import { BinaryReader } from '@bufbuild/protobuf/wire'
import {
  type Any,
  FeatureSet_FieldPresence,
  hasCustomJsonRepresentation,
  isWrapperDesc,
} from '@bufbuild/protobuf/wkt'
import { bytesJson, decimalJson, doubleJson, floatJson, type JsonWriter } from './json-writer.ts'
import { checkFields } from './protobuf-check.ts'

/** `registry` has the types that an `Any` may contain. @throws if `bytes` are not such a message */
export function writeProtobuf(
  type: DescMessage,
  bytes: Uint8Array,
  registry: Registry,
  out: JsonWriter,
): void {
  new ProtoJsonWriter(registry, out).message(parse(type, bytes))
}

/** Whether the JSON of such a message is an object with its fields. */
export const isWrittenByField = (type: DescMessage): boolean =>
  type.typeName !== 'confluent.type.Decimal' && !hasCustomJsonRepresentation(type)

function parse(type: DescMessage, bytes: Uint8Array): ReflectMessage {
  const message = fromBinary(type, bytes, { readUnknownFields: false })
  checkFields(type.fields, new BinaryReader(bytes), bytes.length)
  return reflect(type, message, false)
}

class ProtoJsonWriter {
  private readonly registry: Registry
  private readonly out: JsonWriter

  constructor(registry: Registry, out: JsonWriter) {
    this.registry = registry
    this.out = out
  }

  message(message: ReflectMessage): void {
    const { desc } = message
    if (desc.typeName === 'google.protobuf.Any') this.any(message.message as Any)
    else if (isWrapperDesc(desc)) this.field(message, desc.fields[0])
    else {
      const json = customJson(message)
      if (json === undefined) this.fields(message, '')
      else this.out.write(json)
    }
  }

  /** Writes an object that starts with `members`. */
  private fields(message: ReflectMessage, members: string): void {
    this.out.write(`{${members}`)
    let separator = members === '' ? '' : ','
    for (const field of message.fields) {
      if (field.presence !== FeatureSet_FieldPresence.IMPLICIT && !message.isSet(field)) continue
      this.out.write(`${separator}${JSON.stringify(field.name)}:`)
      this.field(message, field)
      separator = ','
    }
    this.out.write('}')
  }

  private field(message: ReflectMessage, field: DescField): void {
    if (field.fieldKind !== 'list' && field.fieldKind !== 'map') {
      this.value(field, message.get(field))
      return
    }
    const isMap = field.fieldKind === 'map'
    this.out.write(isMap ? '{' : '[')
    let separator = ''
    for (const [key, value] of message.get(field).entries()) {
      this.out.write(isMap ? `${separator}${JSON.stringify(String(key))}:` : separator)
      this.value(field, value)
      separator = ','
    }
    this.out.write(isMap ? '}' : ']')
  }

  private value(field: DescField, value: unknown): void {
    if (field.message !== undefined) this.message(value as ReflectMessage)
    else if (field.enum === undefined) this.out.write(scalarJson(field.scalar, value))
    else if (field.enum.typeName === 'google.protobuf.NullValue') this.out.write('null')
    else this.out.write(JSON.stringify(field.enum.value[value as number]?.name ?? value))
  }

  /** The value stays base64 if the schema does not define its type. */
  private any({ typeUrl, value }: Any): void {
    const member = `"@type":${JSON.stringify(typeUrl)}`
    const type = this.registry.getMessage(typeUrl.slice(typeUrl.lastIndexOf('/') + 1))
    if (type !== undefined && !hasCustomJsonRepresentation(type)) {
      this.fields(parse(type, value), member)
      return
    }
    this.out.write(`{${member},"value":`)
    if (type === undefined) this.out.write(bytesJson(value))
    else this.message(parse(type, value))
    this.out.write('}')
  }
}

/** Undefined for a message that is written field by field. */
function customJson({ desc, message }: ReflectMessage): string | undefined {
  if (desc.typeName === 'confluent.type.Decimal') {
    const { value, scale } = message as unknown as { value: Uint8Array; scale: number }
    return decimalJson(value, scale)
  }
  if (!hasCustomJsonRepresentation(desc)) return undefined
  try {
    return toJsonString(desc, message)
  } catch {
    // ProtoJSON has no form for some values, such as a timestamp after the year 9999.
    return undefined
  }
}

function scalarJson(type: ScalarType | undefined, value: unknown): string {
  if (type === ScalarType.FLOAT) return floatJson(value as number)
  if (type === ScalarType.DOUBLE) return doubleJson(value as number)
  if (type === ScalarType.BYTES) return bytesJson(value as Uint8Array)
  return typeof value === 'bigint' ? `"${value}"` : JSON.stringify(value)
}
