// No response takes much more than two seconds of a consume quota, and a throttled worker can acknowledge.

import { expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../../client/index.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import {
  accept,
  acks,
  acquiredIn,
  RawShareConsumer,
} from '../../../support/broker/kafka/share/raw-share-consumer.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { makeTopic, readBack, write } from '../../../support/kafka/steps.ts'
import { until } from '../../../support/until.ts'
import { startKafkaBroker } from '../../kafka/start-kafka-broker.ts'

const value = 'x'.repeat(1000)
const keys = Array.from({ length: 100 }, (_, i) => String(i))

async function setUp(quotaConsumerByteRate: number) {
  const started = await startKafkaBroker({ quotaConsumerByteRate })
  const client = await connect(started.broker.url)
  const side = sideOf(started)
  onTestFinished(async () => {
    side.close()
    await client.close()
    await started.close()
  })
  await client.admin().createTable('rows')
  return { client, side, raw: await RawClient.connect(started.broker.url) }
}

/** Collects the throttle times that the client gets. */
function throttlesOf(client: Client): readonly number[] {
  const times: number[] = []
  const collect = async (): Promise<void> => {
    for await (const event of client.status())
      if (event.type === 'throttled') times.push(event.throttleMs)
  }
  void collect()
  return times
}

it.each([
  ['fetch', { topic: 'rows', partition: 0, from: 0 }],
  ['fetchMany', { topic: 'rows', partitions: [{ partition: 0, from: 0, to: 1e6 }] }],
  ['searchRecords', { topic: 'rows', text: 'absent' }],
  ['lookup', { table: 'rows' }],
])('limits a %s', async (op, request) => {
  const { client, raw } = await setUp(5000)
  for (const key of keys) await client.table('rows').put(key, value)
  const { position } = await raw.call('snapshot')
  const asOf = op === 'fetchMany' ? { asOf: position } : {}
  const { throttleMs = 0 } = await raw.call(op, { ...request, ...asOf })
  expect(throttleMs).toBeLessThan(2000)
})

it('limits a Kafka Fetch', async () => {
  const { side } = await setUp(5000)
  const partition = { ...(await makeTopic(side, 'events')), index: 0 }
  for (let i = 0; i < 50; i++) await write(side, partition, { count: 50 })
  const { topics } = await readBack(side, partition)
  const bytes = topics[0]?.partitions[0]?.records?.length
  expect(bytes).toBeGreaterThan(5000)
  expect(bytes).toBeLessThan(12_000)
})

it('limits the pushes of a subscription', async () => {
  const { client } = await setUp(5000)
  for (const key of keys) await client.table('rows').put(key, value)
  const times = throttlesOf(client)
  for await (const _ of client.read('rows', { from: 'beginning' })) break
  expect(await until(() => times[0])).toBeLessThan(2000)
})

it('splits a large change of a watched table, and delivers all of it', async () => {
  const { client } = await setUp(25_000)
  const table = client.table('rows')
  await table.put('first', '')
  const times = throttlesOf(client)
  const seen: unknown[] = []
  for await (const { changes } of table.watch()) {
    if (seen.length === 0) await Promise.all(keys.map(key => table.put(key, value)))
    if (seen.push(...changes.map(({ key }) => key)) > keys.length) break
  }
  expect(seen).toEqual(['first', ...keys])
  expect(Math.max(...times)).toBeLessThan(2500)
})

it('lets a share consumer acknowledge a batch that costs an hour of quota, but not fetch more', async () => {
  const { side } = await setUp(1)
  const topic = await makeTopic(side, 'jobs')
  const consumer = new RawShareConsumer(side, 'workers')
  await consumer.heartbeat([topic])
  await consumer.fetch()
  for (const count of [400, 1]) await write(side, { ...topic, index: 0 }, { count })
  expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-399#1'])
  expect(await consumer.acknowledge(acks(topic, 0, 399, accept))).toEqual([0])
  expect(acquiredIn(await consumer.fetch())).toEqual([])
})
