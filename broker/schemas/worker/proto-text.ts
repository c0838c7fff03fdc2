// Converts `.proto` text to a descriptor with what decoding needs.

import { create, fromJson, type MessageInitShape } from '@bufbuild/protobuf'
import {
  type DescriptorProtoSchema,
  Edition,
  type FeatureSet,
  FeatureSetSchema,
  type FieldDescriptorProtoSchema,
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
} from '@bufbuild/protobuf/wkt'
import protobuf from 'protobufjs'

type MessageInit = MessageInitShape<typeof DescriptorProtoSchema>

/** Type names stay as they are written. @throws if the text is invalid */
export function parseProtoText(text: string): FileDescriptorProto {
  const tokens = protobuf.tokenize(text, false)
  const [keyword, , , version] = [0, 1, 2, 3].map(() => tokens.next())
  const syntax = keyword === 'edition' ? 'editions' : version === 'proto3' ? 'proto3' : 'proto2'
  const expanded = expandMaps(text, syntax === 'proto2' ? 'optional' : '')
  const { root, package: name = '' } = protobuf.parse(expanded, { keepCase: true })
  const { nestedType = [], enumType = [] } = typesIn(name === '' ? root : root.define(name))
  return create(FileDescriptorProtoSchema, {
    package: name,
    syntax,
    // Later editions have the same defaults for the wire format.
    ...(syntax === 'editions' && { edition: Edition.EDITION_2023 }),
    messageType: nestedType,
    enumType,
  })
}

/** Declares the entry message of each map in place, as protoc does: message indexes count it. */
function expandMaps(text: string, label: string): string {
  return text.replaceAll(
    /\bmap\s*<\s*(\w+)\s*,\s*([\w.]+)\s*>\s*(\w+)/g,
    (_, key: string, value: string, name: string) =>
      `message ${name}_MapEntry { option map_entry = true; ${label} ${key} key = 1; ${label} ${value} value = 2; } ` +
      `repeated ${name}_MapEntry ${name}`,
  )
}

function typesIn({
  nestedArray,
}: protobuf.NamespaceBase): Pick<MessageInit, 'nestedType' | 'enumType'> {
  return {
    nestedType: nestedArray.filter(each => each instanceof protobuf.Type).map(messageOf),
    enumType: nestedArray
      .filter(each => each instanceof protobuf.Enum)
      .map(({ name, values }) => ({
        name,
        value: Object.entries(values).map(([symbol, number]) => ({ name: symbol, number })),
      })),
  }
}

function messageOf(type: protobuf.Type): MessageInit {
  return {
    name: type.name,
    field: type.fieldsArray.map(field => fieldOf(field, type)),
    oneofDecl: type.oneofsArray.map(({ name }) => ({ name })),
    options: { mapEntry: type.getOption('map_entry') === true, features: featuresOf(type) },
    ...typesIn(type),
  }
}

function fieldOf(
  field: protobuf.Field,
  parent: protobuf.Type,
): MessageInitShape<typeof FieldDescriptorProtoSchema> {
  const isScalar = Object.hasOwn(protobuf.types.basic, field.type)
  const isGroup = (parent.get(field.type) as { group?: boolean } | null)?.group === true
  return {
    name: isGroup ? field.name.toLowerCase() : field.name,
    number: field.id,
    label: field.repeated ? Label.REPEATED : Label.OPTIONAL,
    ...(isScalar
      ? { type: Type[field.type.toUpperCase() as keyof typeof Type] }
      : { type: isGroup ? Type.GROUP : Type.MESSAGE, typeName: field.type }),
    // The parser puts each `optional` field of proto3 in a oneof.
    ...(field.partOf !== null && { oneofIndex: parent.oneofsArray.indexOf(field.partOf) }),
    options: { features: featuresOf(field) },
  }
}

function featuresOf({ options }: protobuf.ReflectionObject): FeatureSet {
  const features = (options?.['features'] ?? {}) as Record<string, string | undefined>
  return fromJson(FeatureSetSchema, {
    fieldPresence: features['field_presence'] ?? null,
    messageEncoding: features['message_encoding'] ?? null,
  })
}
