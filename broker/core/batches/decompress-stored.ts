// Decompresses a stored batch into one of the same format, with the same records, offsets, producer and sequence.

import * as zlib from 'node:zlib'
import {
  batchHeaderBytes,
  decompressionFailed,
  readBatchHeader,
  requireCodec,
  withBody,
} from '../../../wire/batches/batch.ts'
import type { OutputLimit } from '../../../wire/kafka/decompress.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import {
  declaredTimestamps,
  isKafkaBatch,
  kafkaCodecOf,
  recordsOf,
} from '../../../wire/kafka/kafka-batch.ts'
import { setMaxTimestamp, withKafkaRecords } from './stored-batch.ts'

/**
 * `limit` bounds the decompressed records. A native batch is decompressed synchronously, so that requests without a
 * producer id keep their order; the limit MUST be small enough for that. An uncompressed batch is returned as it is.
 * @throws BATCH_CORRUPT, UNSUPPORTED_CODEC, the error of `limit`
 */
export function decompressStored(
  stored: Uint8Array,
  limit: OutputLimit,
): Uint8Array | Promise<Uint8Array> {
  if (!isKafkaBatch(stored)) return decompressNative(stored, limit)
  const codec = kafkaCodecOf(stored)
  if (codec === 'none') return stored
  const { max } = declaredTimestamps(stored)
  const rebuild = (records: Uint8Array): Promise<Uint8Array> =>
    Promise.resolve(setMaxTimestamp(withKafkaRecords(stored, records, 'none'), max))
  return withDecompressed(codec, recordsOf(stored), rebuild, limit)
}

/** {@link decompressStored} for a native batch. Without a limit, the caller MUST have checked its `rawLength`. */
export function decompressNative(batch: Uint8Array, limit?: OutputLimit): Uint8Array {
  const { codec, rawLength } = readBatchHeader(batch)
  if (codec === 'none') return batch
  requireCodec(codec)
  if (limit !== undefined && rawLength > limit.bytesMax) limit.exceeded()
  const decompress = codec === 'gzip' ? zlib.gunzipSync : zlib.zstdDecompressSync
  try {
    // One output buffer is enough, if it has a byte to spare.
    const options = { maxOutputLength: rawLength, chunkSize: Math.max(64, rawLength + 1) }
    const body = decompress(batch.subarray(batchHeaderBytes), options)
    if (body.length < rawLength) throw new Error(`it has only ${body.length}`)
    return withBody(batch, body, 'none')
  } catch (error) {
    return decompressionFailed(codec, rawLength, error as Error)
  }
}
