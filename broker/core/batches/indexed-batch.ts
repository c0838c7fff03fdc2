// An uncompressed copy of a stored batch with the position of each record. It yields a batch of any of its records by
// copying their bytes. Like a compacted batch, that one keeps the format and the offset range of the original.

import {
  type BatchRecord,
  batchHeaderBytes,
  readBatchHeader,
  walkBatch,
} from '../../../wire/batches/batch.ts'
import { BatchBuilder, unlimited } from '../../../wire/batches/batch-builder.ts'
import { partitionPoint } from '../../../wire/binary-search.ts'
import { crc32 } from '../../../wire/bytes/crc32.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import {
  at,
  declaredTimestamps,
  isKafkaBatch,
  recordsOf,
  wrapperBytes,
} from '../../../wire/kafka/kafka-batch.ts'
import { walkRecords } from '../../../wire/kafka/kafka-records.ts'
import {
  readStoredHeader,
  setMaxTimestamp,
  storedHeaderBytes,
  withKafkaRecords,
  withoutHeaders,
} from './stored-batch.ts'

/** Offset deltas `[from, to)`. */
export type DeltaRange = readonly [from: number, to: number]

export interface IndexedBatch {
  readonly header: Uint8Array
  readonly records: Uint8Array
  readonly deltas: Uint32Array
  /** Where each record ends in `records`. */
  readonly ends: Uint32Array
}

const allRecords = { from: 0, recordBytesMax: Number.MAX_SAFE_INTEGER }
/** See protocol.md 4.1. */
const nativeAt = { crc: 4, checked: 8, bodyLength: 12, count: 16, rawLength: 24 }
const msgpackArray32 = 0xdd

/** @returns undefined if the records take more than `bytesMax` @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export function indexBatch(
  stored: Uint8Array,
  bytesMax: number,
): Promise<IndexedBatch | undefined> {
  return isKafkaBatch(stored) ? indexKafka(stored, bytesMax) : indexNative(stored, bytesMax)
}

/** A batch of the records in the ascending ranges. A batch cannot be empty, so it has the first record otherwise. */
export function sliceBatch(batch: IndexedBatch, ranges: readonly DeltaRange[]): Uint8Array {
  const { header, records, deltas, ends } = batch
  const chunks: Uint8Array[] = []
  let count = 0
  for (const [from, to] of ranges) {
    const first = partitionPoint(deltas, delta => delta < from)
    const next = partitionPoint(deltas, delta => delta < to)
    chunks.push(records.subarray(ends[first - 1] ?? 0, ends[next - 1] ?? 0))
    count += next - first
  }
  if (count === 0) chunks.push(records.subarray(0, ends[count++]))
  return isKafkaBatch(header) ? joinKafka(header, chunks, count) : joinNative(header, chunks, count)
}

/** Encodes the records again, because those of a dense batch lack their offset deltas. */
async function indexNative(
  stored: Uint8Array,
  bytesMax: number,
): Promise<IndexedBatch | undefined> {
  const { baseTimestamp, count, rawLength, span } = readBatchHeader(stored)
  if (rawLength > bytesMax) return undefined
  const builder = new BatchBuilder({ ...unlimited, now: 0, baseTimestamp })
  const [deltas, ends, start] = [new Uint32Array(count), new Uint32Array(count), builder.bytes]
  await walkBatch(stored, {
    ...allRecords,
    visit: record => {
      const index = builder.count
      builder.tryAppend(record, record.offsetDelta)
      deltas[index] = record.offsetDelta
      ends[index] = builder.bytes - start
      return true
    },
  })
  const length = builder.bytes - start
  const sparse = builder.build(undefined, span)
  return { header: sparse.slice(0, batchHeaderBytes), records: sparse.slice(-length), deltas, ends }
}

function indexKafka(stored: Uint8Array, bytesMax: number): Promise<IndexedBatch | undefined> {
  const fields = readStoredHeader(stored)
  return withDecompressed(fields.codec, recordsOf(stored), async body => {
    if (body.length > bytesMax || fields.count > body.length) return undefined
    const [deltas, ends] = [new Uint32Array(fields.count), new Uint32Array(fields.count)]
    let index = 0
    await walkRecords(body, fields, declaredTimestamps(stored).base, {
      ...allRecords,
      ...withoutHeaders(({ offsetDelta }: BatchRecord, _: number, _start: number, end: number) => {
        deltas[index] = offsetDelta
        ends[index++] = end
        return true
      }),
    })
    const header = new Uint8Array(stored.subarray(0, storedHeaderBytes))
    return { header, records: new Uint8Array(body), deltas, ends }
  })
}

function joinNative(header: Uint8Array, chunks: readonly Uint8Array[], count: number): Uint8Array {
  const batch = Buffer.concat([header, Uint8Array.of(msgpackArray32, 0, 0, 0, 0), ...chunks])
  batch.writeUInt32BE(count, batchHeaderBytes + 1)
  batch.writeUInt32BE(count, nativeAt.count)
  batch.writeUInt32BE(batch.length - batchHeaderBytes, nativeAt.bodyLength)
  batch.writeUInt32BE(batch.length - batchHeaderBytes, nativeAt.rawLength)
  batch.writeUInt32BE(crc32(batch.subarray(nativeAt.checked)), nativeAt.crc)
  return batch
}

function joinKafka(header: Uint8Array, chunks: readonly Uint8Array[], count: number): Uint8Array {
  const batch = withKafkaRecords(header, Buffer.concat(chunks), 'none')
  batch.writeInt32BE(count, wrapperBytes + at.count)
  return setMaxTimestamp(batch, declaredTimestamps(header).max)
}
