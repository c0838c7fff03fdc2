// Writers of more records and headers than one batch holds. test/compatibility/large-batches/ has all the readers.

import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { encodeBatch } from '../../../wire/index.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const data = suiteDirectory()
let broker: RunningBroker
let client: Client

beforeAll(async () => {
  broker = await startBroker({ data, port: 0 })
  client = await connect(broker.url)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

type Headers = [string, string][]

const config = { 'max.message.bytes': '10MiB' }
const headersOf = (count: number): Headers => Array.from({ length: count }, () => ['a', ''])

const writers: Record<string, (topic: string, records: readonly Headers[]) => Promise<unknown>> = {
  async batchSize(topic, records) {
    await using producer = client.producer({ batchSize: 8 << 20 })
    await producer.sendBatch(records.map(headers => ({ topic, value: '', headers })))
  },
  async atomic(topic, records) {
    await using producer = client.producer()
    await producer.sendBatch(
      records.map(headers => ({ topic, value: '', headers })),
      { atomic: true },
    )
  },
  transaction: (topic, records) =>
    client.transaction(tx => {
      for (const headers of records) tx.send(topic, { value: '', headers })
    }),
  async http(topic, records) {
    const body = records.map(headerList => JSON.stringify({ value: '', headerList })).join('\n')
    const response = await fetch(httpUrl(broker, `/topics/${topic}/records`), {
      method: 'POST',
      body,
    })
    const text = await response.text()
    if (!response.ok) throw new Error(text)
  },
}

it.each(Object.entries(writers))(
  '%s splits its batches, and rejects a record that cannot be split',
  async (topic, write) => {
    await client.admin().createTopic(topic, { config })
    await write(topic, [headersOf(150_000), headersOf(150_000)])
    const request = { topic, partition: 0, from: 0, maxBytes: 4 << 20, stored: true }
    expect((await connected(broker.url, to => to.call('fetch', request)))['items']).toHaveLength(2)
    await expect(write(topic, [headersOf(262_144)])).rejects.toThrow('the limit is 262143')
  },
)

it('keeps the order of batches without a producer, although it decodes only the large one', async () => {
  await client.admin().createTopic('order', { config })
  const batches = [150_000, 0].map(count =>
    encodeBatch([{ value: 'x'.repeat(10 * count), headers: headersOf(count) }], { now: 1 }),
  )
  const acks = await connected(broker.url, to =>
    Promise.all(batches.map(batch => to.call('produce', { topic: 'order', partition: 0, batch }))),
  )
  expect(acks).toMatchObject([{ offset: 0 }, { offset: 1 }])
})

it('rejects a batch above the limit for a verifiable topic, whose tree could not hash it', async () => {
  await client
    .admin()
    .createTopic('ledger', { config: { ...config, 'logloom.verifiable': 'true' } })
  const record = { value: '', headers: headersOf(150_000) }
  const batch = encodeBatch([record, record], { now: 1 })
  await expect(
    connected(broker.url, to => to.call('produce', { topic: 'ledger', partition: 0, batch })),
  ).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
})

it('wakes a waiting filter for a match in a later part of a batch', async () => {
  await client.admin().createTopic('live', { config })
  await using producer = client.producer()
  await producer.send('live', { key: 'b', value: '' })
  const batch = encodeBatch(
    ['a', 'a', 'b'].map(key => ({ key, value: '', headers: headersOf(150_000) })),
    { now: 1 },
  )
  const offsets: number[] = []
  for await (const { offset } of client.read('live', { from: 0, key: 'b', as: 'bytes' })) {
    if (offsets.push(offset) === 2) break
    await connected(broker.url, to => to.call('produce', { topic: 'live', partition: 0, batch }))
  }
  expect(offsets).toEqual([0, 3])
})
