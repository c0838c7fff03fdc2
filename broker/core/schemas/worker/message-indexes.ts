// Finds the message type of a Protobuf payload.
//
//   payload = count · index × count · message     (zigzag varints; a count of 0 stands for the first message)
//
// Confluent's Java serializer counts the messages that the registered text declares. Other serializers count those of
// the generated code, which also has an entry message for each `map<…>` field.
//
// `@kafkajs/confluent-schema-registry` writes no indexes, and by default the first message.

import type { DescFile, DescMessage } from '@bufbuild/protobuf'
import type { DescriptorProto } from '@bufbuild/protobuf/wkt'
import { AvroReader } from './avro-reader.ts'
import { implicitEntries } from './proto-text.ts'
import { matchesType } from './protobuf-check.ts'

interface TypedMessage {
  readonly type: DescMessage
  readonly bytes: Buffer
}

/** @throws if the indexes select no message, or different ones for the two kinds of serializers that both fit */
export function readMessage(file: DescFile, payload: Buffer): TypedMessage {
  try {
    return readIndexed(file, payload)
  } catch (error) {
    // A message starts with a tag, which is not a plausible count: it would be negative, or at least 4.
    const [first] = file.messages
    if (first === undefined || !matchesType(first, payload)) throw error
    return { type: first, bytes: payload }
  }
}

function readIndexed(file: DescFile, payload: Buffer): TypedMessage {
  const input = new AvroReader(payload)
  const indexes: number[] = []
  const count = Number(input.long())
  for (let i = 0; i < count; i++) indexes.push(Number(input.long()))
  if (count === 0) indexes.push(0)
  const bytes = input.bytes(input.remaining)
  const declared = messageAt(file, indexes, type => !implicitEntries.has(type))
  const generated = indexes.length > 1 ? messageAt(file, indexes, () => true) : undefined
  const type = declared ?? generated
  if (type === undefined) throw new Error('its message indexes select no message of the schema')
  if (generated === undefined || generated === type) return { type, bytes }
  const [only, other] = [type, generated].filter(each => matchesType(each, bytes))
  if (only !== undefined && other === undefined) return { type: only, bytes }
  throw new Error(
    `its message indexes select ${type.name} or ${generated.name}, depending on the serializer: ` +
      'declare the map fields after the nested messages',
  )
}

function messageAt(
  file: DescFile,
  indexes: readonly number[],
  isCounted: (type: DescriptorProto) => boolean,
): DescMessage | undefined {
  let type: DescMessage | undefined
  for (const index of indexes) {
    const counted = (type?.proto.nestedType ?? file.proto.messageType).filter(isCounted)
    // These exclude entry messages. A serializer that selects one did not count them.
    const nested = type?.nestedMessages ?? file.messages
    type = nested.find(({ proto }) => proto === counted[index]) ?? nested[index]
    if (type === undefined) break
  }
  return type
}
