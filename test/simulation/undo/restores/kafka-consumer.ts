// The only member of a Kafka group, with either protocol. Like Java's client, it keeps its positions for as long as it
// keeps its assignment. A classic member starts at the end of a partition that has no offset, which is Kafka's default.

import { kafkaError } from '../../../../broker/kafka/errors.ts'
import { offsetCommit, offsetFetch } from '../../../../wire/kafka/messages/offsets.ts'
import { fetch, listOffsets } from '../../../../wire/kafka/messages/records.ts'
import { decodeBatches } from '../../kafka/batches.ts'
import { ClassicProtocol, ConsumerProtocol } from '../../kafka/group-protocols.ts'
import { groupErrors, KafkaClient, leaderErrors } from '../../kafka/kafka-client.ts'
import { fetchPartitionCount } from './kafka-producers.ts'
import type { Consumer, Subject } from './subject.ts'

const [earliest, latest] = [-2, -1]
const readCommitted = 1
const pollsPerCommitMax = 20
const missing = 'unknownTopicOrPartition'

export class KafkaConsumer implements Consumer {
  readonly group: string
  readonly consumed = new Set<string>()
  private readonly subject: Subject
  private readonly name: string
  private readonly coordinator: KafkaClient
  private readonly client: KafkaClient
  private readonly protocol: ClassicProtocol | ConsumerProtocol
  private readonly positions = new Map<number, number>()
  private partitions = 0
  /** Identifies the assignment to which the positions belong. */
  private assignment = ''

  constructor(subject: Subject) {
    const { cluster, model } = subject
    this.subject = subject
    this.name = model.topic
    this.group = `${model.topic}-kafka`
    this.coordinator = new KafkaClient(cluster, this.group)
    this.client = new KafkaClient(cluster)
    const identity = { groupId: this.group, instanceId: null }
    const subscription = { topic: model.topic, partitions: () => this.partitions }
    this.protocol = cluster.rng.chance(0.5)
      ? new ClassicProtocol(this.coordinator, identity, subscription)
      : new ConsumerProtocol(this.coordinator, identity, () => cluster.rng.hex(8), model.topic)
  }

  async run(): Promise<void> {
    const { positions, protocol, subject } = this
    const { clock, rng } = subject.cluster
    while (!subject.isDone) {
      if (protocol instanceof ClassicProtocol && (this.partitions === 0 || rng.chance(0.3))) {
        const partitions = await fetchPartitionCount(this.client, this.name)
        if (partitions !== this.partitions) protocol.requestJoin()
        this.partitions = partitions
      }
      await protocol.step()
      const assignment = `${protocol.memberId} ${protocol.assignmentId}`
      if (assignment !== this.assignment) positions.clear()
      this.assignment = assignment
      if (positions.size < protocol.owned.length) await this.fetchOffsets()
      let polls = 0
      while (positions.size > 0 && polls < pollsPerCommitMax && (await this.poll())) polls++
      if (polls > 0) await this.commit()
      await clock.latency(400)
    }
  }

  private async fetchOffsets(): Promise<void> {
    const { group: groupId, name, positions, protocol } = this
    const partitions = protocol.owned.filter(index => !positions.has(index))
    const groups = [{ groupId, topics: [{ name, partitions }] }]
    const reply = await this.coordinator.send(offsetFetch, 8, { groups }, [...groupErrors, missing])
    if (reply?.error !== undefined) return
    for (const { index, offset } of reply?.body.groups[0]?.topics[0]?.partitions ?? []) {
      if (offset >= 0) positions.set(index, offset)
      else await this.reset(index, protocol instanceof ClassicProtocol ? latest : earliest)
    }
  }

  private async reset(index: number, timestamp: number): Promise<void> {
    const topics = [{ name: this.name, partitions: [{ index, timestamp }] }]
    const request = { replicaId: -1, isolationLevel: readCommitted, topics }
    const reply = await this.client.send(listOffsets, 7, request, [...leaderErrors, missing])
    const offset = reply?.body.topics[0]?.partitions[0]?.offset ?? -1
    if (offset >= 0) this.positions.set(index, offset)
  }

  /** @returns whether a position has advanced */
  private async poll(): Promise<boolean> {
    const { name, positions } = this
    const maxBytes = 1 << 16
    const partitions = [...positions].map(([index, fetchOffset]) => ({
      index,
      fetchOffset,
      maxBytes,
    }))
    const request = {
      sessionId: 0,
      sessionEpoch: -1,
      maxWaitMs: 0,
      minBytes: 1,
      maxBytes,
      isolationLevel: readCommitted,
      topics: [{ name, partitions }],
      forgottenTopics: [],
    }
    const errors = [...leaderErrors, missing, 'offsetOutOfRange'] as const
    const reply = await this.client.send(fetch, 12, request, errors)
    let hasAdvanced = false
    for (const { index, errorCode, records: bytes } of reply?.body.topics[0]?.partitions ?? []) {
      if (errorCode === kafkaError.offsetOutOfRange) await this.reset(index, earliest)
      if (errorCode !== 0) continue
      const from = positions.get(index) ?? 0
      const { records, next } = decodeBatches(bytes, from)
      for (const record of records) this.consumed.add(this.subject.model.observe(record).value)
      positions.set(index, next)
      hasAdvanced ||= next > from
    }
    return hasAdvanced
  }

  private async commit(): Promise<void> {
    const { commitErrors, epoch, memberId } = this.protocol
    const partitions = [...this.positions].map(([index, offset]) => ({
      index,
      offset,
      metadata: '',
    }))
    const request = {
      groupId: this.group,
      instanceId: null,
      memberId,
      generationOrEpoch: epoch,
      topics: [{ name: this.name, partitions }],
    }
    await this.coordinator.send(offsetCommit, 9, request, [...commitErrors, missing])
  }
}
