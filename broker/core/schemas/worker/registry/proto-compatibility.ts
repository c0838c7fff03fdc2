// Whether one Protobuf schema can read the data of another, with the verdicts of Confluent's registry: messages match
// by name and fields by number, and scalar types are interchangeable if they have the same encoding.

import * as wkt from '@bufbuild/protobuf/wkt'
import type { SchemaSource } from '../../registry-client.ts'
import { packageScope } from '../proto-names.ts'
import { reasonsMax, sentence } from './comparison.ts'
import { type LinkedFile, linkProtobuf, type ProtoSymbol } from './proto-link.ts'
import { oneofOf, scalarName } from './proto-validation.ts'

type Field = wkt.FieldDescriptorProto
type Message = ProtoSymbol & { readonly kind: 'message' }

interface Comparison {
  readonly reader: LinkedFile
  readonly writer: LinkedFile
  /** The pairs of messages to compare, by their names. It grows during the comparison. */
  readonly pairs: Map<string, readonly [reader: Message, writer: Message]>
  readonly report: (path: string, text: string) => void
}

const { FieldDescriptorProto_Label: Label, FieldDescriptorProto_Type: Type } = wkt

const encodings = [
  [Type.INT32, Type.INT64, Type.UINT32, Type.UINT64, Type.BOOL, Type.ENUM],
  [Type.SINT32, Type.SINT64],
  [Type.STRING, Type.BYTES],
  [Type.FIXED32, Type.SFIXED32],
  [Type.FIXED64, Type.SFIXED64],
]

export function protobufIncompatibilities(
  readerSource: SchemaSource,
  writerSource: SchemaSource,
): string[] {
  const [reader, writer] = [linkProtobuf(readerSource), linkProtobuf(writerSource)]
  const reasons: string[] = []
  const report = (path: string, text: string): void => {
    if (reasons.length < reasonsMax) reasons.push(sentence(path.replace(/^\./, ''), text))
  }
  const comparison: Comparison = { reader, writer, pairs: new Map(), report }
  const [to, from] = [effectiveFile(reader), effectiveFile(writer)]
  if (to.package !== from.package)
    report(
      'the top level',
      `the package is "${from.package}" in the writer, but "${to.package}" in the reader: keep the package`,
    )
  matchMessages(comparison, packageScope(to), packageScope(from), from.messageType)
  for (const pair of comparison.pairs.values()) compareMessages(comparison, ...pair)
  return reasons
}

/** A file that only has a public import stands for the imported one. */
function effectiveFile({ proto, files }: LinkedFile): wkt.FileDescriptorProto {
  let file = proto
  while (file.messageType.length + file.enumType.length === 0 && file.publicDependency.length === 1)
    file = files.get(file.dependency[file.publicDependency[0] as number] as string) as typeof file
  return file
}

function messageOf({ symbols }: LinkedFile, name: string): Message | undefined {
  const symbol = symbols.get(name)
  return symbol?.kind === 'message' ? symbol : undefined
}

function matchMessages(
  { reader, writer, pairs, report }: Comparison,
  readerScope: string,
  writerScope: string,
  written: readonly wkt.DescriptorProto[],
): void {
  for (const { name, options } of written) {
    const from = messageOf(writer, `${writerScope}.${name}`) as Message
    const to = messageOf(reader, `${readerScope}.${name}`)
    // The message of a map or a group belongs to its field.
    if (options?.mapEntry || isGroup(writer, from)) continue
    if (to === undefined)
      report(
        from.name,
        "the writer's message is missing from the reader: keep it, even if it is unused",
      )
    else pairs.set(to.name + from.name, [to, from])
  }
}

const isGroup = (file: LinkedFile, { name, scope, proto }: Message): boolean => {
  const field = file.symbols.get(`${scope}.${proto.name.toLowerCase()}`)
  return field?.kind === 'field' && field.proto.type === Type.GROUP && field.proto.typeName === name
}

