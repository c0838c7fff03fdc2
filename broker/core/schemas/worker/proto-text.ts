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

/** Marks the entry message of a `map<…>` field, as opposed to one that the text declares. */
export const implicitEntrySuffix = '_MapEntry'

const literal = /"[^"\\]*(?:\\.[^"\\]*)*"|'[^'\\]*(?:\\.[^'\\]*)*'/.source

/** Type names stay as they are written. Only public imports are listed. @throws if the text is invalid */
export function parseProtoText(source: string): FileDescriptorProto {
  let text = replace(source, /\/\/.*|\/\*[\s\S]*?\*\/|^\ufeff/, comment =>
    comment.replaceAll(/./g, ' '),
  )
  const [, keyword, version] = /^\s*(syntax|edition)\s*=\s*.(\w+)/.exec(text) ?? []
  const syntax = keyword === 'edition' ? 'editions' : version === 'proto3' ? 'proto3' : 'proto2'
  let name = ''
  // The parser rejects a package after a message.
  text = replace(text, /\bpackage\s([\w.\s]+);/, (_, declared) => {
    name = declared.replaceAll(/\s/g, '')
    return ''
  })
  // The parser loses the position of a map among the nested messages, which message indexes may count.
  const label = syntax === 'proto2' ? 'optional' : ''
  text = replace(text, /\bmap\s*<\s*(\w+)\s*,([\w.\s]+)>\s*(\w+)/, (_, key, value, field) => {
    const entry = field + implicitEntrySuffix
    const fields = `${label} ${key} key = 1; ${label} ${value} value = 2;`
    return `message ${entry} { option map_entry = true; ${fields} } repeated ${entry} ${field}`
  })
  const { nestedType = [], enumType = [] } = typesIn(protobuf.parse(text, { keepCase: true }).root)
  const dependency = Array.from(
    text.matchAll(/\bimport\s+public\s*["']([^"']+)/g),
    ([, path = '']) => path,
  )
  return create(FileDescriptorProtoSchema, {
    package: name,
    syntax,
    // Later editions have the same defaults for the wire format.
    ...(syntax === 'editions' && { edition: Edition.EDITION_2023 }),
    dependency,
    publicDependency: [...dependency.keys()],
    messageType: nestedType,
    enumType,
  })
}

/** Replaces the matches outside string literals. */
function replace(text: string, { source }: RegExp, by: (...groups: string[]) => string): string {
  return text.replaceAll(new RegExp(`${literal}|${source}`, 'g'), (match, ...groups: string[]) =>
    /^["']/.test(match) ? match : by(match, ...groups),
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
    // The parser adds the file's extensions to the message that they extend.
    field: type.fieldsArray
      .filter(field => field.declaringField === null)
      .map(field => fieldOf(field, type)),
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
