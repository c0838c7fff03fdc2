// Converts batches between the native (Logloom) format and Kafka's, for consumers that support only one of them.
// Records and offsets are preserved. Producer fields are dropped, since consumers do not need them.

import { allocate, compress } from '#platform'
import { type BatchRecord, compressBatch, verifyBatch } from '../../../wire/batches/batch.ts'
import { BatchBuilder, unlimited } from '../../../wire/batches/batch-builder.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import {
  at,
  attribute,
  type KafkaCodec,
  kafkaCodecs,
  kafkaHeaderBytes,
  type StoredHeader,
} from '../../../wire/kafka/kafka-batch.ts'
import { type BatchPart, walkPart } from './batch-part.ts'
import { decompressNative } from './decompress-stored.ts'
import { RecordWriter } from './record-writer.ts'
import { readStoredHeader, walkStored } from './stored-batch.ts'
import { transcode } from './transcode.ts'

/** Smaller bodies are sent uncompressed, because a call to zlib costs about 0.1 ms whatever the size. */
const gzipBytesMin = 2 << 10
/** Larger bodies get the default level, so that they stay within the message size limits of clients. */
const fastGzipBytesMax = 4 << 20
/** Larger bodies are decompressed in the thread pool. */
const syncDecompressBytesMax = 256 << 10

/**
 * The gzip level for a converted body, or undefined to send it uncompressed. A producer's choice to compress is kept
 * for the sake of slow links, with gzip because all consumers support it. The Fetch version does not show support for
 * zstd: kafkajs sends version 11 without that codec. Level 1 takes half the time of the default level, for 10 to 20%
 * more bytes.
 */
export function gzipLevel(original: KafkaCodec, bodyBytes: number): number | undefined {
  if (original === 'none' || bodyBytes < gzipBytesMin) return undefined
  return bodyBytes <= fastGzipBytesMax ? 1 : 6
}

/** A part of a stored batch in the native format. The base offset of its batch is the start of the part. */
export interface NativePart extends BatchPart {
  /** Undefined if the part has no readable record. */
  readonly batch: Uint8Array | undefined
  readonly count: number
}

/**
 * Converts the part of any batch that starts at offset delta `from`, with gzip or uncompressed. An ordinary batch has
 * only one part.
 * @param isSigned whether the reader accepts times before 1970, which otherwise become 0
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC
 */
export async function toNative(
  stored: Uint8Array,
  from = 0,
  isSigned = false,
): Promise<NativePart> {
  const { baseTimestamp, codec, count, span } = readStoredHeader(stored)
  const isSparse = span !== count
  let builder = new BatchBuilder({ ...unlimited, now: 0, baseTimestamp })
  let isComplete = true
  let [min, max] = [0, 0]
  const append = (record: BatchRecord): void => {
    min = Math.min(min, record.timestamp)
    max = Math.max(max, record.timestamp)
    isComplete &&= record.timestamp >= 0 && tryAppend(record)
  }
  const tryAppend = (record: BatchRecord): boolean =>
    builder.tryAppend(record, isSparse ? record.offsetDelta - from : undefined)
  let part = await walkPart(stored, from, append)
  // Some Kafka clients send records with timestamps before the base timestamp.
  if (!isComplete) {
    const base = Math.max(min, earliestTimestamp(max, isSigned))
    builder = new BatchBuilder({ ...unlimited, now: 0, baseTimestamp: base })
    part = await walkPart(stored, from, record => void tryAppend(notBefore(base, record)))
  }
  if (builder.count === 0) return { ...part, batch: undefined, count: 0 }
  const plain = builder.build(undefined, isSparse ? part.next - from : undefined)
  const level = gzipLevel(codec, plain.length)
  // The builder's buffer is much larger than a small batch, and the converter's cache counts only the batch.
  const fitted = plain.length < gzipBytesMin ? plain.slice() : plain
  const batch = level === undefined ? fitted : await compressBatch(plain, 'gzip', level)
  return { ...part, batch, count: builder.count }
}

/** The earliest timestamp that a native batch can hold together with `max`, since its deltas are safe integers. */
export function earliestTimestamp(max: number, isSigned: boolean): number {
  return isSigned ? Math.min(0, max - Number.MAX_SAFE_INTEGER) : 0
}

export function notBefore(timestamp: number, record: BatchRecord): BatchRecord {
  return record.timestamp < timestamp ? { ...record, timestamp } : record
}

