// A read-committed Kafka reader with a fetch session (KIP-227). It checks each record against the model.

import { fetch, listOffsets } from '../../../wire/kafka/messages/records.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { decodeBatches } from './batches.ts'
import { check, KafkaClient, leaderErrors } from './kafka-client.ts'
import type { RecordModel, TopicPartition } from './record-model.ts'

const [readUncommitted, readCommitted] = [0, 1]
const latest = -1
const noSession = { sessionId: 0, sessionEpoch: 0 }

export class Reader {
  readonly values = new Set<string>()
  /** The next offset of each partition that it reads. */
  readonly positions = new Map<TopicPartition, number>()
  private readonly cluster: ServiceCluster
  private readonly model: RecordModel
  private readonly client: KafkaClient
  private session = noSession
  /** The positions that the session has. */
  private sent = new Map<TopicPartition, number>()

  constructor(cluster: ServiceCluster, model: RecordModel, partitions: readonly TopicPartition[]) {
    this.cluster = cluster
    this.model = model
    this.client = new KafkaClient(cluster)
    for (const partition of partitions) this.positions.set(partition, 0)
  }

  /** Sends one fetch. */
  async poll(maxWaitMs: number): Promise<void> {
    const { positions, sent, session } = this
    const maxBytes = this.cluster.rng.pick([300, 1 << 16])
    const topics = [...positions]
      .filter(([partition, offset]) => sent.get(partition) !== offset)
      .map(([{ index, name }, fetchOffset]) => ({
        name,
        partitions: [{ index, fetchOffset, maxBytes }],
      }))
    const forgottenTopics = [...sent.keys()]
      .filter(each => !positions.has(each))
      .map(({ index, name }) => ({ name, partitions: [index] }))
    const request = {
      ...session,
      maxWaitMs,
      minBytes: 1,
      maxBytes,
      isolationLevel: readCommitted,
      topics,
      forgottenTopics,
    }
    // After a crash between two fetches, the next connection may lead to another broker.
    const reply = await this.client.send(fetch, 12, request, [
      ...leaderErrors,
      'fetchSessionIdNotFound',
    ])
    const sessionId = reply?.body.sessionId ?? 0
    this.session =
      sessionId === 0 ? noSession : { sessionId, sessionEpoch: session.sessionEpoch + 1 }
    this.sent = new Map(sessionId === 0 ? [] : positions)
    for (const { name, partitions } of reply?.body.topics ?? []) {
      for (const { index, records } of partitions) this.receive({ name, index }, records)
    }
  }

  /** Reads up to the high watermarks, which requires all transactions to end, and checks that nothing was skipped. */
  async readToEnd(): Promise<void> {
    for (const partition of this.positions.keys()) {
      const topics = [{ ...partition, partitions: [{ ...partition, timestamp: latest }] }]
      const request = { replicaId: -1, isolationLevel: readUncommitted, topics }
      const { body } = await this.client.call(listOffsets, 7, request, leaderErrors)
      const end = body.topics[0]?.partitions[0]?.offset ?? 0
      while ((this.positions.get(partition) ?? 0) < end) await this.poll(500)
    }
    const missing = this.model.missing([...this.positions.keys()], this.values)
    check(missing.length === 0, `committed records were not read: ${missing.join(', ')}`)
  }

  private receive({ index, name }: TopicPartition, bytes: Uint8Array | null): void {
    const entry = [...this.positions].find(([each]) => each.name === name && each.index === index)
    check(entry !== undefined, `${name}[${index}] was not requested`)
    const [partition, from] = entry
    const { next, records } = decodeBatches(bytes, from)
    for (const record of records) {
      this.model.observe(partition, record)
      this.values.add(record.value)
    }
    this.positions.set(partition, next)
  }
}
