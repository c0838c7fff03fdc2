// Turns the records of a Fetch response into the batches that an import stores: the committed ones, without their
// producers, whose ids mean nothing here. Records are not decompressed, except in the two cases that need a rewrite.

import { compress } from '#platform'
import { corrupt } from '../../../wire/batches/batch-body.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { getI32, getU32, putU32, readI64 } from '../../../wire/bytes/u64.ts'
import { withDecompressed } from '../../../wire/kafka/decompressors.ts'
import { at, attribute, kafkaCodecs, kafkaHeaderBytes } from '../../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../../wire/kafka/kafka-records.ts'
import { type KafkaBatchFields, kafkaBatch } from '../../core/batches/convert.ts'
import { RecordWriter } from '../../core/batches/record-writer.ts'
import { readLegacyMessage } from './legacy-messages.ts'

export interface SourceBatch {
  readonly offset: number
  readonly next: number
  /** A Kafka batch with the base offset 0. */
  readonly bytes: Uint8Array
}

export interface SourcePage {
  readonly batches: readonly SourceBatch[]
  /** The offset of the next fetch. */
  readonly next: number
  /** Whether compaction has removed records between the fetch offset and `next`. */
  readonly isCompacted: boolean
  /** The source has returned nothing, not even a later batch, so the gap up to `next` is not certain. */
  readonly isAssumed?: boolean
}

export interface Fetched {
  /** Overwritten. It may end with an incomplete batch. */
  readonly records: Uint8Array
  readonly abortedTransactions: readonly AbortedTransaction[] | null
}

interface AbortedTransaction {
  readonly producerId: number
  readonly firstOffset: number
}

/** The low byte of the attributes, which has all flags that are defined. */
const flagsAt = at.attributes + 1

/** The committed batches that begin below `to`. @throws BATCH_CORRUPT */
export async function readPage(fetched: Fetched, from: number, to: number): Promise<SourcePage> {
  const upcoming = (fetched.abortedTransactions ?? []).toSorted(
    (a, b) => b.firstOffset - a.firstOffset,
  )
  const aborting = new Set<number>()
  const batches: SourceBatch[] = []
  let [next, isCompacted] = [from, false]
  for (const entry of entriesOf(fetched.records)) {
    const isLegacy = (entry[at.magic] as number) < 2
    const { offset, bytes } = isLegacy ? await convertLegacy(entry) : checkBatch(entry)
    const span = getI32(bytes, at.lastOffsetDelta) + 1
    if (offset >= to) return { batches, next: Math.max(next, to), isCompacted: true }
    if (offset + span <= next) continue
    const count = getI32(bytes, at.count)
    isCompacted ||= offset > next || count < span
    next = offset + span
    while ((upcoming.at(-1)?.firstOffset ?? next) < next)
      aborting.add((upcoming.pop() as AbortedTransaction).producerId)
    const flags = bytes[flagsAt] as number
    const producerId = readI64(bytes, at.producerId)
    const isAborted = (flags & attribute.transactional) !== 0 && aborting.has(producerId)
    if (flags & attribute.control) aborting.delete(producerId)
    else if (count > 0 && !isAborted) {
      checkTimestamp(offset, readI64(bytes, at.maxTimestamp))
      const plain = flags & attribute.deleteHorizon ? await withoutDeleteHorizon(bytes) : bytes
      batches.push({ offset, next, bytes: withoutProducer(plain) })
    }
    if (next >= to) break
  }
  return { batches, next, isCompacted }
}

/** The complete batches or legacy messages. Both start with their offset and length. */
function* entriesOf(records: Uint8Array): Generator<Uint8Array> {
  for (let start = 0; start + at.magic < records.length; ) {
    const end = start + at.leaderEpoch + getI32(records, start + at.length)
    if (end <= start + at.magic) corrupt('a batch has an invalid length')
    if (end > records.length) return
    yield records.subarray(start, end)
    start = end
  }
}

