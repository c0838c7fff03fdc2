// Format-independent access to stored batches, which are either native (protocol.md 4.1) or Kafka batches
// (wire/kafka). Code that stores, relocates, compacts or reads batches uses this module.

import {
  type BatchRecord,
  batchMagic,
  checkBatch,
  decodeBatchSync,
  readBatchHeader,
  verifyBatch,
  walkBatch,
} from '../../../wire/batches/batch.ts'
import type { RecordWalk } from '../../../wire/batches/body-scan.ts'
import { combineBytesMin, combineCrc, crc32, rememberCrc } from '../../../wire/bytes/crc32.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { getU64, putU32 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { OutputLimit } from '../../../wire/kafka/decompress.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import type { StoredHeader } from '../../../wire/kafka/kafka-batch.ts'
import {
  at,
  attribute,
  declaredTimestamps,
  isKafkaBatch,
  type KafkaCodec,
  kafkaCodecs,
  kafkaHeaderBytes,
  kafkaVersion,
  readKafkaHeader,
  recordsOf,
  verifyKafkaBatch,
  wrapperBytes,
} from '../../../wire/kafka/kafka-batch.ts'
import { decodeRecords, walkRecords } from '../../../wire/kafka/kafka-records.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { declaredRawBytes, walkLargeBody } from './large-body.ts'

/** Neither CRC nor records are checked. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function readStoredHeader(batch: Uint8Array): StoredHeader {
  return isKafkaBatch(batch) ? readKafkaHeader(batch) : readBatchHeader(batch)
}

/** Checks header, CRC and the limit `bytesMax`. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC, MESSAGE_TOO_LARGE */
export function checkStored(
  batch: Uint8Array,
  options: { readonly bytesMax: number },
): StoredHeader {
  if (!isKafkaBatch(batch)) return checkBatch(batch, options)
  const { bytesMax } = options
  if (batch.length > bytesMax)
    throw new LogloomError(
      'MESSAGE_TOO_LARGE',
      `the batch has ${batch.length} bytes, the limit is ${bytesMax} (max.message.bytes)`,
      { limit: bytesMax, actual: batch.length },
    )
  return verifyStored(batch)
}

/** Checks the header and CRC, without a size limit. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function verifyStored(batch: Uint8Array): StoredHeader {
  return isKafkaBatch(batch) ? verifyKafkaBatch(batch) : verifyBatch(batch)
}

/**
 * Visits the records, like {@link walkBatch}: keys, values and headers are valid while `visit` runs. `limit` applies to
 * the decompressed body of a Kafka batch.
 * @throws BATCH_CORRUPT, possibly after some records were visited; UNSUPPORTED_CODEC; the error of `limit`
 */
export async function walkStored(
  batch: Uint8Array,
  walk: RecordWalk,
  limit?: OutputLimit,
): Promise<void> {
  if (!isKafkaBatch(batch)) return walkBatch(batch, walk)
  const header = checkStored(batch, { bytesMax: Number.MAX_SAFE_INTEGER })
  if (limit === undefined && declaredRawBytes(batch) > wireLimits.batchRawBytesMax) {
    return walkLargeBody(batch, header, walk)
  }
  const { base } = declaredTimestamps(batch)
  await withDecompressed(
    header.codec,
    recordsOf(batch),
    body => walkRecords(body, header, base, walk),
    limit,
  )
}

/** The fields of a walk that decodes no headers, and so accepts any number of them. */
export function withoutHeaders<Visitor>(visit: Visitor) {
  return { visit, headersMax: 0, visitWithoutHeaders: visit }
}

/** Decodes an uncompressed batch; keys, values and headers are views of it. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function decodeStoredSync(batch: Uint8Array): readonly BatchRecord[] {
  if (!isKafkaBatch(batch)) return decodeBatchSync(batch)
  const header = verifyKafkaBatch(batch)
  const { codec } = header
  if (codec !== 'none')
    throw new LogloomError('UNSUPPORTED_CODEC', `a ${codec} batch needs walkStored`, { codec })
  return decodeRecords(recordsOf(batch), header, declaredTimestamps(batch).base)
}

/** Number of leading bytes that contain the header in either format. */
export const storedHeaderBytes = wrapperBytes + kafkaHeaderBytes

/**
 * An upper bound for the timestamps in a batch, from its first `storedHeaderBytes`. Infinity if the producer left the
 * field unset, as old versions of Sarama do, or if the bytes are not a batch header, such as those of a zeroed sector.
 */
export function timestampBound(head: Uint8Array): number {
  if (head[0] !== batchMagic) return Number.POSITIVE_INFINITY
  if (!isKafkaBatch(head)) return getU64(viewOf(head), nativeMaxTimestampAt)
  const { max } = declaredTimestamps(head)
  return max < 0 ? Number.POSITIVE_INFINITY : max
}

/** See protocol.md 4.1. */
const nativeMaxTimestampAt = 40

/**
 * Prepends the Logloom header to a validated Kafka batch by overwriting the `wrapperBytes` bytes of `memory` before
 * `start`.
 * @returns the batch to store, as a view of `memory`
 */
export function wrapInPlace(memory: Uint8Array, start: number, length: number): Uint8Array {
  const stored = memory.subarray(start - wrapperBytes, start + length)
  putU32(stored, 0, (0xb100 + kafkaVersion) << 16)
  const crc = crc32(stored.subarray(wrapperBytes))
  putU32(stored, 4, crc)
  // The log needs a CRC over all bytes of the batch: combine it here, so that the body is read only once.
  if (length >= combineBytesMin)
    rememberCrc(stored, combineCrc(crc32(stored.subarray(0, wrapperBytes)), crc, length))
  return stored
}

/** A copy of a stored Kafka batch with other records. The caller updates its CRCs with {@link setMaxTimestamp}. */
export function withKafkaRecords(
  stored: Uint8Array,
  records: Uint8Array,
  codec: KafkaCodec,
): Buffer {
  const result = Buffer.concat([stored.subarray(0, storedHeaderBytes), records])
  const batch = result.subarray(wrapperBytes)
  const others = batch.readInt16BE(at.attributes) & ~attribute.codec
  batch.writeInt16BE(others | kafkaCodecs.indexOf(codec), at.attributes)
  batch.writeInt32BE(batch.length - 12, at.length)
  return result
}

/** Sets the maximum timestamp of a stored Kafka batch in place, and updates both CRCs for this and other changes. */
export function setMaxTimestamp(stored: Uint8Array, maxTimestamp: number): Uint8Array {
  const batch = stored.subarray(wrapperBytes)
  const view = viewOf(batch)
  view.setBigInt64(at.maxTimestamp, BigInt(Math.min(maxTimestamp, Number.MAX_SAFE_INTEGER)))
  view.setUint32(at.crc, crc32c(batch.subarray(at.attributes)))
  return wrapInPlace(stored, wrapperBytes, batch.length)
}
