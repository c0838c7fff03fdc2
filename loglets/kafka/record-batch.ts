// Entries as Kafka record batches (`wire/kafka/kafka-batch.ts`): one record without a key for each entry.
//
// A seal is a record without a value whose timestamp is `sealTimestamp`. Kafka's time index then finds the first seal
// without a read: it is the first record that is not older than that.

import { crc32c } from '../../wire/bytes/crc32c.ts'
import { viewOf } from '../../wire/bytes/view.ts'
import { KafkaWriter } from '../../wire/kafka/codec/writer.ts'
import { withDecompressed } from '../../wire/kafka/decompressors.ts'
import { at, attribute, i64, kafkaCodecs, kafkaHeaderBytes } from '../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../wire/kafka/kafka-records.ts'
import type { Entry } from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import { permanentError } from './errors.ts'

/** The timestamp that marks a seal. It is in the year 6429. */
export const sealTimestamp = 2 ** 47

/** Identifies a batch of an idempotent producer. */
export interface BatchId {
  readonly producerId: number
  readonly producerEpoch: number
  readonly sequence: number
}

/** Consecutive records from a Fetch response. */
export interface Records {
  /** The offset of the first value. */
  readonly from: number
  /** Views of the response. */
  readonly values: readonly (Uint8Array | null)[]
  /** The offset of the first seal among them. */
  readonly seal: number | undefined
  /** The memory that the views retain. */
  readonly bytes: number
}

const noProducer: BatchId = { producerId: -1, producerEpoch: -1, sequence: -1 }
/** The batch length counts the bytes after this many. */
const lengthEnd = at.leaderEpoch

/** Returns the batch in chunks. Large buffers of the entries are not copied. */
export function encodeBatch(
  values: readonly (Entry | null)[],
  timestamp: number,
  { producerId, producerEpoch, sequence } = noProducer,
): readonly Uint8Array[] {
  const writer = new KafkaWriter(0, false)
  writer.int16(0)
  writer.int32(values.length - 1)
  writer.int64(timestamp)
  writer.int64(timestamp)
  writer.int64(producerId)
  writer.int16(producerEpoch)
  writer.int32(sequence)
  writer.int32(values.length)
  values.forEach((value, delta) => {
    const bytes = value === null ? 0 : entryBytes(value)
    const length = zigzag(value === null ? -1 : bytes)
    writer.uvarint(zigzag(4 + varintBytes(zigzag(delta)) + varintBytes(length) + bytes))
    // No attributes, and no timestamp delta.
    writer.int16(0)
    writer.uvarint(zigzag(delta))
    // A topic that someone has made compacted rejects records without a key, and must still be sealed.
    writer.uvarint(zigzag(value === null ? 0 : -1))
    writer.uvarint(length)
    for (const buffer of value ?? []) writer.raw(buffer)
    // No headers.
    writer.int8(0)
  })
  const chunks = writer.chunks()
  const prefix = new Uint8Array(at.attributes)
  const view = viewOf(prefix)
  view.setInt32(at.length, prefix.length - lengthEnd + writer.length)
  view.setInt32(at.leaderEpoch, -1)
  view.setInt8(at.magic, 2)
  view.setUint32(
    at.crc,
    chunks.reduce((crc, chunk) => crc32c(chunk, crc), 0),
  )
  return [prefix, ...chunks]
}

/**
 * Decodes batches up to the first one that is incomplete or corrupt, or that skips an offset. If the first batch is
 * corrupt, there are no values.
 */
export async function decodeBatches(bytes: Uint8Array): Promise<Records> {
  const values: (Uint8Array | null)[] = []
  let from = 0
  let seal: number | undefined
  let retained = bytes.buffer.byteLength
  for (let rest = bytes; rest.length >= kafkaHeaderBytes; ) {
    const view = viewOf(rest)
    const end = lengthEnd + view.getInt32(at.length)
    if (end < kafkaHeaderBytes || end > rest.length) break
    if (view.getUint32(at.crc) !== crc32c(rest.subarray(at.attributes, end))) break
    const base = i64(view, at.baseOffset)
    const count = view.getInt32(at.count)
    const codec = kafkaCodecs[view.getInt16(at.attributes) & attribute.codec]
    if (values.length === 0) from = base
    const isDense = base === from + values.length && count === view.getInt32(at.lastOffsetDelta) + 1
    if (!isDense || codec === undefined) break
    let body = rest.subarray(kafkaHeaderBytes, end)
    if (codec !== 'none') {
      // Someone has set `compression.type` on the topic. One such batch at a time bounds the memory.
      if (values.length > 0) break
      body = await withDecompressed(codec, body, async output => new Uint8Array(output))
      retained += body.length
    }
    if (i64(view, at.maxTimestamp) >= sealTimestamp) seal ??= base
    readValues(body, count, values)
    rest = rest.subarray(end)
  }
  return { from, values, seal, bytes: retained }
}

function readValues(body: Uint8Array, count: number, values: (Uint8Array | null)[]): void {
  const fail = (reason: string): never => {
    throw permanentError(`Kafka returned a malformed batch: ${reason}`)
  }
  const input = new VarintReader(body, fail)
  for (let i = 0; i < count; i++) {
    const end = input.varint() + input.at
    // Skips the attributes, the timestamp delta, the offset delta and the key.
    input.at++
    input.varint()
    input.varint()
    const keyBytes = Math.max(0, input.varint())
    input.at += keyBytes
    const length = input.varint()
    if (input.at + Math.max(0, length) > end || end > body.length)
      fail(`record ${i} has an invalid length`)
    values.push(length < 0 ? null : input.bytes.subarray(input.at, input.at + length))
    input.at = end
  }
}

const zigzag = (value: number): number => (value << 1) ^ (value >> 31)

const varintBytes = (value: number): number => Math.ceil((32 - Math.clz32(value | 1)) / 7)