function checkBatch(bytes: Uint8Array): Omit<SourceBatch, 'next'> {
  const offset = readI64(bytes, at.baseOffset)
  if (bytes[at.magic] !== 2 || bytes.length < kafkaHeaderBytes)
    corrupt(`the batch at offset ${offset} has an unknown format`)
  if (getU32(bytes, at.crc) !== crc32c(bytes.subarray(at.attributes)))
    corrupt(`the batch at offset ${offset} has a wrong CRC`)
  return { offset, bytes }
}

/** Produce rejects such a batch too, and the SDK cannot read it. */
function checkTimestamp(offset: number, timestamp: number): void {
  if (timestamp > Number.MAX_SAFE_INTEGER)
    corrupt(
      `the batch at offset ${offset} has a timestamp above 2^53 - 1, which is not in milliseconds`,
    )
}

function withoutProducer(batch: Uint8Array): Uint8Array {
  batch.fill(0, at.baseOffset, at.length).fill(0, at.leaderEpoch, at.magic)
  if (readI64(batch, at.producerId) < 0) return batch
  batch.fill(0xff, at.producerId, at.count)
  batch[flagsAt] = (batch[flagsAt] as number) & ~attribute.transactional
  putU32(batch, at.crc, crc32c(batch.subarray(at.attributes)))
  return batch
}

/** Kafka's cleaner stores a future time as the base timestamp (KIP-534), which would enter the time index here. */
function withoutDeleteHorizon(batch: Uint8Array): Promise<Uint8Array> {
  const flags = batch[flagsAt] as number
  const codec = kafkaCodecs[flags & attribute.codec] ?? corrupt('a batch has an unknown codec')
  const [horizon, count] = [readI64(batch, at.baseTimestamp), getI32(batch, at.count)]
  return withDecompressed(codec, batch.subarray(kafkaHeaderBytes), body => {
    const input = new VarintReader(body, corrupt)
    const writer = new RecordWriter(body.length)
    let baseTimestamp: number | undefined
    for (let i = 0; i < count; i++) {
      const end = input.varint() + input.at
      input.at++
      const timestamp = horizon + input.varint()
      baseTimestamp ??= timestamp
      writer.addEncoded(timestamp - baseTimestamp, body.subarray(input.at, end))
      input.at = end
    }
    return buildBatch(writer.done(), {
      attributes: flags,
      span: getI32(batch, at.lastOffsetDelta) + 1,
      count,
      baseTimestamp: baseTimestamp ?? -1,
      maxTimestamp: readI64(batch, at.maxTimestamp),
    })
  })
}

/** One batch for each message, so that the batches do not depend on where a fetch began. */
async function convertLegacy(message: Uint8Array): Promise<Omit<SourceBatch, 'next'>> {
  const { attributes, records } = await readLegacyMessage(message)
  const { offset, timestamp: baseTimestamp } =
    records[0] ?? corrupt('a compressed message has no records')
  const writer = new RecordWriter()
  let [span, maxTimestamp] = [0, -1]
  for (const record of records) {
    const offsetDelta = record.offset - offset
    writer.add({ ...record, offsetDelta, headers: [] }, record.timestamp - baseTimestamp)
    span = offsetDelta + 1
    maxTimestamp = Math.max(maxTimestamp, record.timestamp)
  }
  const fields = { attributes, span, count: records.length, baseTimestamp, maxTimestamp }
  return { offset, bytes: await buildBatch(writer.done(), fields) }
}

/** Uses gzip in place of any codec, as compaction does. */
async function buildBatch(records: Uint8Array, fields: KafkaBatchFields): Promise<Uint8Array> {
  const isCompressed = (fields.attributes & attribute.codec) !== 0
  const codec = kafkaCodecs.indexOf(isCompressed ? 'gzip' : 'none')
  const attributes = (fields.attributes & attribute.logAppendTime) | codec
  const body = isCompressed ? await compress('gzip', records) : records
  return kafkaBatch(body, { ...fields, attributes })
}
