// Links the files of a Protobuf schema.

import {
  create,
  createFileRegistry,
  type DescFile,
  type DescMessage,
  type FileRegistry,
  fromBinary,
} from '@bufbuild/protobuf'
import * as wkt from '@bufbuild/protobuf/wkt'
import type { SchemaSource } from '../registry-client.ts'
import type { CompiledSchema } from './json-writer.ts'
import { readMessage } from './message-indexes.ts'
import { builtinFiles } from './proto-builtins.ts'
import { parseProtoText } from './proto-text.ts'
import { writeProtobuf } from './protobuf-json.ts'
import { protobufFieldTypes } from './protobuf-types.ts'

const { ENUM, GROUP, MESSAGE } = wkt.FieldDescriptorProto_Type

let builtins: FileRegistry | undefined

export interface ProtobufSchema extends CompiledSchema {
  readonly registry: FileRegistry
  readonly messageOf: (payload: Buffer) => DescMessage
}

/** @throws if a file is invalid */
export function compileProtobuf({ files }: SchemaSource): ProtobufSchema {
  builtins ??= builtinFiles.map(parseProtoText).reduce(link, wellKnownTypes())
  let registry = builtins
  let root = lastFile(registry)
  const roots = new Map<string, DescFile>()
  for (const { name, text } of files) {
    const file = parseFile(text)
    // A file that only has a public import stands for the imported one.
    const isAlias = file.messageType.length === 0 && file.publicDependency.length === 1
    const imported = isAlias ? (file.dependency[file.publicDependency[0] as number] ?? '') : ''
    registry = link(registry, file)
    root = (isAlias && (roots.get(imported) ?? builtins.getFile(imported))) || lastFile(registry)
    roots.set(name, root)
  }
  return {
    registry,
    messageOf: payload => readMessage(root, payload).type,
    decode: (payload, out) => {
      const { type, bytes } = readMessage(root, payload)
      writeProtobuf(type, bytes, registry, out)
    },
    fieldTypes: payload => protobufFieldTypes(readMessage(root, payload).type),
  }
}

/** A file is a base64 descriptor or text. */
function parseFile(text: string): wkt.FileDescriptorProto {
  return /^[A-Za-z\d+/]+=*\s*$/.test(text)
    ? fromBinary(wkt.FileDescriptorProtoSchema, Buffer.from(text, 'base64'))
    : parseProtoText(text)
}

function wellKnownTypes(): FileRegistry {
  const files = Object.entries(wkt).flatMap(([name, file]) =>
    name.startsWith('file_') ? [file as DescFile] : [],
  )
  const dependency = files.map(({ proto }) => proto.name)
  const importer = create(wkt.FileDescriptorProtoSchema, { name: 'well-known', dependency })
  return createFileRegistry(importer, name => files[dependency.indexOf(name)])
}

/**
 * Adds a file to the `earlier` ones. It imports the last of them instead of its own imports, which may have other names
 * in the registry or be missing there, if they only declare options.
 */
function link(earlier: FileRegistry, file: wkt.FileDescriptorProto): FileRegistry {
  const last = lastFile(earlier)
  Object.assign(file, {
    name: `${[...earlier.files].length}.proto`,
    dependency: [last.proto.name],
    publicDependency: [],
  })
  // As in proto3, keep unknown enum values and reject invalid UTF-8.
  file.options ??= create(wkt.FileOptionsSchema)
  file.options.features ??= create(wkt.FeatureSetSchema)
  file.options.features.enumType = wkt.FeatureSet_EnumType.OPEN
  file.options.features.utf8Validation = wkt.FeatureSet_Utf8Validation.VERIFY
  const kinds = new Map<string, 'message' | 'enum'>()
  const messages = new Map<string, wkt.DescriptorProto>()
  const declare = (
    scope: string,
    types: readonly wkt.DescriptorProto[],
    enums: readonly wkt.EnumDescriptorProto[],
  ): void => {
    for (const { name } of enums) kinds.set(`${scope}.${name}`, 'enum')
    for (const type of types) {
      kinds.set(`${scope}.${type.name}`, 'message')
      messages.set(`${scope}.${type.name}`, type)
      declare(`${scope}.${type.name}`, type.nestedType, type.enumType)
    }
  }
  declare(file.package === '' ? '' : `.${file.package}`, file.messageType, file.enumType)
  const kindOf = (name: string): string | undefined =>
    kinds.get(name) ?? earlier.get(name.slice(1))?.kind
  // Type names from text are relative, and do not say whether they are enums.
  for (const [scope, message] of messages) {
    message.extension = []
    for (const field of message.field.filter(({ typeName }) => typeName !== '')) {
      const name = candidates(field.typeName, scope).find(each => kindOf(each) !== undefined)
      if (name === undefined) throw new Error(`the type ${field.typeName} is not defined`)
      field.typeName = name
      if (field.type !== GROUP) field.type = kindOf(name) === 'enum' ? ENUM : MESSAGE
    }
  }
  return createFileRegistry(Object.assign(file, { service: [], extension: [] }), () => last)
}

/** The file that no other imports. */
function lastFile({ files }: FileRegistry): DescFile {
  const all = [...files]
  const imported = new Set(all.flatMap(({ dependencies }) => dependencies))
  return all.find(file => !imported.has(file)) as DescFile
}

/** The full names that `name` can stand for, from the innermost scope outward. */
function candidates(name: string, scope: string): readonly string[] {
  if (name.startsWith('.')) return [name]
  const parts = scope.split('.')
  return parts.map((_, i) => [...parts.slice(0, parts.length - i), name].join('.'))
}
