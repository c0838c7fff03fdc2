// Splits a stored batch by partition, for a topic whose partition count differs. Each part has the format of the batch,
// and its records in their order at consecutive offsets. Those of a Kafka batch are copied byte for byte, as in
// retain-records.ts.

import { type BatchRecord, codecOf, compressBatch } from '../../../wire/batches/batch.ts'
import { corrupt } from '../../../wire/batches/batch-body.ts'
import { BatchBuilder, unlimited } from '../../../wire/batches/batch-builder.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import {
  declaredTimestamps,
  recordsOf,
  type StoredHeader,
} from '../../../wire/kafka/kafka-batch.ts'
import { VarintReader, walkRecords } from '../../../wire/kafka/kafka-records.ts'
import { RecordWriter } from './record-writer.ts'
import { rebuildKafkaBatch } from './retain-records.ts'
import { readStoredHeader, walkStored, withoutHeaders } from './stored-batch.ts'

/** A record's partition, or undefined to leave the record out. */
export type Route = (record: Pick<BatchRecord, 'key' | 'offsetDelta'>) => number | undefined

const whole = { from: 0, recordBytesMax: Number.MAX_SAFE_INTEGER }

/** @returns a batch for each partition that has records @throws BATCH_CORRUPT, UNSUPPORTED_CODEC */
export async function splitBatch(
  stored: Uint8Array,
  route: Route,
): Promise<ReadonlyMap<number, Uint8Array>> {
  const header = readStoredHeader(stored)
  if (header.kafka !== undefined) return splitKafkaBatch(stored, header, route)
  const builders = new Map<number, BatchBuilder>()
  const create = (): BatchBuilder =>
    new BatchBuilder({ ...unlimited, now: 0, baseTimestamp: header.baseTimestamp })
  await walkStored(stored, {
    ...whole,
    visit: record => {
      const partition = route(record)
      if (partition !== undefined) builders.getOrInsertComputed(partition, create).tryAppend(record)
      return true
    },
    visitWithoutHeaders: ({ offsetDelta }, count) =>
      corrupt(`record ${offsetDelta} has ${count} headers`),
  })
  const parts = new Map<number, Uint8Array>()
  for (const [partition, builder] of builders)
    parts.set(partition, await compressBatch(builder.build(), codecOf(stored)))
  return parts
}

async function splitKafkaBatch(
  stored: Uint8Array,
  header: StoredHeader,
  route: Route,
): Promise<ReadonlyMap<number, Uint8Array>> {
  const writers = new Map<number, { writer: RecordWriter; count: number; maxTimestamp: number }>()
  const create = () => ({ writer: new RecordWriter(), count: 0, maxTimestamp: 0 })
  await withDecompressed(header.codec, recordsOf(stored), body => {
    const input = new VarintReader(body, corrupt)
    const visit = (record: BatchRecord, _: number, start: number, end: number): boolean => {
      const partition = route(record)
      if (partition === undefined) return true
      const part = writers.getOrInsertComputed(partition, create)
      // A record starts with its length, a byte of attributes, its timestamp delta and its offset delta.
      input.at = start
      input.varint()
      input.at++
      const timestampDelta = input.varint()
      input.varint()
      part.writer.addAt(part.count++, timestampDelta, body.subarray(input.at, end))
      part.maxTimestamp = Math.max(part.maxTimestamp, record.timestamp)
      return true
    }
    const { base } = declaredTimestamps(stored)
    return walkRecords(body, header, base, { ...whole, ...withoutHeaders(visit) })
  })
  const parts = new Map<number, Uint8Array>()
  for (const [partition, { writer, count, maxTimestamp }] of writers) {
    const fields = { count, span: count, maxTimestamp }
    parts.set(partition, await rebuildKafkaBatch(stored, writer.done(), fields))
  }
  return parts
}
