// What the built-in registry needs to know about Avro, Protobuf and JSON Schema. The functions are pure, and run in
// the decoder process.

import type { SchemaSource } from '../../registry-client.ts'
import { avroIncompatibilities } from './avro-compatibility.ts'
import { canonicalAvro } from './avro-text.ts'
import { jsonIncompatibilities } from './json-compatibility.ts'
import { canonicalJsonSchema } from './json-documents.ts'
import { protobufIncompatibilities } from './proto-compatibility.ts'
import { canonicalProtobuf, serializeProtobuf } from './proto-schema.ts'

const formats = {
  AVRO: { canonical: canonicalAvro, compare: avroIncompatibilities },
  JSON: { canonical: canonicalJsonSchema, compare: jsonIncompatibilities },
  PROTOBUF: { canonical: canonicalProtobuf, compare: protobufIncompatibilities },
}

/**
 * The text that the registry stores, and that identifies the schema. It is its own canonical text. `normalize` also
 * sorts what has no meaningful order. Avro's defaults are checked only with `isNew`, since other registries have
 * accepted invalid ones, which must survive an import.
 * @throws with the cause and its location if the schema is invalid or exceeds a limit
 */
export function canonicalText(source: SchemaSource, normalize: boolean, isNew = true): string {
  return formats[source.type].canonical(source, normalize, isNew)
}

/**
 * Why data that was written with `writer` cannot be read with `reader`: at most 20 sentences, and none if it can.
 * @throws if a schema is invalid, or the comparison exceeds `stepsMax`
 */
export function incompatibilities(reader: SchemaSource, writer: SchemaSource): string[] {
  if (reader.type !== writer.type)
    return [`The reader's schema is ${reader.type}, but the writer's is ${writer.type}.`]
  return formats[reader.type].compare(reader, writer)
}

/** The base64 `FileDescriptorProto` of a Protobuf schema. @throws if the schema is invalid */
export function serializedDescriptor(source: SchemaSource): string {
  if (source.type !== 'PROTOBUF')
    throw new Error(`a schema of type ${source.type} has no descriptor`)
  return serializeProtobuf(source)
}
