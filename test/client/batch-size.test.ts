// `batches({ maxRecords })` of readers and consumers.

import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client: connect } = useMemoryBroker()
const group = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest' } as const

async function withBacklog(count: number): Promise<Client> {
  const client = await connect()
  await client.admin().createTopic('t', { partitions: 1 })
  await client
    .producer()
    .sendBatch(Array.from({ length: count }, (_, i) => ({ topic: 't', key: `k${i}`, value: i })))
  return client
}

it('a reader resumes after each part of a batch', async () => {
  const client = await withBacklog(10)
  const batches = []
  for await (const batch of client.read('t', { from: 0, until: 'end' }).batches({ maxRecords: 4 }))
    batches.push(batch)
  expect(batches.map(({ records, next }) => [records.length, next])).toEqual([
    [4, 4],
    [4, 8],
    [2, 10],
  ])
  const resumed = await client.read('t', { from: batches[0]?.resumeToken }).batches().next()
  expect(resumed.value.records[0].offset).toBe(4)
})

it('a count per key with a transaction per batch works through a backlog', async () => {
  const client = await withBacklog(5000)
  await client.admin().createTable('counts')
  const counts = client.table<number>('counts', { as: 'json' })
  for await (const batch of client
    .consumer({ ...group, autoCommit: false })
    .batches({ maxRecords: 500 })) {
    await client.transaction(async tx => {
      const keys = batch.records.map(({ key }) => key as string)
      const rows = await Promise.all(keys.map(key => tx.get(counts, key)))
      for (const [i, key] of keys.entries()) tx.put(counts, key, (rows[i]?.value ?? 0) + 1)
      tx.commit(batch)
    })
    if (batch.next === 5000) break
  }
  const values = []
  for await (const { value } of counts.list()) values.push(value)
  expect(values).toEqual(Array.from({ length: 5000 }, () => 1))
})

it('a consumer keeps the rest of a batch while paused, and commits only the handled parts', async () => {
  const client = await withBacklog(10)
  const consumer = client.consumer(group)
  const firsts = []
  for await (const { records } of consumer.batches({ maxRecords: 3 })) {
    if (firsts.push(records[0]?.offset) === 3) break
    consumer.pause('t')
    setImmediate(() => consumer.resume('t'))
  }
  await consumer.whenClosed()
  expect(firsts).toEqual([0, 3, 6])
  expect((await client.admin().fetchOffsets('g')).offsets).toMatchObject([{ offset: 6 }])
})

it.each([0, 1.5, Number.NaN, '5'])('rejects maxRecords %j', async maxRecords => {
  const reader = (await connect()).read('t')
  expect(() => reader.batches({ maxRecords: maxRecords as number })).toThrow('maxRecords must be')
})
