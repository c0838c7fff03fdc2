// Encodes and decodes the uncompressed Kafka batches of the simulated clients.

import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { at, attribute, kafkaHeaderBytes } from '../../../wire/kafka/kafka-batch.ts'
import { VarintReader } from '../../../wire/kafka/kafka-records.ts'
import { InvariantError } from '../log-model.ts'
import { check } from './kafka-client.ts'
import type { FetchedRecord, SimRecord } from './record-model.ts'

export interface ProducerIdentity {
  readonly transactionalId: string | null
  readonly producerId: number
  readonly producerEpoch: number
}

export function encodeBatch(
  records: readonly Pick<SimRecord, 'key' | 'value'>[],
  producer: ProducerIdentity,
  sequence: number,
  timestamp: number,
): Uint8Array {
  const writer = new RecordWriter()
  for (const [offsetDelta, { key, value }] of records.entries()) {
    writer.add(
      { offsetDelta, timestamp, key: Buffer.from(key), value: Buffer.from(value), headers: [] },
      0,
    )
  }
  const batch = kafkaBatch(writer.done(), {
    attributes: producer.transactionalId === null ? 0 : attribute.transactional,
    span: records.length,
    count: records.length,
    baseTimestamp: timestamp,
    maxTimestamp: timestamp,
  }) as Buffer
  batch.writeBigInt64BE(BigInt(producer.producerId), at.producerId)
  batch.writeInt16BE(producer.producerEpoch, at.producerEpoch)
  batch.writeInt32BE(sequence, at.baseSequence)
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
  return batch
}

/** The records from an offset on, and the offset to fetch next. */
export function decodeBatches(
  bytes: Uint8Array | null,
  from: number,
): { readonly records: readonly FetchedRecord[]; readonly next: number } {
  const records: FetchedRecord[] = []
  let next = from
  for (let rest = Buffer.from(bytes ?? []); rest.length > 0; ) {
    const batch = rest.subarray(0, at.leaderEpoch + rest.readInt32BE(at.length))
    rest = rest.subarray(batch.length)
    check(batch.readUInt32BE(at.crc) === crc32c(batch.subarray(at.attributes)), 'wrong batch CRC')
    const base = Number(batch.readBigInt64BE(at.baseOffset))
    const end = base + batch.readInt32BE(at.lastOffsetDelta) + 1
    check(end > next, `a batch that ends at ${end} follows offset ${next}`)
    next = end
    if ((batch.readInt16BE(at.attributes) & attribute.control) === 0)
      records.push(...decodeRecords(batch, base))
  }
  return { records: records.filter(({ offset }) => offset >= from), next }
}

/** A record is `length · attributes · timestamp delta · offset delta · key · value · headers`. */
function decodeRecords(batch: Buffer, base: number): readonly FetchedRecord[] {
  const reader = new VarintReader(batch, reason => {
    throw new InvariantError(`malformed batch: ${reason}`)
  })
  const text = (): string => {
    const length = reader.varint()
    reader.at += length
    return batch.toString('utf8', reader.at - length, reader.at)
  }
  reader.at = kafkaHeaderBytes
  return Array.from({ length: batch.readInt32BE(at.count) }, () => {
    const end = reader.varint() + reader.at
    reader.at++
    reader.varint()
    const record = { offset: base + reader.varint(), key: text(), value: text() }
    reader.at = end
    return record
  })
}
