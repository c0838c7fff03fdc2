// Cases of consumers and readers that the model does not draw, or checks only with loose bounds.

import { expect, it } from 'vitest'
import type { Client } from '../../../../client/index.ts'
import { simulate } from '../simulation.ts'

const group = { groupId: 'g', autoOffsetReset: 'earliest' } as const

async function fill(
  client: Client,
  topic: string,
  partitions: number,
  count: number,
  bytes: number,
) {
  const value = 'x'.repeat(bytes)
  await client.producer().sendBatch(
    Array.from({ length: partitions * count }, (_, i) => ({
      topic,
      partition: Math.floor(i / count),
      value,
    })),
  )
}

it.each([
  { partitions: 1, count: 100, bytes: 100_000, concurrency: 2, settings: {} },
  { partitions: 40, count: 30, bytes: 10_000, concurrency: 8, settings: {} },
  { partitions: 2, count: 3000, bytes: 1000, concurrency: 1, settings: { subscriptionsMax: 3 } },
])(
  'a slow backlog beyond the window does not delay another topic: %j',
  ({ partitions, count, bytes, concurrency, settings }) =>
    simulate(1, settings, async simulation => {
      const process = simulation.spawn()
      const client = await process.connect()
      await client.admin().createTopic('slow', { partitions })
      await client.admin().createTopic('fast')
      await fill(client, 'slow', partitions, count, bytes)
      let fast = 0
      const consumer = client.consumer({ ...group, topics: ['slow', 'fast'], maxBytes: 1 << 20 })
      void consumer.run(({ topic }) => (topic === 'slow' ? process.sleep(80) : fast++), {
        concurrency,
      })
      await process.sleep(500)
      await fill(client, 'fast', 1, 500, 1000)
      await simulation.until('the fast topic is handled', 2500, () => fast === 500)
    }),
)

it('spends the retries of few records while a service is down, and serves other topics', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect()
    await client.admin().createTopic('down', { partitions: 50 })
    await client.admin().createTopic('up')
    await fill(client, 'down', 50, 2, 10)
    const failed = new Set<number>()
    let [isDown, handled] = [true, 0]
    void client.consumer({ ...group, topics: ['down', 'up'] }).run(
      ({ topic, partition }) => {
        if (topic === 'up' || !isDown) return handled++
        failed.add(partition)
        throw new Error('down')
      },
      { concurrency: 4, retry: { maxRetries: 100, maxBackoffMs: 1000 } },
    )
    await process.sleep(5000)
    await fill(client, 'up', 1, 10, 10)
    await simulation.until('the other topic is handled', 500, () => handled === 10)
    expect(failed.size).toBeLessThanOrEqual(12)
    isDown = false
    await simulation.until('all records are handled', 2000, () => handled === 110)
  }))

it.each([0, 1])('a few failing keys with a long backoff do not block partition %i', partition =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect()
    await client.admin().createTopic('t', { partitions: 2 })
    const send = (to: number, value: string, length: number) =>
      client
        .producer()
        .sendBatch(
          Array.from({ length }, (_, i) => ({ topic: 't', partition: to, key: value + i, value })),
        )
    await send(0, 'bad', partition === 0 ? 4 : 40)
    let handled = 0
    void client
      .consumer({ ...group, topics: 't' })
      .run(({ value }) => (value === 'bad' ? Promise.reject(new Error('bad')) : handled++), {
        concurrency: 4,
        retry: { maxRetries: 5, backoffMs: 3_600_000, maxBackoffMs: 3_600_000 },
      })
    await process.sleep(200)
    await send(partition, 'good', 20)
    await simulation.until('the other records are handled', 1000, () => handled === 20)
  }),
)

it('stays in the shared window if the broker allows no further subscription', () =>
  simulate(1, { subscriptionsMax: 2 }, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect()
    await client.admin().createTopic('t', { partitions: 2 })
    await fill(client, 't', 2, 100, 20_000)
    let handled = 0
    void client
      .consumer({ ...group, topics: 't', maxBytes: 1 << 18 })
      .run(() => process.sleep(100).then(() => handled++), { concurrency: 2 })
    await simulation.until('all records are handled', 12_000, () => handled === 200)
  }))

