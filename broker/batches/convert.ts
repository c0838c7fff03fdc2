// Converts batches between the native (Logloom) format and Kafka's, for consumers that support only one of them.
// Records and offsets are preserved. Producer fields are dropped, since consumers do not need them.

import { allocate, compress } from '#platform'
import {
  type BatchProducer,
  type BatchRecord,
  compressBatch,
  verifyBatch,
} from '../../wire/batches/batch.ts'
import { corrupt } from '../../wire/batches/batch-body.ts'
import { BatchBuilder } from '../../wire/batches/batch-builder.ts'
import { crc32c } from '../../wire/bytes/crc32c.ts'
import {
  at,
  attribute,
  type KafkaCodec,
  kafkaCodecs,
  kafkaHeaderBytes,
  type StoredHeader,
} from '../../wire/kafka/kafka-batch.ts'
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

/**
 * Converts any batch to a native one, with gzip or uncompressed. `stored` may change once the call has returned.
 * @throws BATCH_CORRUPT
 */
export async function toNative(stored: Uint8Array): Promise<Uint8Array> {
  const { codec } = readStoredHeader(stored)
  const batch = await rebuild(new Uint8Array(stored))
  const level = gzipLevel(codec, batch.length)
  if (level !== undefined) return compressBatch(batch, 'gzip', level)
  // The builder's buffer is much larger than a small batch, and the converter's cache counts only the batch.
  return batch.length < gzipBytesMin ? batch.slice() : batch
}

/**
 * Builds an uncompressed native batch from the records whose offset deltas are in `kept` (default: all), preserving
 * their offsets. At least one record MUST remain.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC
 */
export async function rebuild(
  stored: Uint8Array,
  kept?: ReadonlySet<number>,
  producer?: BatchProducer,
): Promise<Uint8Array> {
  const { baseTimestamp, count, span } = readStoredHeader(stored)
  const isSparse = kept !== undefined || span !== count
  const build = async (from: number): Promise<Uint8Array | undefined> => {
    const builder = new BatchBuilder({
      bytesMax: Number.MAX_SAFE_INTEGER,
      now: 0,
      baseTimestamp: from,
    })
    let isOlder = false
    const visit = (record: BatchRecord): boolean => {
      const { offsetDelta } = record
      if (kept?.has(offsetDelta) === false) return true
      isOlder = !builder.tryAppend(record, isSparse ? offsetDelta : undefined)
      return !isOlder && builder.count !== kept?.size
    }
    await walkStored(stored, { from: 0, recordBytesMax: Number.MAX_SAFE_INTEGER, visit })
    return isOlder ? undefined : builder.build(producer, isSparse ? span : undefined)
  }
  // Some Kafka clients send records with timestamps before the base timestamp.
  return (
    (await build(baseTimestamp)) ??
    (await build(0)) ??
    corrupt('none of its records can be converted')
  )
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
  const { baseTimestamp, count } = header
  const writer = new RecordWriter(stored.length + 4 * count)
  await walkStored(stored, {
    from: 0,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: record => {
      writer.add(record, record.timestamp - baseTimestamp)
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
