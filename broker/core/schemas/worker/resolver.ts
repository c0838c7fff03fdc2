// Chooses the reader's schema for a payload, and caches the converters. JSON Schema has no resolution rules.

import type { FieldTypes } from '../../../../wire/schemas.ts'
import type { AvroSchema } from './avro.ts'
import { resolveAvro } from './avro-resolution.ts'
import type { Converter } from './converters.ts'
import type { CompiledSchema } from './json-writer.ts'
import type { ProtobufSchema } from './protobuf.ts'
import { resolveProtobuf } from './protobuf-resolution.ts'
import { protobufFieldTypes } from './protobuf-types.ts'

export interface Resolver {
  readonly convert: Converter
  /** Those of the reader. */
  readonly fieldTypes: () => FieldTypes
}

type Schema = CompiledSchema | AvroSchema | ProtobufSchema

/** By the writer's type, the reader's schema and `isSameSubject`. */
const cache = new WeakMap<object, Map<Schema, (Resolver | null)[]>>()

/** Undefined if `reader` has no version of the payload's type. */
export function resolverFor(
  writer: Schema,
  payload: Buffer,
  reader: Schema,
  isSameSubject: boolean,
): Resolver | undefined {
  const key = 'messageOf' in writer ? writer.messageOf(payload) : writer
  const byReader = cache.get(key) ?? new Map<Schema, (Resolver | null)[]>()
  const known = byReader.get(reader) ?? []
  if (known[Number(isSameSubject)] === undefined) {
    known[Number(isSameSubject)] = build(writer, payload, reader, isSameSubject) ?? null
    cache.set(key, byReader.set(reader, known))
  }
  return known[Number(isSameSubject)] ?? undefined
}

function build(
  writer: Schema,
  payload: Buffer,
  reader: Schema,
  isSameSubject: boolean,
): Resolver | undefined {
  if ('root' in writer && 'root' in reader) {
    const convert = resolveAvro(writer.root, reader.root, isSameSubject)
    return convert && { convert, fieldTypes: () => reader.fieldTypes(Buffer.alloc(0)) }
  }
  if (!('messageOf' in writer && 'messageOf' in reader)) return undefined
  const from = writer.messageOf(payload)
  const to = reader.registry.getMessage(from.typeName)
  return to && { convert: resolveProtobuf(from, to), fieldTypes: () => protobufFieldTypes(to) }
}
