// A typed topic is accepted wherever a name is.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../broker/index.ts'
import { connect as connectTo, topic } from '../../client/index.ts'
import { encodeBatch } from '../../wire/index.ts'
import { temporaryDirectory } from '../support/test-directory.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client: connect } = useMemoryBroker()
const orders = topic<number>('orders')
const failed = topic<number>('failed')

it('in the topic and group calls of the admin client, and in the producer', async () => {
  const client = await connect()
  const admin = client.admin()
  await admin.createTopic(orders, { partitions: 1 })
  await admin.createTopics([topic('a'), { topic: topic('b'), partitions: 2 }])
  await admin.createTable(topic('c'))
  await admin.alterTopic(orders, { 'retention.ms': '100000' })
  await admin.createPartitions(orders, 2)
  await client.producer().sendEncoded(orders, 0, encodeBatch([{ value: '1' }], { now: Date.now() }))
  const expected = [{ topic: orders, partition: 0, offset: 1 as never }]
  await client
    .producer()
    .sendBatch([{ topic: orders, value: 2, partition: 0 }], { atomic: true, expect: expected })
  expect((await admin.describeTopic(orders)).topic).toBe('orders')
  expect(await admin.listOffsets(orders, 'end', { partition: 0 })).toMatchObject([{ offset: 2 }])
  expect((await admin.searchRecords(orders).next()).done).toBe(false)
  const consumer = client.consumer({ groupId: 'g', topics: orders })
  await consumer.join()
  consumer.pause(orders)
  consumer.seek(orders, 0, 1)
  consumer.resume(orders, 0)
  expect(consumer.position(orders, 0)).toBe(1)
  await consumer.commit({ topic: orders, partition: 0, offset: 1 })
  await consumer.close()
  expect((await admin.resetOffsets('g', { to: 'end', topics: [orders] })).offsets).toHaveLength(2)
  expect(await admin.listGroups({ topic: orders })).toHaveLength(1)
  expect(await admin.deleteRecords(orders, 0, 1)).toMatchObject({ startOffset: 1 })
  await admin.deleteTopic(orders)
  expect((await admin.listTopics()).map(({ topic }) => topic).sort()).toEqual(['a', 'b', 'c'])
})

it('as a dead-letter topic', async () => {
  const client = await connect()
  await client.producer().send('orders', { value: 'not JSON' })
  const options = { topics: orders, autoOffsetReset: 'earliest' } as const
  const runs = [
    client.consumer({ groupId: 'a', ...options }).run(() => {}, { deadLetter: failed }),
    client.consumer({ groupId: 'b', ...options, onInvalid: { deadLetter: failed } }).run(() => {}),
    client.queue({ group: 'c', ...options, deadLetter: failed }).run(() => {}),
  ]
  let count = 0
  for await (const _ of client.read('failed', { from: 'beginning' }))
    if (++count === runs.length) break
  await client.close()
  await Promise.all(runs)
  expect(count).toBe(3)
})

it('in ACLs and token grants', async () => {
  const data = temporaryDirectory()
  const broker = await startBroker({ data, port: 0, authentication: 'required' })
  const token = (await readFile(join(data, 'admin.token'), 'utf8')).trim()
  const client = await connectTo(broker.url, { token })
  onTestFinished(() => client.close().then(() => broker.close()))
  const admin = client.admin()
  await admin.createAcls([
    { principal: 'User:a', resource: 'topic', name: orders, operation: 'read' },
  ])
  expect(await admin.listAcls({ filter: { name: orders } })).toMatchObject([{ name: 'orders' }])
  expect(await admin.deleteAcls({ name: orders })).toHaveLength(1)
  const grant = {
    resource: 'topic',
    pattern: 'literal',
    name: orders,
    operations: ['read'],
  } as const
  expect(await admin.mintToken({ grants: [grant] })).toHaveProperty('token')
})
