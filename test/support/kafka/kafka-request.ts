// Encodes Kafka requests for tests that write to a raw socket.

import type { AnyApi } from '../broker/kafka/codec/schemas.ts'
import { requestBytes } from '../broker/kafka/codec/wire.ts'

/** Prefixes the bytes with their length, or with a `declared` one. */
export function kafkaFrame(bytes: Uint8Array, declared = bytes.length): Buffer {
  const size = Buffer.alloc(4)
  size.writeInt32BE(declared)
  return Buffer.concat([size, bytes])
}

/** `api`: one of wire/kafka/messages. */
export function kafkaRequest(api: object, version: number, request: unknown): Buffer {
  const { key } = api as AnyApi
  const header = { key, version, correlationId: 7, clientId: 'x' }
  return kafkaFrame(requestBytes(api as AnyApi, header, request))
}
