// The record batches of the Kafka model, and their encoding.

import { gzipSync } from 'node:zlib'
import { kafkaBatch } from '../../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../../broker/core/batches/record-writer.ts'
import { crc32c } from '../../../../wire/bytes/crc32c.ts'
import { at, attribute, kafkaCodecs } from '../../../../wire/kafka/kafka-batch.ts'

export interface ModelRecord {
  readonly offset: number
  /** The producer's, or -1. */
  readonly timestamp: number
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly (readonly [string, string | null])[]
}

export interface Transaction {
  readonly producerId: number
  readonly firstOffset: number
  outcome: 'open' | 'commit' | 'abort'
  /** Infinity while it is open. */
  markerOffset: number
}

export interface ModelBatch {
  readonly offset: number
  readonly next: number
  readonly leaderEpoch: number
  readonly records: readonly ModelRecord[]
  /** -1 without idempotence. */
  readonly producerId: number
  readonly transaction?: Transaction | undefined
  readonly isMarker?: boolean
  readonly isGzip?: boolean
  /** With LogAppendTime. */
  readonly appendTime?: number | undefined
  /** When the cleaner may remove its tombstones, or the marker (KIP-534). */
  readonly deleteHorizon?: number | undefined
}

const bytesOf = (text: string | null): Buffer | null => (text === null ? null : Buffer.from(text))

export function encodeBatch(batch: ModelBatch): Buffer {
  const { offset, records, producerId, appendTime, deleteHorizon } = batch
  const baseTimestamp = deleteHorizon ?? records[0]?.timestamp ?? -1
  const writer = new RecordWriter()
  for (const { key, value, headers, ...record } of records)
    writer.add(
      {
        offsetDelta: record.offset - offset,
        timestamp: record.timestamp,
        key: bytesOf(key),
        value: bytesOf(value),
        // The writer encodes a null value, which its type does not allow.
        headers: headers.map(([name, text]) => [name, bytesOf(text) as Buffer]),
      },
      record.timestamp - baseTimestamp,
    )
  const isGzip = batch.isGzip === true && records.length > 0
  const bytes = kafkaBatch(isGzip ? gzipSync(writer.done()) : writer.done(), {
    attributes:
      kafkaCodecs.indexOf(isGzip ? 'gzip' : 'none') |
      (appendTime === undefined ? 0 : attribute.logAppendTime) |
      (batch.transaction === undefined ? 0 : attribute.transactional) |
      (batch.isMarker === true ? attribute.control : 0) |
      (deleteHorizon === undefined ? 0 : attribute.deleteHorizon),
    span: batch.next - offset,
    count: records.length,
    baseTimestamp,
    maxTimestamp: appendTime ?? Math.max(-1, ...records.map(({ timestamp }) => timestamp)),
  }) as Buffer
  bytes.writeBigInt64BE(BigInt(offset), at.baseOffset)
  bytes.writeInt32BE(batch.leaderEpoch, at.leaderEpoch)
  if (producerId >= 0) {
    bytes.fill(0, at.producerId, at.count)
    bytes.writeBigInt64BE(BigInt(producerId), at.producerId)
  }
  bytes.writeUInt32BE(crc32c(bytes.subarray(at.attributes)), at.crc)
  return bytes
}
