// The two forms of a Protobuf schema in the registry: canonical `.proto` text, and a descriptor.

import { toBinary } from '@bufbuild/protobuf'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'
import type { SchemaSource } from '../../registry-client.ts'
import { isDescriptor } from '../protobuf.ts'
import { linkProtobuf } from './proto-link.ts'
import { printProto } from './proto-print.ts'

export function canonicalProtobuf(source: SchemaSource, normalize: boolean): string {
  const { name = '', text = '' } = source.files.at(-1) ?? {}
  const keepsEntries = !normalize && !isDescriptor(text)
  const printed = printProto(linkProtobuf(source), { normalize, keepsEntries })
  if (!isDescriptor(text)) return printed
  // A descriptor can say what the language cannot, so its text must pass the parser too.
  const files = [...source.files.slice(0, -1), { name, text: printed }]
  return canonicalProtobuf({ type: source.type, files }, normalize)
}

export function serializeProtobuf(source: SchemaSource): string {
  const bytes = toBinary(FileDescriptorProtoSchema, linkProtobuf(source).proto)
  return Buffer.from(bytes).toString('base64')
}
