// An idempotent Kafka producer. It pipelines batches, and resends them to any broker until they are acknowledged.

import { produce } from '../../../wire/kafka/messages/records.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { encodeBatch, type ProducerIdentity } from './batches.ts'
import {
  check,
  type ErrorName,
  KafkaClient,
  transactionErrors,
  writeErrors,
} from './kafka-client.ts'
import {
  allPartitions,
  type Outcome,
  type RecordModel,
  type TopicPartition,
} from './record-model.ts'

const keys = 4

/** Sends a batch once. Resolves with its base offset or its error, or with undefined if it must be sent again. */
type SendBatch = (
  client: KafkaClient,
  version: number,
  errors: readonly ErrorName[],
) => Promise<number | ErrorName | undefined>

/** Numbers the batches of one producer epoch. */
export class BatchSequencer {
  private readonly cluster: ServiceCluster
  private readonly model: RecordModel
  private readonly producer: ProducerIdentity
  private readonly sequences = new Map<TopicPartition, number>()

  constructor(cluster: ServiceCluster, model: RecordModel, producer: ProducerIdentity) {
    this.cluster = cluster
    this.model = model
    this.producer = producer
  }

  next(partition: TopicPartition, outcome: Outcome): SendBatch {
    const { cluster, model, producer } = this
    const { clock, rng } = cluster
    const records = Array.from({ length: 1 + rng.int(3) }, () =>
      model.create(partition, `key ${rng.int(keys)}`, outcome),
    )
    const sequence = this.sequences.get(partition) ?? 0
    this.sequences.set(partition, sequence + records.length)
    const batch = encodeBatch(records, producer, sequence, Math.floor(clock.wall()))
    const topics = [{ ...partition, partitions: [{ ...partition, records: batch }] }]
    const request = { ...producer, acks: -1, timeoutMs: 1000, topics }
    return async (client, version, errors) => {
      const reply = await client.send(produce, version, request, [...writeErrors, ...errors])
      if (reply === undefined || reply.error !== undefined) return reply?.error
      const base = reply.body.topics[0]?.partitions[0]?.baseOffset ?? -1
      for (const [i, record] of records.entries())
        model.locate(partition, { ...record, offset: base + i })
      cluster.count('batch acknowledged')
      return base
    }
  }
}

/** Writes until the faults have stopped, and at least once. */
export async function runProducer(cluster: ServiceCluster, model: RecordModel): Promise<void> {
  const { clock, rng } = cluster
  const client = new KafkaClient(cluster)
  const init = { transactionalId: null, transactionTimeoutMs: 0 }
  const { body } = await client.call(initProducerId, 4, init, transactionErrors)
  const sequencer = new BatchSequencer(cluster, model, { ...init, ...body })
  const version = rng.pick([3, 9, 12])
  const lastOffsets = new Map<TopicPartition, number>()
  do {
    await clock.latency(400)
    const partition = rng.pick(allPartitions)
    const length = 1 + rng.int(3)
    const pending = Array.from({ length }, () => sequencer.next(partition, { state: 'committed' }))
    while (pending.length > 0) {
      await client.connect()
      // A batch is out of order only if one before it has failed.
      const sending = pending.map((send, i) =>
        send(client, version, i === 0 ? [] : ['outOfOrderSequence']),
      )
      for (const offset of await Promise.all(sending)) {
        if (offset === undefined) break
        check(typeof offset === 'number', 'pipelined batches were proposed out of order')
        check(offset > (lastOffsets.get(partition) ?? -1), `the batch at ${offset} was reordered`)
        lastOffsets.set(partition, offset)
        void pending.shift()
      }
    }
  } while (!cluster.isHealed)
}
