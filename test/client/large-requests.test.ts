// Calls that exceed the request size limit are split, or rejected with the limit. The client stays usable either way.

import { expect, it } from 'vitest'
import { metric } from '../support/metrics-page.ts'
import { until } from '../support/until.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client } = useMemoryBroker()

it('a member commits and releases more partitions than fit in one request', async () => {
  const one = await client()
  const partitions = 3200
  await one.admin().createTopic({ topic: 't', partitions })
  const options = { groupId: 'g', topics: 't', autoOffsetReset: 'earliest' } as const
  const consumer = one.consumer(options)
  await consumer.join()
  await consumer.commit(
    consumer.assignment.map(({ topic, partition }) => ({
      topic,
      partition,
      offset: 0,
      metadata: 'm',
    })),
  )
  expect((await one.admin().fetchOffsets('g')).offsets).toHaveLength(partitions)
  await consumer.close()
  const next = (await client()).consumer(options)
  await next.join()
  expect(next.assignment).toHaveLength(partitions)
  expect(one.currentStatus.type).toBe('open')
})

it('a new group commits the start offsets of all partitions together', async () => {
  const one = await client()
  const partitions = 500
  await one.admin().createTopic({ topic: 't', partitions })
  const consumer = one.consumer({ groupId: 'g', topics: 't' })
  await consumer.join()
  await until(async () => (await one.admin().fetchOffsets('g')).offsets.length === partitions)
  const requests = 'logloom_requests_total{api="group",code="ok"}'
  const before = await metric(broker(), requests)
  // The join, offset fetches, and a few commits.
  expect(before).toBeGreaterThan(1)
  expect(before).toBeLessThan(partitions / 5)
  await consumer.close()
})

it('a call that cannot be split is rejected immediately, naming the limit', async () => {
  const one = await client()
  const large = 'x'.repeat(3 << 20)
  const tooLarge = { code: 'MESSAGE_TOO_LARGE', details: { limit: 2 << 20 } }
  await expect(one.admin().createTopic(large)).rejects.toMatchObject(tooLarge)
  const config = { 'retention.ms': large }
  await expect(one.admin().createTopic({ topic: 't', config })).rejects.toMatchObject(tooLarge)
  await one.admin().createTopic({ topic: 'wide', partitions: 2500 })
  const wide = one.transaction(tx => {
    for (let partition = 0; partition < 2500; partition++)
      tx.send('wide', { value: 'v' }, { partition })
  })
  await expect(wide).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    details: { limit: 10_000 },
  })
  expect((await one.producer().send('wide', { value: 'v' })).offset).toBe(0)
})

it('an invalid transactional ID is rejected immediately', async () => {
  const one = await client()
  const refused = one.transaction(tx => tx.send('t', { value: 'v' }), {
    transactionalId: 'x'.repeat(129),
  })
  await expect(refused).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    message: expect.stringContaining('128'),
  })
})
