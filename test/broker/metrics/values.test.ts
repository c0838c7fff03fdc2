// The values of the metrics of topics and groups. The counts differ, so that a mix-up changes a value.

import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { scrape, sumOf, valueOf } from '../../support/metrics-page.ts'

/** The topic `t` has 2 records in partition 0, and 5 in partition 1. */
async function start() {
  const broker = await startBroker({ loglet: 'memory', port: 0, metricsPerPartition: true })
  const client = await connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  const [admin, producer] = [client.admin(), client.producer()]
  await admin.createTopic('t', { partitions: 2 })
  for (const partition of [0, 0, 1, 1, 1, 1, 1]) {
    await producer.send('t', { value: 'v' }, { partition })
  }
  /** The series whose names start with `prefix`, by the rest of their names. */
  const series = async (prefix: string): Promise<Record<string, number>> => {
    const lines = (await scrape(broker)).matchAll(new RegExp(`^${prefix}(\\S+) (.+)`, 'gm'))
    return Object.fromEntries([...lines].map(([, name, value]) => [name, Number(value)]))
  }
  return { broker, client, admin, series }
}

it('reports the offsets and sizes of partitions, and their sum for the topic', async () => {
  const { broker, admin, series } = await start()
  await admin.deleteRecords('t', 1, 1)
  const [first, second] = (await admin.describeTopic('t')).partitions.map(({ bytes }) => bytes)
  expect(first).toBeLessThan(second ?? 0)
  expect(await series('logloom_partition_')).toEqual({
    'start_offset{topic="t",partition="0"}': 0,
    'start_offset{topic="t",partition="1"}': 1,
    'end_offset{topic="t",partition="0"}': 2,
    'end_offset{topic="t",partition="1"}': 5,
    'size_bytes{topic="t",partition="0"}': first,
    'size_bytes{topic="t",partition="1"}': second,
  })
  const page = await scrape(broker)
  expect(valueOf(page, 'logloom_topic_partitions{topic="t"}')).toBe(2)
  expect(valueOf(page, 'logloom_topic_size_bytes{topic="t"}')).toBe(
    sumOf(page, 'logloom_partition_size_bytes'),
  )
})

it("reports a consumer group's lag for each partition, and for the topic", async () => {
  const { admin, series } = await start()
  await admin.resetOffsets('g', { topics: ['t'], to: 'beginning' })
  expect(await series('logloom_consumer_group_')).toMatchObject({
    'partition_lag_records{group="g",topic="t",partition="0"}': 2,
    'partition_lag_records{group="g",topic="t",partition="1"}': 5,
    'lag_records{group="g",topic="t"}': 7,
    'members{group="g"}': 0,
  })
})

it("counts a share group's records by their outcome", async () => {
  const { client, series } = await start()
  const queue = client.queue({
    group: 's',
    topics: 't',
    autoOffsetReset: 'earliest',
    deadLetter: 'dead',
    onError: () => {},
  })
  let deliveries = 0
  for await (const record of queue) {
    if (record.partition === 0) await record.reject(new Error('invalid'))
    else if (record.offset === 0 && record.deliveryCount === 1) await record.nack()
    else await record.ack()
    if (++deliveries === 8) break
  }
  await expect
    .poll(() => series('logloom_share_group_'))
    .toEqual({
      'lag_records{group="s",topic="t"}': 0,
      'held_records{group="s",topic="t"}': 0,
      'members{group="s"}': 0,
      'delivered_total{group="s"}': 8,
      'redelivered_total{group="s"}': 1,
      'acknowledged_total{group="s"}': 5,
      'archived_total{group="s"}': 0,
      'dead_lettered_total{group="s"}': 2,
      'expired_total{group="s"}': 0,
    })
})
