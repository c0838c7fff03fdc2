// Decodes stored batches of any format and codec without yielding. Only for a process that has no event loop to serve.

import { gunzipSync } from 'node:zlib'
import { type BatchRecord, batchHeaderBytes, verifyBatch } from '../../wire/batches/batch.ts'
import { corrupt, readBody } from '../../wire/batches/batch-body.ts'
import { LogloomError } from '../../wire/errors.ts'
import {
  declaredTimestamps,
  isKafkaBatch,
  type KafkaCodec,
  recordsOf,
  verifyKafkaBatch,
} from '../../wire/kafka/kafka-batch.ts'
import { decodeRecords } from '../../wire/kafka/kafka-records.ts'
import { lz4Steps } from '../../wire/kafka/lz4.ts'
import { snappySteps } from '../../wire/kafka/snappy.ts'
import { zstdSteps } from '../../wire/kafka/zstd.ts'
import { wireLimits } from '../../wire/limits.ts'

const stepsOf = { lz4: lz4Steps, snappy: snappySteps, zstd: zstdSteps }

/** Keys, values and headers are views of the batch or of its decompressed body. @throws BATCH_CORRUPT */
export function decodeBlocking(batch: Uint8Array): readonly BatchRecord[] {
  if (isKafkaBatch(batch)) {
    const header = verifyKafkaBatch(batch)
    const body = decompressBlocking(header.codec, recordsOf(batch))
    return decodeRecords(body, header, declaredTimestamps(batch).base)
  }
  const header = verifyBatch(batch)
  return readBody(decompressBlocking(header.codec, batch.subarray(batchHeaderBytes)), header)
}

/** @throws BATCH_CORRUPT */
export function decompressBlocking(codec: KafkaCodec, body: Uint8Array): Uint8Array {
  if (codec === 'none') return body
  const { batchRawBytesMax } = wireLimits
  try {
    if (codec === 'gzip') return gunzipSync(body, { maxOutputLength: batchRawBytesMax })
    for (const steps = stepsOf[codec](body, batchRawBytesMax); ; ) {
      const step = steps.next()
      if (step.done === true) return step.value
    }
  } catch (error) {
    if (error instanceof LogloomError) throw error
    return corrupt(`the ${codec} body cannot be decompressed: ${String(error)}`)
  }
}
