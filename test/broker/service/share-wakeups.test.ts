// A new record wakes a constant number of the waiting polls, and every record still reaches a member.

import { expect, it, onTestFinished, vi } from 'vitest'
import { ShareWaiter } from '../../../broker/service/share/share-waiters.ts'
import { ShareWorkers } from '../../../broker/service/share/share-workers.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { until } from '../../support/until.ts'

const { broker, client: newClient } = useMemoryBroker()
const group = 'workers'

async function setUp() {
  const client = await newClient()
  const connection = await openConnection(broker().url, {})
  const sleeps = vi.spyOn(ShareWaiter.prototype, 'sleep')
  onTestFinished(async () => {
    sleeps.mockRestore()
    await connection.close()
  })
  for (const topic of ['a', 'b']) await client.admin().createTopic(topic, { partitions: 1 })
  await connection.call('openShareGroup', { group, topics: ['a', 'b'] })
  /** The members that have received a record, in order. */
  const served: string[] = []
  /** Resolves once the member's fetch waits. */
  const poll = async (memberId: string, fields = {}): Promise<void> => {
    const before = sleeps.mock.calls.length
    const request = { group, memberId, maxRecords: 1, maxWaitMs: 60_000, ...fields }
    connection.call('shareFetch', request, { timeoutMs: 120_000 }).then(
      ({ records }) => (records as unknown[]).length > 0 && served.push(memberId),
      error => expect(error).toMatchObject({ code: 'CONNECTION_CLOSED' }),
    )
    await until(() => sleeps.mock.calls.length > before)
  }
  const producer = client.producer()
  const write = (topic: string, count = 1) =>
    producer.sendBatch(Array.from({ length: count }, () => ({ topic, value: 'job' })))
  return { connection, sleeps, served, poll, write }
}

const members = (count: number): string[] => Array.from({ length: count }, (_, i) => `m${i}`)

it('wakes few of 100 members for a record, and serves them in order', async () => {
  const { sleeps, served, poll, write } = await setUp()
  await Promise.all(members(100).map(member => poll(member)))
  await until(() => sleeps.mock.calls.length === 100)
  for (let i = 1; i <= 10; i++) {
    await write('a')
    await until(() => served.length === i)
  }
  expect(served).toEqual(members(10))
  expect(sleeps.mock.calls.length - 100).toBeLessThanOrEqual(10 * 4)
})

it('spreads a burst over the members', async () => {
  const { served, poll, write } = await setUp()
  for (const member of members(20)) await poll(member)
  await write('a', 20)
  await until(() => served.length === 20)
})

it('wakes a member that reads the topic, not the first one', async () => {
  const { served, poll, write } = await setUp()
  await poll('first', { topics: ['a'] })
  await poll('second', { topics: ['b'] })
  await write('b')
  await until(() => served.includes('second'))
})

it('redelivers an expired lock although the member that saw it has left', async () => {
  const { connection, served, poll, write } = await setUp()
  await poll('holder', { recordLockDurationMs: 1000 })
  for (const member of members(2)) await poll(member)
  await write('a')
  await until(() => served.includes('holder'))
  await connection.call('leaveShareGroup', { group, memberId: 'm0' })
  await until(() => served.includes('m1'))
})

it("lets most of a client's idle workers poll rarely, and still ends them at a close", async () => {
  const client = await newClient()
  const requests = vi.spyOn(ShareWorkers.prototype, 'onRequest')
  onTestFinished(() => requests.mockRestore())
  const working = members(20).map(() => client.jobs('mail').work(() => {}))
  const waits = () => new Map(requests.mock.calls.map(([, { memberId }, ms]) => [memberId, ms]))
  await until(() => waits().size === 20)
  expect([...waits().values()].filter(ms => ms === 1000)).toHaveLength(4)
  await client.close()
  await Promise.all(working)
})
