// A Kafka group whose members start, stall, leave and die until the faults stop. The survivors must then get all
// partitions and read all records. Once they have stopped too, the group must become empty, so that it can be deleted.

import { consumerGroupDescribe } from '../../../wire/kafka/messages/consumer-groups.ts'
import { deleteGroups, describeGroups, listGroups } from '../../../wire/kafka/messages/groups.ts'
import { offsetDelete, offsetFetch } from '../../../wire/kafka/messages/offsets.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { GroupConsumer } from './group-consumer.ts'
import { GroupModel } from './group-model.ts'
import { sessionTimeoutMs } from './group-protocols.ts'
import { check, groupErrors, KafkaClient } from './kafka-client.ts'
import { eventPartitions, eventsTopic, type RecordModel } from './record-model.ts'

/** A mixed group converts between the protocols as its members change. */
export const groupKinds = ['classic', 'consumer', 'mixed'] as const

type GroupKind = (typeof groupKinds)[number]

const instanceIds = [null, null, 'static']
const progressMsMax = 20 * sessionTimeoutMs

export class ConsumerGroup {
  private readonly cluster: ServiceCluster
  private readonly records: RecordModel
  private readonly groupId: GroupKind
  private readonly model: GroupModel
  private readonly admin: KafkaClient
  private readonly live = new Set<GroupConsumer>()
  private running: Promise<unknown> = Promise.resolve()
  private isStopping = false

  constructor(cluster: ServiceCluster, records: RecordModel, kind: GroupKind) {
    this.cluster = cluster
    this.records = records
    this.groupId = kind
    this.model = new GroupModel(kind, cluster.clock)
    this.admin = new KafkaClient(cluster, kind)
  }

  start(): void {
    const members = instanceIds.map(instanceId => this.runMembers(instanceId))
    this.running = Promise.all(members).catch(error => this.cluster.world.fail(error))
  }

  /** Call once the faults and the producers have stopped. */
  async verifyProgress(): Promise<void> {
    const { cluster, groupId, model, records } = this
    await cluster.strict.within(`a stable group ${groupId}`, progressMsMax, this.untilStable())
    await cluster.strict.until(
      `consuming all records in ${groupId}`,
      progressMsMax,
      () => records.missing(eventPartitions, model.consumed).length === 0,
    )
  }

  async stop(): Promise<void> {
    this.isStopping = true
    await this.running
  }

  /** Call after {@link stop}. It waits without a request, which could make the coordinator load the group. */
  async verifyDeletion(): Promise<void> {
    const { admin, cluster, groupId } = this
    await cluster.strict.until(`removing the dead members of ${groupId}`, progressMsMax, () =>
      cluster.nodes.every(({ broker }) => {
        const group = broker.group(groupId)
        return group?.members.size === 0 && (group.classic?.members.size ?? 0) === 0
      }),
    )
    const requestedAt = cluster.clock.now()
    for (const fetched of await this.fetchOffsets()) this.model.checkFetched(fetched, requestedAt)
    await admin.call(
      offsetDelete,
      0,
      { groupId, topics: [{ name: eventsTopic, partitions: eventPartitions }] },
      groupErrors,
    )
    check((await this.fetchOffsets()).length === 0, `${groupId} has offsets after their deletion`)
    await admin.call(deleteGroups, 2, { groupIds: [groupId] }, groupErrors)
    const { body } = await admin.call(listGroups, 5, {}, groupErrors)
    check(
      body.groups.every(each => each.groupId !== groupId),
      `${groupId} is listed after its deletion`,
    )
  }

  /** Runs one process after another. */
  private async runMembers(instanceId: string | null): Promise<void> {
    const { cluster, groupId, model: group, records } = this
    const { clock, rng } = cluster
    while (!this.isStopping) {
      const isClassic = groupId === 'mixed' ? rng.chance(0.7) : groupId === 'classic'
      const consumer = new GroupConsumer(cluster, { records, group, isClassic, instanceId })
      this.live.add(consumer)
      do await consumer.poll()
      while (!this.isStopping && (cluster.isHealed || rng.chance(0.9)))
      this.live.delete(consumer)
      await consumer.stop()
      if (!this.isStopping) await clock.latency(sessionTimeoutMs)
    }
  }

  /** Waits until the coordinator lists exactly the live members, and they own each partition once. */
  private async untilStable(): Promise<void> {
    for (;;) {
      const listed = (await this.describeMembers()).map(({ memberId }) => memberId)
      const live = [...this.live].map(({ protocol }) => protocol)
      const owned = live.flatMap(each => each.owned).sort((a, b) => a - b)
      const hasAll =
        live.length === instanceIds.length && live.every(each => listed.includes(each.memberId))
      if (
        hasAll &&
        listed.length === live.length &&
        owned.join() === [...eventPartitions.keys()].join()
      )
        return
      await this.cluster.clock.sleep(sessionTimeoutMs / 4)
    }
  }

  private async describeMembers(): Promise<readonly { readonly memberId: string }[]> {
    const request = { groupIds: [this.groupId], includeAuthorizedOperations: false }
    // The group does not exist until its first member has joined.
    const errors = [...groupErrors, 'groupIdNotFound'] as const
    const { body } = await (this.groupId === 'consumer'
      ? this.admin.call(consumerGroupDescribe, 1, request, errors)
      : this.admin.call(describeGroups, 6, request, errors))
    return body.groups[0]?.members ?? []
  }

  private async fetchOffsets() {
    const { body } = await this.admin.call(
      offsetFetch,
      7,
      { groupId: this.groupId, topics: null },
      groupErrors,
    )
    return body.topics.flatMap(({ partitions }) => partitions)
  }
}
