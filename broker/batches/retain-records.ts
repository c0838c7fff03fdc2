// Removes records from a stored batch, for compaction. The batch keeps its format, offsets, producer and attributes,
// and the remaining records of a Kafka batch are copied byte for byte: only that format has null header values,
// negative timestamps and a timestamp type.

import { compress } from '#platform'
import { codecOf, compressBatch } from '../../wire/batches/batch.ts'
import { withDecompressed } from '../../wire/kafka/decompressors.ts'
import type { StoredHeader } from '../../wire/kafka/kafka-batch.ts'
import { at, declaredTimestamps, recordsOf, wrapperBytes } from '../../wire/kafka/kafka-batch.ts'
import { walkRecords } from '../../wire/kafka/kafka-records.ts'
import { rebuild } from './convert.ts'
import { readStoredHeader, setMaxTimestamp, withKafkaRecords } from './stored-batch.ts'

/** Keeps only the offset deltas in `kept`, which MUST match a record. @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export async function retainRecords(
  stored: Uint8Array,
  kept: ReadonlySet<number>,
): Promise<Uint8Array> {
  const header = readStoredHeader(stored)
  if (header.kafka !== undefined) return retainKafkaRecords(stored, header, kept)
  const { baseSequence, producerEpoch, producerId } = header
  const batch = await rebuild(stored, kept, { producerId, producerEpoch, baseSequence })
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
      visit: ({ offsetDelta, timestamp }, _bytes, start, end) => {
        if (!kept.has(offsetDelta)) return true
        copy.set(body.subarray(start, end), length)
        length += end - start
        maxTimestamp = Math.max(maxTimestamp, timestamp)
        return true
      },
    })
    return copy.subarray(0, length)
  })
  // The broker can decompress all of Kafka's codecs, but gzip is the only one that it can compress on every runtime.
  const compressed = header.codec === 'none' ? plain : await compress('gzip', plain)
  const isCompressed = compressed.length < plain.length
  const result = isCompressed
    ? withKafkaRecords(stored, compressed, 'gzip')
    : withKafkaRecords(stored, plain, 'none')
  result.writeInt32BE(kept.size, wrapperBytes + at.count)
  return setMaxTimestamp(result, maxTimestamp)
}