it('bounds the decoded records of many slow partitions', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect()
    await client.admin().createTopic('t', { partitions: 60 })
    await fill(client, 't', 60, 4000, 1)
    const consumer = client.consumer({ ...group, topics: 't' })
    void consumer.run(() => process.sleep(50), { concurrency: 4, order: 'partition' })
    await process.sleep(3000)
    const decoded = consumer.assignment.reduce(
      (sum, { partition }) => sum + (consumer.position('t', partition) ?? 0),
      0,
    )
    expect(decoded).toBeGreaterThan(100_000)
    expect(decoded).toBeLessThan(150_000)
  }))

const loops: Record<string, (client: Client) => AsyncIterable<unknown>> = {
  consumer: client => client.consumer({ ...group, topics: 't' }),
  'consumer.batches': client =>
    client.consumer({ ...group, topics: 't' }).batches({ maxRecords: 2 }),
  reader: client => client.read('t', { from: 'beginning' }),
  'reader.batches': client => client.read('t', { from: 'beginning' }).batches({ maxRecords: 2 }),
}

it.each(Object.entries(loops))('a synchronous loop over a %s yields to the event loop', (_, open) =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect()
    await fill(client, 't', 1, 400, 1)
    let left = 200
    for await (const _item of open(client)) {
      process.block(2)
      if (--left === 0) break
    }
    expect(process.blockedMsMax).toBeLessThan(15)
  }),
)

it('retries the dead letter of an undecodable record through an outage', () =>
  simulate(1, {}, async simulation => {
    const process = simulation.spawn()
    const client = await process.connect({ requestTimeoutMs: 1000, deliveryTimeoutMs: 1000 })
    await fill(client, 't', 1, 1, 1)
    await client.producer().send('t', { value: 1 })
    const consumer = client.consumer({
      ...group,
      topics: 't',
      as: 'json',
      onInvalid: { deadLetter: 'dead' },
    })
    await consumer.join()
    await process.sleep(100)
    process.stall(10_000)
    expect((await consumer[Symbol.asyncIterator]().next()).value).toMatchObject({ offset: 1 })
    expect(process.warnings.join()).toContain('cannot write a dead letter to dead, retrying')
  }))

const invalidLoops: Record<string, (client: Client, callback: () => void) => unknown> = {
  'deadLetter of run': (client, deadLetter) =>
    client.consumer({ ...group, topics: 't', as: 'json' }).run(() => {}, { deadLetter }),
  'onInvalid of a reader': (client, onInvalid) =>
    client.read('t', { from: 'beginning', as: 'json', onInvalid }).batches().next(),
}

it.each(Object.entries(invalidLoops))(
  'a synchronous %s yields between undecodable records',
  (_, start) =>
    simulate(1, {}, async simulation => {
      const process = simulation.spawn()
      const client = await process.connect()
      await fill(client, 't', 1, 200, 1)
      let calls = 0
      start(client, () => {
        process.block(2)
        calls++
      })
      await simulation.until('all records are reported', 2000, () => calls === 200)
      expect(process.blockedMsMax).toBeLessThan(15)
    }),
)

it.each([0, 80])(
  'a backlog with %i ms handlers shares a byte quota with another topic',
  handlerMs =>
    simulate(1, { quotaConsumerByteRate: 100_000 }, async simulation => {
      const process = simulation.spawn()
      const client = await process.connect()
      await client.admin().createTopic('other')
      for (let i = 0; i < 200; i++) await fill(client, 'backlog', 1, 1, 20_000)
      let other = 0
      void client
        .consumer({ ...group, topics: ['backlog', 'other'] })
        .run(({ topic }) => (topic === 'other' ? other++ : process.sleep(handlerMs)))
      await process.sleep(5000)
      await fill(client, 'other', 1, 10, 10)
      // A push uses up to 2 s of the quota, and one more may be ahead in the queue.
      await simulation.until('the other topic is handled', 4500, () => other === 10)
    }),
)
