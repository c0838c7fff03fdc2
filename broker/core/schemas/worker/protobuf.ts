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
import { builtinFiles, wellKnownFiles } from './proto-builtins.ts'
import { candidates, declarationsOf, isType } from './proto-names.ts'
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
  builtins ??= Array.from(builtinFiles.values(), parseProtoText).reduce(link, wellKnownTypes())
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

export const isDescriptor = (text: string): boolean => /^[A-Za-z\d+/]+=*\s*$/.test(text)

/** A file is a base64 descriptor or text. */
export function parseFile(text: string): wkt.FileDescriptorProto {
  if (!isDescriptor(text)) return parseProtoText(text)
  try {
    return fromBinary(wkt.FileDescriptorProtoSchema, Buffer.from(text, 'base64'))
  } catch (cause) {
    const reason = (cause as Error).message
    throw new Error(`it is neither .proto text nor a base64 descriptor: ${reason}`, { cause })
  }
}

function wellKnownTypes(): FileRegistry {
  const dependency = wellKnownFiles.map(({ proto }) => proto.name)
  const importer = create(wkt.FileDescriptorProtoSchema, { name: 'well-known', dependency })
  return createFileRegistry(importer, name => wellKnownFiles[dependency.indexOf(name)])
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
  const declarations = declarationsOf(file)
  const kinds = new Map(declarations.map(({ name, kind }) => [name, kind]))
  const kindOf = (name: string): string => kinds.get(name) ?? earlier.get(name.slice(1))?.kind ?? ''
  // Type names from text are relative, and do not say whether they are enums.
  for (const { kind, scope, proto } of declarations) {
    if (kind === 'message') proto.extension = []
    if (kind !== 'field' || proto.typeName === '') continue
    const name = candidates(proto.typeName, scope).find(each => isType(kindOf(each)))
    if (name === undefined) throw new Error(`the type ${proto.typeName} is not defined`)
    proto.typeName = name
    if (proto.type !== GROUP) proto.type = kindOf(name) === 'enum' ? ENUM : MESSAGE
  }
  return createFileRegistry(Object.assign(file, { service: [], extension: [] }), () => last)
}

/** The file that no other imports. */
function lastFile({ files }: FileRegistry): DescFile {
  const all = [...files]
  const imported = new Set(all.flatMap(({ dependencies }) => dependencies))
  return all.find(file => !imported.has(file)) as DescFile
}
