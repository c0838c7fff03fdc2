// A stored Kafka batch: the producer's original bytes after a short Logloom header (see docs/reference/kafka.md).
//
//   0 u8 0xB1   1 u8 2   2 u16 zero   4 u32 CRC-32 of the rest   8 the Kafka batch:
//   0 i64 base offset   8 i32 length of the rest   12 i32 leader epoch   16 i8 2   17 u32 CRC-32C of the rest
//   21 i16 attributes   23 i32 last offset delta   27 i64 base timestamp   35 i64 max timestamp
//   43 i64 producer id   51 i16 epoch   53 i32 base sequence   57 i32 record count   61 records …
//
// The broker sets the base offset and the leader epoch when it serves the batch; the CRC-32C does not cover them.

import type { BatchHeader } from '../batches/batch.ts'
import { corrupt } from '../batches/batch-body.ts'
import { crc32 } from '../bytes/crc32.ts'
import { getI32, getU32, getU64, readI64 } from '../bytes/u64.ts'
import { isKafkaBatch, type KafkaCodec, kafkaCodecs } from './batch-format.ts'

export { isKafkaBatch, type KafkaCodec, kafkaCodecs, kafkaVersion } from './batch-format.ts'

/** Size of Logloom's header before the Kafka batch. */
export const wrapperBytes = 8
export const kafkaHeaderBytes = 61

/** Offsets of the fields, from the first byte of the Kafka batch. */
export const at = {
  baseOffset: 0,
  length: 8,
  leaderEpoch: 12,
  magic: 16,
  crc: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  baseTimestamp: 27,
  maxTimestamp: 35,
  producerId: 43,
  producerEpoch: 51,
  baseSequence: 53,
  count: 57,
} as const

export const attribute = {
  codec: 7,
  logAppendTime: 8,
  transactional: 16,
  control: 32,
  deleteHorizon: 64,
} as const

/** The header fields of a stored batch, in a common form for both formats. */
export interface StoredHeader
  extends Pick<
    BatchHeader,
    | 'keyed'
    | 'count'
    | 'span'
    | 'baseSequence'
    | 'baseTimestamp'
    | 'maxTimestamp'
    | 'producerId'
    | 'producerEpoch'
  > {
  readonly codec: KafkaCodec
  /** Set for a batch in Kafka's format; its producer follows Kafka's rules. */
  readonly kafka?: {
    readonly transactional: boolean
    /** LogAppendTime: all records have the batch's max timestamp, the time when the broker accepted them. */
    readonly appendTime: boolean
  }
}

/** The codec of a stored Kafka batch whose header was already validated. */
export function kafkaCodecOf(stored: Uint8Array): KafkaCodec {
  const id = (stored[wrapperBytes + at.attributes + 1] as number) & attribute.codec
  return kafkaCodecs[id] as KafkaCodec
}

/** Parses the header of a stored batch without checking the CRC or the records. @throws BATCH_CORRUPT */
export function readKafkaHeader(stored: Uint8Array): StoredHeader {
  const bytes = stored.length - wrapperBytes
  if (bytes < kafkaHeaderBytes) corrupt(`${bytes} bytes are too few for a Kafka batch header`)
  const magic = int32At(stored, at.magic) >> 24
  if (magic !== 2) corrupt(`magic ${magic} is not 2`)
  const length = int32At(stored, at.length)
  if (length !== bytes - 12) corrupt(`batch length is ${length}, but ${bytes - 12} bytes follow`)
  const attributes = int32At(stored, at.attributes) >> 16
  const codec = kafkaCodecs[attributes & attribute.codec]
  if (codec === undefined) corrupt(`unknown codec ${attributes & attribute.codec}`)
  const count = int32At(stored, at.count)
  const span = int32At(stored, at.lastOffsetDelta) + 1
  if (count < 1 || span < count) corrupt(`${count} records in ${span} offsets`)
  const producerId = int64At(stored, at.producerId)
  const hasProducer = producerId >= 0
  const appendTime = (attributes & attribute.logAppendTime) !== 0
  const latest = Math.max(0, int64At(stored, at.maxTimestamp))
  const baseTimestamp = appendTime ? latest : Math.max(0, int64At(stored, at.baseTimestamp))
  return {
    codec,
    keyed: false,
    count,
    span,
    baseTimestamp,
    maxTimestamp: Math.max(baseTimestamp, latest),
    // Logloom uses 0 for batches without a producer.
    producerId: hasProducer ? producerId : 0,
    producerEpoch: hasProducer ? int32At(stored, at.producerEpoch) >> 16 : 0,
    baseSequence: hasProducer ? int32At(stored, at.baseSequence) : 0,
    kafka: { appendTime, transactional: (attributes & attribute.transactional) !== 0 },
  }
}

/** Reads a field of a stored batch. A DataView would cost more than parsing the whole header. */
const int32At = (stored: Uint8Array, field: number): number => getI32(stored, wrapperBytes + field)
const int64At = (stored: Uint8Array, field: number): number => readI64(stored, wrapperBytes + field)

/** Checks the header and the CRC-32, which also covers the batch's own CRC-32C. @throws BATCH_CORRUPT */
export function verifyKafkaBatch(stored: Uint8Array): StoredHeader {
  if (stored.length > wrapperBytes && !matchesCrc(stored))
    corrupt('CRC-32 mismatch in a Kafka batch')
  return readKafkaHeader(stored)
}

/** Whether `bytes[from, to)` is a stored Kafka batch with a correct CRC. Does not parse the header. */
export function isIntactKafkaBatch(bytes: Uint8Array, from = 0, to = bytes.length): boolean {
  const hasHeader = isKafkaBatch(bytes, from) && to - from >= wrapperBytes + kafkaHeaderBytes
  return hasHeader && matchesCrc(bytes, from, to)
}

/** Runs for each batch that is read from the log, so it allocates no DataView. */
function matchesCrc(bytes: Uint8Array, from = 0, to = bytes.length): boolean {
  return getU32(bytes, from + 4) === crc32(bytes.subarray(from + wrapperBytes, to))
}

/** The records of a Kafka batch, still compressed. */
export function recordsOf(stored: Uint8Array): Uint8Array {
  return stored.subarray(wrapperBytes + kafkaHeaderBytes)
}

/** The producer id of a transactional batch, or undefined for other batches. Reads only the header. */
export function transactionalProducerOf(stored: Uint8Array): number | undefined {
  if (!isKafkaBatch(stored) || stored.length < wrapperBytes + kafkaHeaderBytes) return undefined
  const view = new DataView(stored.buffer, stored.byteOffset + wrapperBytes, kafkaHeaderBytes)
  const isTransactional = (view.getInt16(at.attributes) & attribute.transactional) !== 0
  return isTransactional ? i64(view, at.producerId) : undefined
}

/** The base and max timestamps as the producer wrote them, -1 if unset. Reads only the header. */
export function declaredTimestamps(stored: Uint8Array): {
  readonly base: number
  readonly max: number
} {
  const view = new DataView(stored.buffer, stored.byteOffset + wrapperBytes, kafkaHeaderBytes)
  return { base: i64(view, at.baseTimestamp), max: i64(view, at.maxTimestamp) }
}

/** Reads an int64 as a number, which is exact for all accepted values. */
export function i64(view: DataView, offset: number): number {
  return view.getUint8(offset) < 128
    ? getU64(view, offset)
    : view.getInt32(offset) * 2 ** 32 + view.getUint32(offset + 4)
}
