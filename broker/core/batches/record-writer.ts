// Encodes the uncompressed records of a Kafka batch; see wire/kafka/kafka-records.ts for the layout.

import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { noBytes } from '../../../wire/batches/body-scan.ts'

/** Appends records to a growing buffer. */
export class RecordWriter {
  private bytes = Buffer.allocUnsafe(4096)
  private at = 0

  constructor(bytesExpected = 0) {
    if (bytesExpected > this.bytes.length) this.bytes = Buffer.allocUnsafe(bytesExpected)
  }

  /** `timestampDelta` may be negative. */
  add(record: BatchRecord, timestampDelta: number): void {
    const { key, value, headers, offsetDelta } = record
    const encodedHeaders = headers.map(
      ([name, headerValue]) => [name === '' ? noBytes : Buffer.from(name), headerValue] as const,
    )
    let length = 1 + varintBytes(timestampDelta) + varintBytes(offsetDelta)
    length += fieldBytes(key) + fieldBytes(value) + varintBytes(encodedHeaders.length)
    for (const [name, headerValue] of encodedHeaders)
      length += fieldBytes(name) + fieldBytes(headerValue)
    this.reserve(length + 5)
    this.varint(length)
    this.bytes[this.at++] = 0
    this.varint(timestampDelta)
    this.varint(offsetDelta)
    this.field(key)
    this.field(value)
    this.varint(encodedHeaders.length)
    for (const [name, headerValue] of encodedHeaders) {
      this.field(name)
      this.field(headerValue)
    }
  }

  /** Encodes a header on its own, for {@link addWithHeaders} of another writer. */
  addHeader(name: string, value: Uint8Array): void {
    const encodedName = name === '' ? noBytes : Buffer.from(name)
    this.reserve(fieldBytes(encodedName) + fieldBytes(value))
    this.field(encodedName)
    this.field(value)
  }

  /** Adds a record whose `count` headers are already encoded. */
  addWithHeaders(
    { key, value, offsetDelta }: BatchRecord,
    timestampDelta: number,
    { count, encoded }: { readonly count: number; readonly encoded: Uint8Array },
  ): void {
    const rest = new RecordWriter(fieldBytes(key) + fieldBytes(value) + encoded.length + 10)
    rest.varint(offsetDelta)
    rest.field(key)
    rest.field(value)
    rest.varint(count)
    rest.bytes.set(encoded, rest.at)
    this.addEncoded(timestampDelta, rest.bytes.subarray(0, rest.at + encoded.length))
  }

  /** Adds a record of which all that follows the offset is already encoded. */
  addAt(offsetDelta: number, timestampDelta: number, fields: Uint8Array): void {
    const length = 1 + varintBytes(timestampDelta) + varintBytes(offsetDelta) + fields.length
    this.reserve(length + 5)
    this.varint(length)
    this.bytes[this.at++] = 0
    this.varint(timestampDelta)
    this.varint(offsetDelta)
    this.bytes.set(fields, this.at)
    this.at += fields.length
  }

  /** Adds a record of which all that follows the timestamp is already encoded. */
  addEncoded(timestampDelta: number, rest: Uint8Array): void {
    const length = 1 + varintBytes(timestampDelta) + rest.length
    this.reserve(length + 5)
    this.varint(length)
    this.bytes[this.at++] = 0
    this.varint(timestampDelta)
    this.bytes.set(rest, this.at)
    this.at += rest.length
  }

  done(): Uint8Array {
    return this.bytes.subarray(0, this.at)
  }

  private reserve(length: number): void {
    if (this.at + length <= this.bytes.length) return
    const grown = Buffer.allocUnsafe(Math.max(2 * this.bytes.length, this.at + length))
    grown.set(this.done())
    this.bytes = grown
  }

  private field(value: Uint8Array | null): void {
    this.varint(value?.length ?? -1)
    if (value === null) return
    this.bytes.set(value, this.at)
    this.at += value.length
  }

  private varint(value: number): void {
    let rest = zigzag(value)
    for (; rest >= 128; rest = Math.floor(rest / 128)) this.bytes[this.at++] = (rest % 128) | 0x80
    this.bytes[this.at++] = rest
  }
}

function zigzag(value: number): number {
  return value < 0 ? -2 * value - 1 : 2 * value
}

function varintBytes(value: number): number {
  let size = 1
  for (let rest = zigzag(value); rest >= 128; rest = Math.floor(rest / 128)) size++
  return size
}

function fieldBytes(value: Uint8Array | null): number {
  return value === null ? 1 : varintBytes(value.length) + value.length
}
