// Removes records from a stored batch, for compaction. The batch keeps its format, offsets, producer and attributes,
// and the remaining records of a Kafka batch are copied byte for byte: only that format has null header values,
// negative timestamps and a timestamp type.

import { compress } from '#platform'
import {
  type BatchRecord,
  batchHeaderBytes,
  codecOf,
  compressBatch,
} from '../../../wire/batches/batch.ts'
import { corrupt } from '../../../wire/batches/batch-body.ts'
import { BatchBuilder, unlimited } from '../../../wire/batches/batch-builder.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import type { StoredHeader } from '../../../wire/kafka/kafka-batch.ts'
import { at, declaredTimestamps, recordsOf, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { walkRecords } from '../../../wire/kafka/kafka-records.ts'
import { wireLimits } from '../../../wire/limits.ts'
import {
  readStoredHeader,
  setMaxTimestamp,
  walkStored,
  withKafkaRecords,
  withoutHeaders,
} from './stored-batch.ts'

/**
 * Keeps only the offset deltas in `kept`, which MUST match a record.
 * @throws BATCH_CORRUPT, also if the result could not be read; UNSUPPORTED_CODEC
 */
export async function retainRecords(
  stored: Uint8Array,
  kept: ReadonlySet<number>,
): Promise<Uint8Array> {
  const header = readStoredHeader(stored)
  if (header.kafka !== undefined) return retainKafkaRecords(stored, header, kept)
  const builder = new BatchBuilder({ ...unlimited, now: 0, baseTimestamp: header.baseTimestamp })
  await walkStored(stored, {
    from: 0,
    recordBytesMax: Number.MAX_SAFE_INTEGER,
    visit: record => {
      if (kept.has(record.offsetDelta)) builder.tryAppend(record, record.offsetDelta)
      return builder.count < kept.size
    },
    visitWithoutHeaders: ({ offsetDelta }, headerCount) =>
      !kept.has(offsetDelta) || corrupt(`record ${offsetDelta} has ${headerCount} headers`),
  })
  const batch = builder.build(header, header.span)
  // Each record has gained an offset delta.
  if (batch.length - batchHeaderBytes > wireLimits.batchRawBytesMax) {
    corrupt(`the remaining records have more than ${wireLimits.batchRawBytesMax} bytes`)
  }
  return compressBatch(batch, codecOf(stored))
}

async function retainKafkaRecords(
  stored: Uint8Array,
  header: StoredHeader,
  kept: ReadonlySet<number>,
): Promise<Uint8Array> {
  let maxTimestamp = 0
  const plain = await withDecompressed(header.codec, recordsOf(stored), async body => {
    const copy = Buffer.allocUnsafeSlow(body.length)
    let length = 0
    await walkRecords(body, header, declaredTimestamps(stored).base, {
      from: 0,
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      ...withoutHeaders(
        ({ offsetDelta, timestamp }: BatchRecord, _: number, start: number, end: number) => {
          if (!kept.has(offsetDelta)) return true
          copy.set(body.subarray(start, end), length)
          length += end - start
          maxTimestamp = Math.max(maxTimestamp, timestamp)
          return true
        },
      ),
    })
    return copy.subarray(0, length)
  })
  return rebuildKafkaBatch(stored, plain, { count: kept.size, span: header.span, maxTimestamp })
}

/** A stored Kafka batch with other records, which are given uncompressed. */
export async function rebuildKafkaBatch(
  stored: Uint8Array,
  plain: Uint8Array,
  { count, span, maxTimestamp }: Pick<StoredHeader, 'count' | 'span' | 'maxTimestamp'>,
): Promise<Uint8Array> {
  const header = readStoredHeader(stored)
  // The broker can decompress all of Kafka's codecs, but gzip is the only one that it can compress on every runtime.
  const compressed = header.codec === 'none' ? plain : await compress('gzip', plain)
  const isCompressed = compressed.length < plain.length
  const result = isCompressed
    ? withKafkaRecords(stored, compressed, 'gzip')
    : withKafkaRecords(stored, plain, 'none')
  result.writeInt32BE(count, wrapperBytes + at.count)
  result.writeInt32BE(span - 1, wrapperBytes + at.lastOffsetDelta)
  return setMaxTimestamp(result, maxTimestamp)
}
