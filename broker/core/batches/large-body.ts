// The decompressed size of a stored batch, and a streaming reader for Kafka batches above `batchRawBytesMax`. Writes
// reject those, but earlier releases stored them, and an import copies them.

import { decompressChunks } from '#platform'
import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { WeightedSemaphore } from '../../../wire/async/weighted-semaphore.ts'
import { corrupt } from '../../../wire/batches/batch-body.ts'
import type { RecordWalk } from '../../../wire/batches/body-scan.ts'
import { getU32 } from '../../../wire/bytes/u64.ts'
import { viewOf } from '../../../wire/bytes/view.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { decompressSteps } from '../../../wire/kafka/decompressors.ts'
import {
  declaredTimestamps,
  isKafkaBatch,
  type KafkaCodec,
  kafkaCodecOf,
  recordsOf,
  type StoredHeader,
} from '../../../wire/kafka/kafka-batch.ts'
import { VarintReader, walkRecords } from '../../../wire/kafka/kafka-records.ts'
import { lz4BytesMax } from '../../../wire/kafka/lz4.ts'
import { snappyBytesMax } from '../../../wire/kafka/snappy.ts'
import { zstdBytesMax } from '../../../wire/kafka/zstd.ts'
import { wireLimits } from '../../../wire/limits.ts'

/** A body of this size cannot exceed `decodedElementsMax`, so the broker does not count its headers. */
export const uncountedBodyBytesMax = 1 << 20
/** The largest decompressed body that is read. It bounds the time of one walk. */
export const storedRawBytesMax = 256 << 20
/** Holds the longest literal of any batch. */
const outputBytes = 16 << 20
/** A varint of 64 bits. */
const lengthBytesMax = 10
/** The best ratio of DEFLATE: 258 bytes in two bits. */
const deflateRatioMax = 1032
/** The start of a gzip member: ID1, ID2 and CM (RFC 1952). */
const gzipMagic = Uint8Array.of(0x1f, 0x8b, 8)
/** See protocol.md 4.1. */
const nativeRawLengthAt = 24

const bytesMaxOf: Readonly<Record<KafkaCodec, (body: Uint8Array) => number>> = {
  none: body => body.length,
  gzip: gzipBytesMax,
  snappy: snappyBytesMax,
  lz4: lz4BytesMax,
  zstd: zstdBytesMax,
}

/**
 * An upper bound for the decompressed body of a batch with a valid header, without decompressing it. It trusts the
 * sizes that the writer has declared, and is 0 if they are malformed: the decoder reports that.
 */
export function declaredRawBytes(batch: Uint8Array): number {
  if (!isKafkaBatch(batch)) return getU32(batch, nativeRawLengthAt)
  try {
    return bytesMaxOf[kafkaCodecOf(batch)](recordsOf(batch))
  } catch (error) {
    if (error instanceof LogloomError && error.code === 'BATCH_CORRUPT') return 0
    throw error
  }
}

/** A gzip member ends with its size (RFC 1952, ISIZE), but a body may have several members, or padding after them. */
function gzipBytesMax(body: Uint8Array): number {
  if (body.length < 4) return 0
  const bytesMax = deflateRatioMax * body.length
  const lastBytes = viewOf(body).getUint32(body.length - 4, true)
  if (
    bytesMax > uncountedBodyBytesMax &&
    (lastBytes < body.length / 2 || mayHaveSecondMember(body))
  ) {
    return bytesMax
  }
  return Math.min(bytesMax, lastBytes)
}

function mayHaveSecondMember(body: Uint8Array): boolean {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length)
  for (let at = bytes.indexOf(gzipMagic, 1); at >= 0; at = bytes.indexOf(gzipMagic, at + 1)) {
    // The three high bits of FLG are reserved.
    if ((bytes[at + gzipMagic.length] ?? 0) < 32) return true
  }
  return false
}

/** A walk may hold a record of `batchRawBytesMax`, so they run one at a time. */
const walks = new WeightedSemaphore(1)

/** Visits the records of a compressed Kafka batch, a part of its body at a time. @throws BATCH_CORRUPT */
export function walkLargeBody(
  batch: Uint8Array,
  header: StoredHeader,
  walk: RecordWalk,
): Promise<void> {
  const { base } = declaredTimestamps(batch)
  return walks.run(1, async () => {
    let total = 0
    for await (const { body, count } of wholeRecords(chunksOf(header.codec, recordsOf(batch)))) {
      total += count
      if (total > header.count) break
      if (!(await walkRecords(body, { ...header, count }, base, walk))) return
    }
    if (total !== header.count)
      corrupt(`the body does not hold ${header.count} records, as the header says`)
  })
}

/** Regroups the chunks of a body, so that no record is split. */
async function* wholeRecords(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly body: Uint8Array; readonly count: number }, void> {
  let buffer = Buffer.alloc(0)
  let length = 0
  let total = 0
  for await (const chunk of chunks) {
    total += chunk.length
    if (total > storedRawBytesMax)
      corrupt(`it decompresses to more than ${storedRawBytesMax} bytes (storedRawBytesMax)`)
    if (length + chunk.length > buffer.length) {
      // Untouched pages cost nothing, so the largest size is cheaper than growing in steps.
      const bytes =
        length > outputBytes ? wireLimits.batchRawBytesMax + outputBytes : 2 * outputBytes
      const grown = Buffer.allocUnsafeSlow(bytes + lengthBytesMax)
      buffer.copy(grown, 0, 0, length)
      buffer = grown
    }
    buffer.set(chunk, length)
    length += chunk.length
    const { end, count } = findWholeRecords(buffer.subarray(0, length))
    if (count === 0) continue
    yield { body: buffer.subarray(0, end), count }
    buffer.copyWithin(0, end, length)
    length -= end
  }
  if (length > 0) corrupt('the body ends inside a record')
}

function findWholeRecords(bytes: Uint8Array): { readonly end: number; readonly count: number } {
  const input = new VarintReader(bytes, corrupt)
  for (let count = 0; ; count++) {
    const end = input.at
    const isLengthSplit =
      bytes.length - end < lengthBytesMax && bytes.subarray(end).every(byte => byte >= 128)
    if (isLengthSplit) return { end, count }
    const length = input.varint()
    if (length < 1 || length > wireLimits.batchRawBytesMax) {
      corrupt(
        `a record has ${length} bytes, the limit is ${wireLimits.batchRawBytesMax} (batchRawBytesMax)`,
      )
    }
    input.at += length
    if (input.at > bytes.length) return { end, count }
  }
}

/** Each chunk has at most `outputBytes`. @throws BATCH_CORRUPT */
async function* chunksOf(codec: KafkaCodec, bytes: Uint8Array): AsyncGenerator<Uint8Array, void> {
  try {
    if (codec === 'none') yield bytes
    else if (codec === 'gzip') yield* decompressChunks(codec, bytes, storedRawBytesMax)
    else {
      const full: Uint8Array[] = []
      const steps = decompressSteps[codec](bytes, outputBytes, chunk =>
        full.push(new Uint8Array(chunk)),
      )
      for (let isDone = false; !isDone; ) {
        await yieldIfNeeded()
        const step = steps.next()
        if (step.done === true) full.push(step.value)
        isDone = step.done === true
        yield* full.splice(0)
      }
    }
  } catch (error) {
    if (error instanceof LogloomError) throw error
    corrupt(`the ${codec} body cannot be decompressed: ${String(error)}`)
  }
}
