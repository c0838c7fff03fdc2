// One process of a Kafka consumer: it stays in its group, reads its partitions and commits their offsets.

import { offsetCommit, offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import { listOffsets } from '../../../wire/kafka/messages/records.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import type { GroupModel, Owner } from './group-model.ts'
import {
  ClassicProtocol,
  ConsumerProtocol,
  type GroupIdentity,
  type GroupProtocol,
  sessionTimeoutMs,
} from './group-protocols.ts'
import { groupErrors, KafkaClient, leaderErrors } from './kafka-client.ts'
import { Reader } from './reader.ts'
import { eventPartitions, eventsTopic, type RecordModel } from './record-model.ts'

export interface ConsumerOptions {
  readonly records: RecordModel
  readonly group: GroupModel
  readonly isClassic: boolean
  readonly instanceId: string | null
}

export class GroupConsumer {
  readonly protocol: GroupProtocol
  private readonly cluster: ServiceCluster
  private readonly group: GroupModel
  private readonly identity: GroupIdentity
  private readonly client: KafkaClient
  private readonly reader: Reader

  constructor(cluster: ServiceCluster, { group, instanceId, isClassic, records }: ConsumerOptions) {
    this.cluster = cluster
    this.group = group
    this.identity = { groupId: group.groupId, instanceId }
    this.client = new KafkaClient(cluster, group.groupId)
    this.reader = new Reader(cluster, records, [])
    this.protocol = isClassic
      ? new ClassicProtocol(this.client, this.identity)
      : new ConsumerProtocol(this.client, this.identity, () => cluster.rng.hex(8))
  }

  /** One iteration of the poll loop. */
  async poll(): Promise<void> {
    const { cluster, group, protocol, reader } = this
    await protocol.step()
    for (const partition of eventPartitions) {
      if (protocol.owned.includes(partition.index)) group.assign(this.owner, partition.index)
      else reader.positions.delete(partition)
    }
    if (reader.positions.size < protocol.owned.length) await this.fetchOffsets()
    const known = reader.values.size
    if (reader.positions.size > 0) await reader.poll(0)
    for (const value of reader.values) group.consumed.add(value)
    const stalls = !cluster.isHealed && cluster.rng.chance(0.03)
    if (stalls) await cluster.clock.sleep(2 * sessionTimeoutMs)
    if (stalls || reader.values.size > known) await this.commit()
    await cluster.clock.sleep(sessionTimeoutMs / 4)
  }

  /** Leaves the group, or dies without leaving it. */
  async stop(): Promise<void> {
    const leaves = this.cluster.rng.chance(0.4)
    if (leaves) await this.protocol.leave()
    this.cluster.count(leaves ? 'member left' : 'member died')
    this.client.disconnect()
  }

  private get owner(): Owner {
    return { name: this.identity.instanceId ?? this.protocol.memberId, epoch: this.protocol.epoch }
  }

  private async fetchOffsets(): Promise<void> {
    const requestedAt = this.cluster.clock.now()
    const groups = [
      { ...this.identity, topics: [{ name: eventsTopic, partitions: this.protocol.owned }] },
    ]
    const reply = await this.client.send(offsetFetch, 8, { groups }, groupErrors)
    for (const fetched of reply?.body.groups[0]?.topics[0]?.partitions ?? []) {
      this.group.checkFetched(fetched, requestedAt)
      const partition = eventPartitions[fetched.index]
      if (partition !== undefined) this.reader.positions.set(partition, Math.max(0, fetched.offset))
      if (fetched.offset < 0) await this.resolveEarliest(fetched.index)
    }
  }

  /** As `auto.offset.reset` does, from which the broker learns where the consumer starts. */
  private async resolveEarliest(index: number): Promise<void> {
    const topics = [{ name: eventsTopic, partitions: [{ index, timestamp: -2 }] }]
    const request = { replicaId: -1, isolationLevel: 0, topics }
    await this.client.send(listOffsets, 7, request, leaderErrors)
  }

  private async commit(): Promise<void> {
    const { commitErrors, epoch, memberId } = this.protocol
    const partitions = [...this.reader.positions].map(([{ index }, offset]) =>
      this.group.beginCommit(this.owner, index, offset),
    )
    if (partitions.length === 0) return
    const request = {
      ...this.identity,
      memberId,
      generationOrEpoch: epoch,
      topics: [{ name: eventsTopic, partitions }],
    }
    const reply = await this.client.send(offsetCommit, 9, request, commitErrors)
    if (reply === undefined) return
    for (const commit of partitions) this.group.endCommit(commit, reply.error === undefined)
    if (partitions.some(({ isFenced }) => isFenced)) this.cluster.count('former owner fenced')
  }
}
