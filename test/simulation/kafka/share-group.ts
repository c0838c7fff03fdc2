// A Kafka share group whose consumers die and restart until the faults stop. It must then finish all committed records.
// Once its members have timed out, its offsets can be reset and deleted.

import { deliveryCountLimitMax } from '../../../broker/core/state/share-limits.ts'
import { incrementalAlterConfigs } from '../../../wire/kafka/messages/configs.ts'
import {
  alterShareGroupOffsets,
  deleteShareGroupOffsets,
  describeShareGroupOffsets,
  shareGroupDescribe,
} from '../../../wire/kafka/messages/share-admin.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import { check, groupErrors, KafkaClient, writeErrors } from './kafka-client.ts'
import { eventPartitions, eventsTopic, type RecordModel } from './record-model.ts'
import { ShareConsumer, type ShareModel } from './share-consumer.ts'

const groupId = 'workers'
const groupResource = 32
const pollMs = 300
const progressMsMax = 20_000
const config = {
  'share.auto.offset.reset': 'earliest',
  'share.delivery.count.limit': String(deliveryCountLimitMax),
  'share.record.lock.duration.ms': '1000',
  'share.heartbeat.interval.ms': '300',
  'share.session.timeout.ms': '1000',
}

export class ShareGroup {
  private readonly cluster: ServiceCluster
  private readonly model: ShareModel
  private readonly admin: KafkaClient
  private running: Promise<unknown> = Promise.resolve()
  private isStopping = false

  constructor(cluster: ServiceCluster, records: RecordModel) {
    this.cluster = cluster
    this.model = { groupId, records, processed: new Set(), acceptedAt: new Map() }
    this.admin = new KafkaClient(cluster, groupId)
  }

  async start(): Promise<void> {
    const configs = Object.entries(config).map(([name, value]) => ({ name, operation: 0, value }))
    const resources = [{ resourceType: groupResource, resourceName: groupId, configs }]
    await this.admin.call(
      incrementalAlterConfigs,
      1,
      { resources, validateOnly: false },
      writeErrors,
    )
    const consumers = [this.runConsumers(), this.runConsumers()]
    this.running = Promise.all(consumers).catch(error => this.cluster.world.fail(error))
  }

  /** Call once the faults and the producers have stopped, and all transactions have ended. */
  async verify(): Promise<void> {
    const { admin, cluster, model } = this
    await cluster.strict.within('finishing the share group', progressMsMax, this.untilFinished())
    const missing = model.records.missing(eventPartitions, model.processed)
    check(missing.length === 0, `the share group skipped ${missing.join(', ')}`)
    this.isStopping = true
    await this.running
    await cluster.strict.within('removing dead share consumers', progressMsMax, this.untilEmpty())
    const topics = [
      {
        name: eventsTopic,
        partitions: eventPartitions.map(({ index }) => ({ index, startOffset: 0 })),
      },
    ]
    await admin.call(alterShareGroupOffsets, 0, { groupId, topics }, groupErrors)
    const starts = (await this.describeOffsets()).filter(({ startOffset }) => startOffset === 0)
    check(starts.length === eventPartitions.length, 'the share offsets were not reset')
    await admin.call(deleteShareGroupOffsets, 0, { groupId, topics }, groupErrors)
    check((await this.describeOffsets()).length === 0, 'the share offsets were not deleted')
  }

  /** Runs one process after another. */
  private async runConsumers(): Promise<void> {
    const { cluster } = this
    while (!this.isStopping) {
      const consumer = new ShareConsumer(cluster, this.model)
      do await consumer.poll()
      while (!this.isStopping && (cluster.isHealed || cluster.rng.chance(0.9)))
      consumer.kill()
    }
  }

  private async untilFinished(): Promise<void> {
    for (;;) {
      const finished = (await this.describeOffsets()).filter(({ lag }) => lag === 0)
      if (finished.length === eventPartitions.length) return
      await this.cluster.clock.sleep(pollMs)
    }
  }

  private async untilEmpty(): Promise<void> {
    const request = { groupIds: [groupId], includeAuthorizedOperations: false }
    for (;;) {
      const { body } = await this.admin.call(shareGroupDescribe, 1, request, groupErrors)
      if (body.groups[0]?.state === 'Empty') return
      await this.cluster.clock.sleep(pollMs)
    }
  }

  private async describeOffsets() {
    const { body } = await this.admin.call(
      describeShareGroupOffsets,
      1,
      { groups: [{ groupId, topics: null }] },
      groupErrors,
    )
    return body.groups[0]?.topics[0]?.partitions ?? []
  }
}