/**
 * Converts a native batch to a Kafka batch with base offset 0. `stored` may change once the call has returned.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC
 */
export async function toKafka(stored: Uint8Array): Promise<Uint8Array> {
  const header = verifyBatch(stored)
  const plain = header.rawLength <= syncDecompressBytesMax ? decompressNative(stored) : stored
  const transcoded = transcode(plain)
  if (transcoded === undefined) return reencode(new Uint8Array(stored))
  const batch = allocate(transcoded.length)
  batch.set(transcoded)
  return header.codec === 'none' ? batch : compressRecords(batch.subarray(kafkaHeaderBytes), header)
}

/** The general form of {@link toKafka}, which decodes each record. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export async function reencode(stored: Uint8Array): Promise<Uint8Array> {
  const header = readStoredHeader(stored)
  const { baseTimestamp } = header
  const writer = new RecordWriter(stored.length + 4 * header.count)
  let headers: RecordWriter | undefined
  await walkStored(stored, {
    from: 0,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: record => {
      writer.add(record, record.timestamp - baseTimestamp)
      return true
    },
    visitHeader: (name, value) => (headers ??= new RecordWriter()).addHeader(name, value),
    visitWithoutHeaders: (record, count) => {
      const encoded = (headers as RecordWriter).done()
      headers = undefined
      writer.addWithHeaders(record, record.timestamp - baseTimestamp, { count, encoded })
      return true
    },
  })
  return compressRecords(writer.done(), header)
}

/** Builds the Kafka batch for the encoded records of a stored one. See {@link gzipLevel} for its codec. */
async function compressRecords(plain: Uint8Array, header: StoredHeader): Promise<Uint8Array> {
  const { baseTimestamp, codec, count, maxTimestamp, span } = header
  const level = gzipLevel(codec, plain.length)
  return kafkaBatch(level === undefined ? plain : await compress('gzip', plain, level), {
    attributes: kafkaCodecs.indexOf(level === undefined ? 'none' : 'gzip'),
    span,
    count,
    baseTimestamp,
    maxTimestamp,
  })
}

export interface KafkaBatchFields {
  readonly attributes: number
  /** Number of offsets that the batch covers, at most 2^31. */
  readonly span: number
  readonly count: number
  readonly baseTimestamp: number
  readonly maxTimestamp: number
}

/** Wraps encoded records in a Kafka batch header without a producer. */
export function kafkaBatch(records: Uint8Array, fields: KafkaBatchFields): Uint8Array {
  const { attributes, baseTimestamp, count, maxTimestamp, span } = fields
  const batch = Buffer.alloc(kafkaHeaderBytes + records.length)
  batch.writeInt32BE(batch.length - 12, at.length)
  batch.writeInt8(2, at.magic)
  batch.writeInt16BE(attributes, at.attributes)
  batch.writeInt32BE(span - 1, at.lastOffsetDelta)
  batch.writeBigInt64BE(BigInt(baseTimestamp), at.baseTimestamp)
  batch.writeBigInt64BE(BigInt(maxTimestamp), at.maxTimestamp)
  batch.writeBigInt64BE(-1n, at.producerId)
  batch.writeInt16BE(-1, at.producerEpoch)
  batch.writeInt32BE(-1, at.baseSequence)
  batch.writeInt32BE(count, at.count)
  batch.set(records, kafkaHeaderBytes)
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
  return batch
}

/** The maximum number of offsets that one Kafka batch can cover. */
export const kafkaSpanMax = 2 ** 31

/**
 * A synthetic control batch (a commit marker) that covers `span` empty offsets. It advances the consumer's position,
 * which would otherwise be stuck if no batch follows.
 */
export function fillerBatch(span: number, timestamp: number): Uint8Array {
  const writer = new RecordWriter()
  // Key: version 0, type 1 (commit). Value: version 0, coordinator epoch.
  const key = Uint8Array.of(0, 0, 0, 1)
  writer.add({ offsetDelta: span - 1, timestamp, key, value: new Uint8Array(6), headers: [] }, 0)
  const batch = kafkaBatch(writer.done(), {
    attributes: attribute.transactional | attribute.control,
    span,
    count: 1,
    baseTimestamp: timestamp,
    maxTimestamp: timestamp,
  }) as Buffer
  // Some clients look up the marker's producer, so use an id that is never assigned.
  batch.writeBigInt64BE(0n, at.producerId)
  batch.writeInt16BE(0, at.producerEpoch)
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
  return batch
}
