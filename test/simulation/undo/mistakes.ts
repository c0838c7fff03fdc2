// A client that fills topics and then deletes, trims or empties them, resets a group, and clears a queue. Each of
// those changes is an event of the history.

import { jobsConfigKey } from '../../../wire/jobs.ts'
import { JobProducer } from '../jobs/job-clients.ts'
import { JobModel, topic as queue } from '../jobs/job-model.ts'
import type { TextRecord } from '../service/record-model.ts'
import { repeat, ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'

const group = 'readers'
/** The group and the share group read this topic, which is never deleted. */
const plain = { topic: 'plain', partition: 0 }
const worker = { group: 'workers', memberId: 'worker' }

export class Mistakes {
  /** The records of its topics, by name. Each has one partition, and no name is used twice. */
  readonly records = new Map<string, TextRecord[]>()
  readonly clients = [() => this.loseTopics(), () => this.consume(), () => this.clearJobs()]
  private readonly cluster: ServiceCluster

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
  }

  async setUp(): Promise<void> {
    const client = new ServiceClient(this.cluster)
    const config = { [jobsConfigKey]: 'true' }
    const fields = { topic: queue, partitions: 1, config, ifNotExists: true }
    await client.write('createTopic', fields, ['UNSUPPORTED_VERSION'])
    await client.write('openJobs', { topic: queue, worker: true })
    await client.write('openShareGroup', {
      ...worker,
      topics: [plain.topic],
      autoOffsetReset: 'earliest',
    })
  }

  /** Creates a topic with records of this size. @returns its name */
  async createTopic(client: ServiceClient, count: number, bytes: number): Promise<string> {
    const { rng } = this.cluster
    const topic = `temporary-${this.records.size}`
    const written: TextRecord[] = []
    this.records.set(topic, written)
    await client.command('createTopic', { topic, partitions: 1 })
    while (written.length < count) {
      const record = { key: `key-${written.length}`, value: rng.hex(4).padEnd(bytes, '.') }
      await client.command('publish', { records: [{ topic, partition: 0, ...record }] })
      written.push({ offset: written.length, ...record })
    }
    return topic
  }

  private loseTopics(): Promise<void> {
    const { clock, rng } = this.cluster
    const client = new ServiceClient(this.cluster, { waitsForOutcome: true })
    return repeat(this.cluster, 500, async () => {
      const count = 1 + rng.int(5)
      const topic = await this.createTopic(client, count, rng.pick([10, 1000]))
      await clock.latency(500)
      if (rng.chance(0.4))
        await client.write('deleteRecords', { topic, partition: 0, before: 1 + rng.int(count) })
      if (rng.chance(0.3))
        await client.command('alterTopic', { topic, config: { 'retention.ms': '7ms' } })
      await clock.latency(300)
      await client.command('deleteTopic', { topic })
    })
  }

  /** Accepts a record and commits its offset, in one transaction. */
  private consume(): Promise<void> {
    const { cluster } = this
    const client = new ServiceClient(cluster)
    return repeat(cluster, 500, async () => {
      if (cluster.rng.chance(0.1))
        await client.write('resetOffsets', { group, topics: [plain.topic], to: 'beginning' })
      const options = {
        topics: [plain.topic],
        maxRecords: 2,
        maxWaitMs: 0,
        recordLockDurationMs: 300,
      }
      const { records } = await client.write('shareFetch', { ...worker, ...options })
      const [offset] = records[0]?.acquired[0] ?? []
      if (offset === undefined) return
      const ack = { ...worker, records: [{ ...plain, offset, type: 'accept' }] }
      const commit = { group, offsets: [{ ...plain, offset }] }
      await client.tryCommand('publish', { batches: [], ack, commit }, ['INVALID_RECORD_STATE'])
    })
  }

  private clearJobs(): Promise<void> {
    const { cluster } = this
    const [client, producer] = [
      new ServiceClient(cluster),
      new JobProducer(cluster, new JobModel()),
    ]
    return repeat(cluster, 1000, async () => {
      await producer.add({}, { id: cluster.rng.hex(8), delayMs: 60_000 })
      if (cluster.rng.chance(0.3)) await client.write('clearJobs', { topic: queue })
    })
  }
}
