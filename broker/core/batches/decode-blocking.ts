// Decodes stored batches of any format and codec without yielding. Only for a process that has no event loop to serve.

import { gunzipSync } from 'node:zlib'
import { runUnsliced, scanChunkBytes } from '../../../wire/async/time-slice.ts'
import { type BatchRecord, batchHeaderBytes, verifyBatch } from '../../../wire/batches/batch.ts'
import { corrupt, readBody } from '../../../wire/batches/batch-body.ts'
import { BodyScan, type RecordWalk } from '../../../wire/batches/body-scan.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { decompressSteps } from '../../../wire/kafka/decompressors.ts'
import {
  declaredTimestamps,
  isKafkaBatch,
  type KafkaCodec,
  recordsOf,
  verifyKafkaBatch,
} from '../../../wire/kafka/kafka-batch.ts'
import { walkSteps } from '../../../wire/kafka/kafka-records.ts'
import { storedRawBytesMax, uncountedBodyBytesMax } from './large-body.ts'

/**
 * Yields the records with offset deltas in `[from, to)`. A large batch is decoded as they are consumed.
 * @throws BATCH_CORRUPT, possibly after some records
 */
export function* decodeBlocking(
  batch: Uint8Array,
  from = 0,
  to = Infinity,
  rawBytesMax = storedRawBytesMax,
): Generator<BatchRecord, void> {
  const records: BatchRecord[] = []
  const walk: RecordWalk = {
    from,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: record => record.offsetDelta < to && records.push(record) > 0,
    visitWithoutHeaders: ({ offsetDelta }, headerCount) =>
      offsetDelta < to &&
      corrupt(`record ${offsetDelta} has ${headerCount} headers (decodedElementsMax)`),
  }
  for (const _ of (isKafkaBatch(batch) ? kafkaSteps : nativeSteps)(batch, walk, rawBytesMax)) {
    yield* records.splice(0)
  }
  yield* records
}

function kafkaSteps(
  batch: Uint8Array,
  walk: RecordWalk,
  bytesMax: number,
): Generator<void, boolean> {
  const header = verifyKafkaBatch(batch)
  const body = decompressBlocking(header.codec, recordsOf(batch), bytesMax)
  return walkSteps(body, header, declaredTimestamps(batch).base, walk)
}

function* nativeSteps(
  batch: Uint8Array,
  walk: RecordWalk,
  bytesMax: number,
): Generator<void, void> {
  const header = verifyBatch(batch)
  const body = decompressBlocking(header.codec, batch.subarray(batchHeaderBytes), bytesMax)
  if (body.length <= uncountedBodyBytesMax) {
    readBody(body, header).every(record => record.offsetDelta < walk.from || walk.visit(record, 0))
    return
  }
  const scan = new BodyScan(header, walk)
  for (let at = 0; at < body.length; at += scanChunkBytes) {
    scan.add(body.subarray(at, at + scanChunkBytes))
    yield
  }
  scan.end()
}

/** @throws BATCH_CORRUPT */
export function decompressBlocking(
  codec: KafkaCodec,
  body: Uint8Array,
  bytesMax = storedRawBytesMax,
): Uint8Array {
  if (codec === 'none') return body
  try {
    if (codec === 'gzip') return gunzipSync(body, { maxOutputLength: bytesMax })
    return runUnsliced(decompressSteps[codec](body, bytesMax))
  } catch (error) {
    if (error instanceof LogloomError) throw error
    return corrupt(`the ${codec} body cannot be decompressed: ${String(error)}`)
  }
}
