// Builds valid and invalid record batches.

import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { at } from '../../../wire/kafka/kafka-batch.ts'
import type { Codec } from './codecs.ts'

export interface BatchOptions {
  /** Default 1. */
  readonly count?: number
  /** Timestamp of the first record; each following record is one millisecond later. */
  readonly time?: number
  readonly keyless?: boolean
  readonly attributes?: number
  readonly producerId?: number
  readonly producerEpoch?: number
  readonly baseSequence?: number
  /** Compresses the records and sets the codec in the attributes. */
  readonly codec?: Codec
  /** Modifies the batch before the CRC is computed. */
  readonly change?: (batch: Buffer) => void
  /** Modifies the batch after the CRC is computed. */
  readonly spoil?: (batch: Buffer) => void
}

/** A fixed time in 2023, the same for both brokers. */
export const someTime = 1_700_000_000_000

export function batchOf(options: BatchOptions = {}): Buffer {
  const { attributes = 0, count = 1, time = someTime } = options
  const writer = new RecordWriter()
  for (let i = 0; i < count; i++)
    writer.add(
      {
        offsetDelta: i,
        timestamp: time + i,
        key: options.keyless === true ? null : Buffer.from(`key ${i}`),
        value: Buffer.from(`value ${i}`),
        headers: [],
      },
      i,
    )
  const { id = 0, pack = (bytes: Uint8Array) => bytes } = options.codec ?? {}
  const batch = kafkaBatch(pack(writer.done()), {
    attributes: attributes | id,
    span: count,
    count,
    baseTimestamp: time,
    maxTimestamp: time + Math.max(0, count - 1),
  }) as Buffer
  if (options.producerId !== undefined) {
    batch.writeBigInt64BE(BigInt(options.producerId), at.producerId)
    batch.writeInt16BE(options.producerEpoch ?? 0, at.producerEpoch)
    batch.writeInt32BE(options.baseSequence ?? 0, at.baseSequence)
  }
  options.change?.(batch)
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
  options.spoil?.(batch)
  return batch
}

/** In a control batch: 0 abort, 1 commit. */
const markerTypeAt = 68

/** The headers of consecutive batches. The last batch may be truncated. */
export function describeBatches(bytes: Uint8Array): readonly Readonly<Record<string, unknown>>[] {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const found = []
  for (let start = 0; start < buffer.length; ) {
    const batch = buffer.subarray(start)
    const length = batch.length < 61 ? batch.length : batch.readInt32BE(at.length) + 12
    if (length > batch.length || batch.length < 61) {
      found.push({ cutAfter: batch.length })
      break
    }
    const attributes = batch.readInt16BE(at.attributes)
    const isControl = (attributes & 32) !== 0
    found.push({
      baseOffset: Number(batch.readBigInt64BE(at.baseOffset)),
      lastOffsetDelta: batch.readInt32BE(at.lastOffsetDelta),
      count: batch.readInt32BE(at.count),
      magic: batch.readInt8(at.magic),
      leaderEpochOfBatch: batch.readInt32BE(at.leaderEpoch),
      attributes,
      producerId: Number(batch.readBigInt64BE(at.producerId)),
      producerEpoch: batch.readInt16BE(at.producerEpoch),
      baseSequence: batch.readInt32BE(at.baseSequence),
      isCrcRight: batch.readUInt32BE(at.crc) === crc32c(batch.subarray(at.attributes, length)),
      // A marker's content and timestamp are broker-specific.
      ...(isControl
        ? { markerType: batch.readInt16BE(markerTypeAt) }
        : {
            baseTimestamp: Number(batch.readBigInt64BE(at.baseTimestamp)),
            maxTimestamp: Number(batch.readBigInt64BE(at.maxTimestamp)),
            records: batch.toString('hex', 61, Math.min(length, 200)),
          }),
    })
    start += length
  }
  return found
}
