// The message formats 0 and 1, which Kafka before 4.0 serves for data that was written before 0.11, or with
// `message.format.version`:
//
//   0 i64 offset   8 i32 length   12 u32 CRC-32   16 i8 magic   17 i8 attributes   [i64 timestamp]   key   value
//
// The value of a compressed message is a list of messages. In format 1, their offsets are relative, and the wrapper has
// the offset of the last one.

import { corrupt } from '../../../wire/batches/batch-body.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { getI32, getU32, readI64 } from '../../../wire/bytes/u64.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import { at, attribute, kafkaCodecs } from '../../../wire/kafka/kafka-batch.ts'

export interface LegacyRecord {
  readonly offset: number
  /** -1 in format 0. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
}

export interface LegacyMessage {
  /** The codec and the timestamp type have the same bits as in a batch. */
  readonly attributes: number
  readonly records: readonly LegacyRecord[]
}

const crcAt = 12
const attributesAt = 17

/** @throws BATCH_CORRUPT */
export async function readLegacyMessage(bytes: Uint8Array): Promise<LegacyMessage> {
  const wrapper = readRecord(bytes)
  const attributes = bytes[attributesAt] as number
  const codec = kafkaCodecs[attributes & attribute.codec] ?? corrupt('unknown codec')
  if (codec === 'none') return { attributes, records: [wrapper] }
  const compressed = wrapper.value ?? corrupt('a compressed message has no value')
  const body = await withDecompressed(codec, compressed, async output => new Uint8Array(output))
  const inner: LegacyRecord[] = []
  for (let start = 0; start < body.length; ) {
    const end = start + crcAt + getI32(body, start + at.length)
    if (end <= start + attributesAt || end > body.length) corrupt('a message has an invalid length')
    inner.push(readRecord(body.subarray(start, end)))
    start = end
  }
  const base = wrapper.offset - (inner.at(-1)?.offset ?? 0)
  const isAppendTime = (attributes & attribute.logAppendTime) !== 0
  const records = inner.map(record => ({
    ...record,
    offset: base + record.offset,
    timestamp: (isAppendTime ? wrapper : record).timestamp,
  }))
  return { attributes, records }
}

function readRecord(bytes: Uint8Array): LegacyRecord {
  const offset = readI64(bytes, at.baseOffset)
  if (getU32(bytes, crcAt) !== crc32(bytes.subarray(at.magic)))
    corrupt(`the message at offset ${offset} has a wrong CRC`)
  const hasTimestamp = bytes[at.magic] === 1
  let position = attributesAt + (hasTimestamp ? 9 : 1)
  const field = (): Uint8Array | null => {
    const [length, start] = [getI32(bytes, position), position + 4]
    position = start + Math.max(0, length)
    if (position > bytes.length) corrupt(`the message at offset ${offset} is truncated`)
    return length < 0 ? null : bytes.subarray(start, position)
  }
  const timestamp = hasTimestamp ? readI64(bytes, attributesAt + 1) : -1
  return { offset, timestamp, key: field(), value: field() }
}
