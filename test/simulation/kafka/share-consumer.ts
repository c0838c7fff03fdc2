// One process of a Kafka share consumer (KIP-932). It accepts most records, and releases or ignores the others.
//
// Checks: only committed records are delivered, and none after it was accepted.

import { ackTypes } from '../../../broker/core/state/share/commands.ts'
import {
  shareAcknowledge,
  shareFetch,
  shareGroupHeartbeat,
} from '../../../wire/kafka/messages/share.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { decodeBatches } from './batches.ts'
import { check, groupErrors, KafkaClient, writeErrors } from './kafka-client.ts'
import {
  eventPartitions,
  eventsTopic,
  type FetchedRecord,
  type RecordModel,
} from './record-model.ts'

export interface ShareModel {
  readonly groupId: string
  readonly records: RecordModel
  /** The values that a consumer has tried to accept. */
  readonly processed: Set<string>
  /** When the broker confirmed that a value was accepted. */
  readonly acceptedAt: Map<string, number>
}

/** A delayed request from an earlier connection can replace the session. */
const sessionErrors = [...writeErrors, 'shareSessionNotFound', 'invalidShareSessionEpoch'] as const

export class ShareConsumer {
  private readonly cluster: ServiceCluster
  private readonly model: ShareModel
  private readonly coordinator: KafkaClient
  private readonly leader: KafkaClient
  private readonly identity: { readonly groupId: string; readonly memberId: string }
  private memberEpoch = 0
  private sessionEpoch = 0
  private topicId: string | undefined

  constructor(cluster: ServiceCluster, model: ShareModel) {
    this.cluster = cluster
    this.model = model
    this.coordinator = new KafkaClient(cluster, model.groupId)
    this.leader = new KafkaClient(cluster)
    this.identity = { groupId: model.groupId, memberId: cluster.rng.hex(8) }
  }

  /** One iteration of the poll loop. */
  async poll(): Promise<void> {
    const subscribedTopicNames = this.memberEpoch === 0 ? [eventsTopic] : null
    const request = {
      ...this.identity,
      memberEpoch: this.memberEpoch,
      rackId: null,
      subscribedTopicNames,
    }
    const reply = await this.coordinator.send(shareGroupHeartbeat, 1, request, [
      ...groupErrors,
      'unknownMemberId',
      'fencedMemberEpoch',
    ])
    this.memberEpoch = reply?.body.memberEpoch ?? this.memberEpoch
    this.topicId ??= reply?.body.assignment?.topics[0]?.topicId
    if (this.topicId !== undefined) await this.fetch(this.topicId)
    await this.cluster.clock.latency(400)
  }

  kill(): void {
    this.coordinator.disconnect()
    this.leader.disconnect()
  }

  private async fetch(topicId: string): Promise<void> {
    const { cluster, model, sessionEpoch } = this
    const requestedAt = cluster.clock.now()
    const partitions = eventPartitions.map(({ index }) => ({ index, batches: [] }))
    const limits = {
      maxWaitMs: 200,
      minBytes: 1,
      maxBytes: 1 << 16,
      maxRecords: cluster.rng.pick([3, 100]),
      batchSize: 100,
    }
    const topics = sessionEpoch === 0 ? [{ topicId, partitions }] : []
    const request = {
      ...this.identity,
      ...limits,
      sessionEpoch,
      acquireMode: cluster.rng.int(2),
      topics,
      forgottenTopics: [],
    }
    const reply = await this.leader.send(shareFetch, 2, request, sessionErrors)
    this.sessionEpoch = reply?.body.errorCode === 0 ? sessionEpoch + 1 : 0
    for (const { acquiredRecords, index, records } of reply?.body.topics[0]?.partitions ?? []) {
      const partition = eventPartitions[index]
      check(partition !== undefined, `partition ${index} was not requested`)
      const acquired = decodeBatches(records, 0).records.filter(({ offset }) =>
        acquiredRecords.some(each => each.firstOffset <= offset && offset <= each.lastOffset),
      )
      for (const record of acquired) {
        model.records.observe(partition, record)
        const acceptedAt = model.acceptedAt.get(record.value) ?? Number.POSITIVE_INFINITY
        check(acceptedAt > requestedAt, `${record.value} was delivered after it was accepted`)
      }
      const ignores = !cluster.isHealed && cluster.rng.chance(0.1)
      if (acquired.length > 0 && this.sessionEpoch > 0 && !ignores)
        await this.acknowledge(topicId, index, acquired)
    }
  }

  private async acknowledge(
    topicId: string,
    index: number,
    records: readonly FetchedRecord[],
  ): Promise<void> {
    const { cluster, model, sessionEpoch } = this
    const accepted = records.filter(() => cluster.isHealed || cluster.rng.chance(0.9))
    const batches = records.map(record => ({
      firstOffset: record.offset,
      lastOffset: record.offset,
      types: [accepted.includes(record) ? ackTypes.accept : ackTypes.release],
    }))
    for (const { value } of accepted) model.processed.add(value)
    const request = {
      ...this.identity,
      sessionEpoch,
      topics: [{ topicId, partitions: [{ index, batches }] }],
    }
    const reply = await this.leader.send(shareAcknowledge, 2, request, [
      ...sessionErrors,
      'invalidRecordState',
    ])
    this.sessionEpoch = reply?.body.errorCode === 0 ? sessionEpoch + 1 : 0
    if (reply === undefined || reply.error !== undefined) return
    for (const { value } of accepted) model.acceptedAt.set(value, cluster.clock.now())
    cluster.count('share records acknowledged')
  }
}
