// A worker whose records all fail, and that has the broker dead-letter them. Each must get exactly one letter.

import { checkEqual } from './checks.ts'
import { ServiceClient } from './service-client.ts'
import type { ServiceCluster } from './service-cluster.ts'

const topic = 'failing'
const member = { group: 'failers', memberId: 'failer' }
const offsets = [...Array(20).keys()]

export class FailingWorker {
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster)
  }

  async setUp(): Promise<void> {
    const { client } = this
    // The group awaits the topic, so it starts at the beginning.
    const rules = { ...member, keepsDead: true }
    await client.write('openShareGroup', { ...rules, topics: [], awaited: [topic] })
    await client.write('createTopic', { topic, partitions: 1, ifNotExists: true })
    await client.command('publish', { records: offsets.map(n => ({ topic, value: `${n}` })) })
    await client.write('openShareGroup', { ...rules, topics: [topic] })
  }

  /** Fails a few records. Their locks may expire meanwhile, and a retry finds them finished. */
  async failSome(): Promise<void> {
    const lease = { maxRecords: 3, maxWaitMs: 100, recordLockDurationMs: 300 }
    const { records } = await this.client.write('shareFetch', { ...member, ...lease })
    for (const { acquired, partition, topicId } of records) {
      const failed = acquired.flatMap(([first, count, deliveryCount]) =>
        offsets
          .slice(first, first + count)
          .map(offset => ({ offset, deliveryCount, message: 'down' })),
      )
      await this.cluster.clock.latency(100)
      await this.client.write('keepDeadLetters', {
        ...member,
        topic,
        topicId,
        partition,
        records: failed,
      })
    }
  }

  async verify(): Promise<void> {
    const { client } = this
    const lag = async () => (await client.read('listGroups', { topic })).groups[0]?.lag
    while ((await lag()) !== 0) await this.failSome()
    const all = { topic: `__dlq.${topic}`, partition: 0, from: 0, to: 2 * offsets.length }
    const { letters } = await client.read('listDeadLetters', all)
    const origins = letters.map(({ origin }) => origin?.offset ?? -1).sort((a, b) => a - b)
    checkEqual('the letters of the failed records', origins, offsets)
  }
}
