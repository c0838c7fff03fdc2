// An idempotent and a transactional Kafka producer. Both refresh their metadata rarely, so they often use the partition
// count of a topic that is gone.

import { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import { produce } from '../../../../wire/kafka/messages/records.ts'
import {
  addPartitionsToTxn,
  endTxn,
  initProducerId,
} from '../../../../wire/kafka/messages/transactions.ts'
import { encodeBatch, type ProducerIdentity } from '../../kafka/batches.ts'
import {
  type ErrorName,
  KafkaClient,
  transactionErrors,
  writeErrors,
} from '../../kafka/kafka-client.ts'
import { hasStaleBroker, keyCount, type Subject } from './subject.ts'
import { type Outcome, openOutcome, partitionOf } from './topic-model.ts'

/** A broker's clock may be far behind, and an auto-created topic rejects records from its future. */
const recordAgeMs = 86_400_000
const fencedErrors: readonly ErrorName[] = [
  'producerFenced',
  'invalidProducerEpoch',
  'invalidTxnState',
  'invalidProducerIdMapping',
  'unknownProducerId',
]

/** 0 if the topic is missing. */
export async function fetchPartitionCount(client: KafkaClient, name: string): Promise<number> {
  const request = { topics: [{ name }], allowAutoTopicCreation: false }
  const errors = ['unknownTopicOrPartition'] as const
  const { body } = await client.call(metadata, 9, request, errors)
  return body.topics[0]?.partitions.length ?? 0
}

export class KafkaProducer {
  private readonly subject: Subject
  private readonly name: string
  private readonly client: KafkaClient
  /** From version 12 on, a batch adds its partition to the transaction. */
  private readonly version: number
  private identity: ProducerIdentity = { transactionalId: null, producerId: -1, producerEpoch: -1 }
  private readonly lanes = new Map<number, { next: number; readonly usedSince: number }>()
  private partitions: number

  constructor(subject: Subject, name: string, partitions: number) {
    this.subject = subject
    this.name = name
    this.client = new KafkaClient(subject.cluster)
    this.version = subject.cluster.rng.pick([9, 12])
    this.partitions = partitions
  }

  async runIdempotent(): Promise<void> {
    const { subject } = this
    await this.initialize(null)
    while (!subject.isDone) {
      const outcome = openOutcome(false)
      const isWritten = await this.write(outcome)
      subject.model.end(outcome, isWritten ? 'committed' : 'unknown')
      if (!isWritten) await this.initialize(null)
      await subject.cluster.clock.latency(400)
    }
  }

  /** A transaction is open for most of the time, so that the mistakes and their restores meet one. */
  async runTransactions(): Promise<void> {
    const { client, subject } = this
    const { clock, count, rng } = subject.cluster
    while (!subject.isDone) {
      // With a new epoch, no delayed request becomes a part of this transaction.
      await this.initialize(`${subject.model.topic}-writer`)
      const outcome = openOutcome(true)
      let isWhole = true
      for (let batches = 1 + rng.int(3); batches > 0 && isWhole; batches--) {
        isWhole = await this.write(outcome)
        await clock.latency(600)
      }
      const committed = isWhole && rng.chance(0.65)
      if (committed) outcome.state = 'committing'
      const { unknownOutcomes } = client
      const { error } = await client.call(
        endTxn,
        this.version === 12 ? 5 : 3,
        { ...this.transactional, committed },
        [...transactionErrors, ...fencedErrors],
      )
      const failed = committed && client.unknownOutcomes > unknownOutcomes ? 'unknown' : 'aborted'
      subject.model.end(outcome, committed && error === undefined ? 'committed' : failed)
      count(`transaction ${outcome.state}`)
    }
  }

  private get transactional(): ProducerIdentity & { readonly transactionalId: string } {
    return { ...this.identity, transactionalId: this.identity.transactionalId ?? '' }
  }

  private async initialize(transactionalId: string | null): Promise<void> {
    const request = { transactionalId, transactionTimeoutMs: 3000 }
    const { body } = await this.client.call(initProducerId, 4, request, transactionErrors)
    const { producerId, producerEpoch } = body
    this.identity = { transactionalId, producerId, producerEpoch }
    this.lanes.clear()
  }

  /** @returns false if the batch has failed */
  private async write(outcome: Outcome): Promise<boolean> {
    const { client, identity, name: writer } = this
    const { cluster, model } = this.subject
    const { clock, rng } = cluster
    if (rng.chance(0.1)) await this.refresh()
    const key = `key ${rng.int(keyCount)}`
    const index = partitionOf(key, this.partitions)
    if (outcome.isTransaction && this.version < 12 && !(await this.addPartition(index)))
      return false
    const lane = this.lanes.getOrInsert(index, { next: 0, usedSince: clock.now() })
    const records = Array.from({ length: 1 + rng.int(3) }, () => model.create(writer, key, outcome))
    const batch = encodeBatch(records, identity, lane.next, Math.floor(clock.wall()) - recordAgeMs)
    const topics = [{ name: model.topic, partitions: [{ index, records: batch }] }]
    const request = { ...identity, acks: -1, timeoutMs: 1000, topics }
    const errors: ErrorName[] = [...writeErrors, 'unknownTopicOrPartition', 'outOfOrderSequence']
    if (outcome.isTransaction) errors.push(...fencedErrors)
    for (;;) {
      const mayBeStale = hasStaleBroker(this.subject)
      const reply = await client.send(produce, this.version, request, errors)
      if (reply?.error !== undefined) {
        if (reply.error === 'outOfOrderSequence' && !mayBeStale)
          model.checkLaneReset(writer, lane.usedSince)
        await this.refresh()
        return false
      }
      // A lost response makes the retry likely to cross a step of a restore.
      if (reply !== undefined && !rng.chance(0.15)) {
        const offset = reply.body.topics[0]?.partitions[0]?.baseOffset ?? -1
        model.acknowledge(records, { partition: index, offset })
        lane.next += records.length
        return true
      }
      for (const record of records) record.isInDoubt = true
      await clock.latency(200)
    }
  }

  private async addPartition(index: number): Promise<boolean> {
    const topics = [{ name: this.subject.model.topic, partitions: [index] }]
    const { error } = await this.client.call(
      addPartitionsToTxn,
      3,
      { ...this.transactional, topics },
      [...transactionErrors, ...fencedErrors, 'unknownTopicOrPartition'],
    )
    if (error !== undefined) await this.refresh()
    return error === undefined
  }

  private async refresh(): Promise<void> {
    this.partitions =
      (await fetchPartitionCount(this.client, this.subject.model.topic)) || this.partitions
  }
}