function compareMessages(comparison: Comparison, reader: Message, writer: Message): void {
  const { report } = comparison
  const byNumber = ({ proto }: Message): Map<number, Field> =>
    new Map(proto.field.map(field => [field.number, field]))
  const [read, written] = [byNumber(reader), byNumber(writer)]
  const pathOf = ({ name, number }: Field): string => `${reader.name}.${name} (field ${number})`
  for (const to of read.values()) {
    const from = written.get(to.number)
    const text = from
      ? (compareTypes(comparison, to, from) ?? compareLabels(to, reader, from, writer))
      : to.label === Label.REQUIRED &&
        "the reader's required field is missing from the writer: make it optional"
    if (text) report(pathOf(to), text)
  }
  const oneofNames = new Set(reader.proto.oneofDecl.map(({ name }) => name))
  const keptOneofs = new Set(
    writer.proto.field.filter(({ number }) => read.has(number)).map(oneofOf),
  )
  for (const from of writer.proto.field.filter(({ number }) => !read.has(number))) {
    const oneof = writer.proto.oneofDecl[oneofOf(from) ?? -1]
    if (from.label === Label.REQUIRED)
      report(pathOf(from), "the writer's required field is missing from the reader: keep it")
    else if (oneof && (oneofNames.has(oneof.name) || keptOneofs.has(from.oneofIndex)))
      report(
        pathOf(from),
        `the field of the writer's oneof ${oneof.name} is missing from the reader: keep it`,
      )
  }
  for (const [index, fields] of Map.groupBy(reader.proto.field, oneofOf)) {
    const oneof = reader.proto.oneofDecl[index ?? -1]
    const sources = fields.flatMap(({ number }) => written.get(number) ?? [])
    const [first, second] = new Map(
      sources.map(field => [oneofOf(field) ?? field, field.name]),
    ).values()
    if (oneof && second !== undefined)
      report(
        `${reader.name}.${oneof.name}`,
        `the writer can set both ${first} and ${second}, but the reader's oneof keeps only one: ` +
          'move at most one field into a new oneof',
      )
  }
  matchMessages(comparison, reader.name, writer.name, writer.proto.nestedType)
}

/** @returns the reason, if the types differ */
function compareTypes(comparison: Comparison, to: Field, from: Field): string | undefined {
  const { reader, writer, pairs } = comparison
  const [target, source] = [messageOf(reader, to.typeName), messageOf(writer, from.typeName)]
  const mismatch =
    `the writer's ${describe(writer, from)} cannot be read as ${describe(reader, to)}: ` +
    'keep the type, or use a new field number'
  if (to.type !== from.type)
    return encodings.some(types => types.includes(to.type) && types.includes(from.type))
      ? undefined
      : mismatch
  if (target === undefined || source === undefined) return undefined
  const isMap = target.proto.options?.mapEntry === true
  if (isMap !== (source.proto.options?.mapEntry === true)) return mismatch
  const localName = ({ name, file }: Message): string => name.slice(packageScope(file).length)
  if (!isMap && localName(target) !== localName(source)) return mismatch
  pairs.set(target.name + source.name, [target, source])
  return undefined
}

/** Only the labels of numbers matter, and only if both fields have one. */
function compareLabels(
  to: Field,
  reader: Message,
  from: Field,
  writer: Message,
): string | undefined {
  const labelOf = (field: Field, { file, proto }: Message): string | undefined => {
    const isProto2 = file.syntax !== 'proto3' && file.syntax !== 'editions'
    const isWritten =
      field.label !== Label.OPTIONAL ||
      field.proto3Optional ||
      (isProto2 && oneofOf(field) === undefined)
    return isWritten && !proto.options?.mapEntry ? Label[field.label].toLowerCase() : undefined
  }
  const [target, source] = [labelOf(to, reader), labelOf(from, writer)]
  if ([Type.STRING, Type.BYTES, Type.MESSAGE, Type.GROUP].includes(to.type)) return undefined
  if (target === undefined || source === undefined || target === source) return undefined
  return `the field is ${source} in the writer, but ${target} in the reader: keep the label, or use a new field number`
}

function describe(file: LinkedFile, field: Field): string {
  if (messageOf(file, field.typeName)?.proto.options?.mapEntry) return 'map'
  return field.typeName.slice(1) || scalarName(field)
}
