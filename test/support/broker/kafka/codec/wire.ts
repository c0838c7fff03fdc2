// The client side of the codec, which the broker does not need.

import type { RequestHeader } from '../../../../../wire/kafka/codec/api.ts'
import { KafkaWriter } from '../../../../../wire/kafka/codec/writer.ts'
import type { AnyApi } from './schemas.ts'

/** Encodes a request without its length prefix. */
export function requestBytes(api: AnyApi, header: RequestHeader, request: unknown): Uint8Array {
  const start = new KafkaWriter(header.version, false)
  start.int16(header.key)
  start.int16(header.version)
  start.int32(header.correlationId)
  // The client id has an int16 length in all versions.
  start.string(header.clientId)
  const body = new KafkaWriter(header.version, header.version >= api.flexibleFrom)
  // An unknown tagged field.
  if (body.flexible)
    for (const byte of [1, 0x90, 0x4e, 2, 7, 7]) body.int8(byte - 256 * (byte >> 7))
  api.request.write(body, request)
  return Buffer.concat([...start.chunks(), ...body.chunks()])
}

/** Records are read as one buffer but written as a list of chunks. */
export function writable(api: AnyApi, response: unknown): unknown {
  if (api.name !== 'Fetch' && api.name !== 'ShareFetch') return response
  const { topics, ...rest } = response as { topics: { partitions: { records: Uint8Array }[] }[] }
  return {
    ...rest,
    topics: topics.map(topic => ({
      ...topic,
      partitions: topic.partitions.map(partition => ({
        ...partition,
        records: [partition.records.subarray(0, 3), partition.records.subarray(3)],
      })),
    })),
  }
}
