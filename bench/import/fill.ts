// Fills a Kafka topic quickly, with the batches that Kafka's Java producer sends by default: 16 KiB, and idempotent.

import { randomBytes } from 'node:crypto'
import { kafkaBatch } from '../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../broker/core/batches/record-writer.ts'
import { KafkaCluster } from '../../loglets/kafka/cluster.ts'
import { connectKafka } from '../../loglets/kafka/connection.ts'
import { checked } from '../../loglets/kafka/errors.ts'
import { nodeClock } from '../../loglets/ports/node-clock.ts'
import { crc32c } from '../../wire/bytes/crc32c.ts'
import { at } from '../../wire/kafka/kafka-batch.ts'
import { produce } from '../../wire/kafka/messages/records.ts'

export const valueBytes = 200
const recordsPerBatch = 73
/** Later versions need the topic's id. */
const produceByName = { ...produce, versions: [3, 9] } as const

/** `bytes` counts the values. @returns the number of records */
export async function fillTopic(
  host: string,
  name: string,
  partitions: number,
  bytes: number,
): Promise<number> {
  const cluster = new KafkaCluster(
    { hosts: [host], tls: false, sasl: undefined },
    connectKafka,
    nodeClock,
  )
  const writer = new RecordWriter()
  for (let i = 0; i < recordsPerBatch; i++) {
    const record = {
      offsetDelta: i,
      timestamp: 0,
      key: Buffer.from(`key-${i}`),
      value: randomBytes(valueBytes),
    }
    writer.add({ ...record, headers: [] }, 0)
  }
  const rounds = Math.ceil(bytes / (partitions * recordsPerBatch * valueBytes))
  for (let round = 0; round < rounds; round++) {
    const records = [batchOf(writer.done(), round * recordsPerBatch)]
    const topics = [
      { name, partitions: Array.from({ length: partitions }, (_, index) => ({ index, records })) },
    ]
    const request = { transactionalId: null, acks: -1, timeoutMs: 30_000, topics }
    // A new topic has no leaders at first. Kafka drops the duplicates of a retry.
    await cluster.retry(async () => {
      const response = await cluster.sendToAny(produceByName, request)
      for (const result of response.topics[0]?.partitions ?? []) checked(name, result)
    })
  }
  cluster.close()
  return rounds * partitions * recordsPerBatch
}

function batchOf(records: Uint8Array, sequence: number): Uint8Array {
  const [count, now] = [recordsPerBatch, Date.now()]
  const batch = kafkaBatch(records, {
    attributes: 0,
    span: count,
    count,
    baseTimestamp: now,
    maxTimestamp: now,
  }) as Buffer
  batch.writeBigInt64BE(1_000_000n, at.producerId)
  batch.writeInt16BE(0, at.producerEpoch)
  batch.writeInt32BE(sequence, at.baseSequence)
  batch.writeUInt32BE(crc32c(batch.subarray(at.attributes)), at.crc)
  return batch
}
