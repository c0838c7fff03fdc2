// Kafka producer batches, ready to be proposed.

import { kafkaBatch } from '../../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../../broker/core/batches/record-writer.ts'
import { wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { crc32c } from '../../../../wire/bytes/crc32c.ts'
import type { StoredHeader } from '../../../../wire/kafka/kafka-batch.ts'
import { at, attribute, readKafkaHeader, wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'

export interface TestBatch {
  readonly batch: Uint8Array
  readonly header: StoredHeader
}

export interface BatchProducer {
  readonly producerId: number
  readonly producerEpoch: number
  readonly baseSequence: number
  /** Default true. */
  readonly transactional?: boolean
}

/** Each value is also its key, unless keys are given. */
export function transactionalBatch(
  values: readonly string[],
  maker: BatchProducer,
  keys: readonly string[] = values,
): TestBatch {
  const writer = new RecordWriter()
  values.forEach((value, offsetDelta) => {
    const [key, held] = [Buffer.from(keys[offsetDelta] ?? value), Buffer.from(value)]
    writer.add({ offsetDelta, timestamp: 1, key, value: held, headers: [] }, 0)
  })
  const made = kafkaBatch(writer.done(), {
    attributes: maker.transactional === false ? 0 : attribute.transactional,
    span: values.length,
    count: values.length,
    baseTimestamp: 1,
    maxTimestamp: 1,
  }) as Buffer
  made.writeBigInt64BE(BigInt(maker.producerId), at.producerId)
  made.writeInt16BE(maker.producerEpoch, at.producerEpoch)
  made.writeInt32BE(maker.baseSequence, at.baseSequence)
  made.writeUInt32BE(crc32c(made.subarray(at.attributes)), at.crc)
  const memory = Buffer.concat([Buffer.alloc(wrapperBytes), made])
  const batch = wrapInPlace(memory, wrapperBytes, made.length)
  return { batch, header: readKafkaHeader(batch) }
}
