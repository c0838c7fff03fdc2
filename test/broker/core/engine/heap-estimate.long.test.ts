// The estimate of the state's heap is close to what a broker retains, for each kind of item, and is the same after a
// restart. If this fails after a change of the state's objects, adjust `heapWeights`.
//
// CI: timing

import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it } from 'vitest'
import type { Engine } from '../../../../broker/core/engine.ts'
import { type RunningBroker, startBroker } from '../../../../broker/index.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { type Admin, connect } from '../../../../client/index.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void

/** Keeps closed brokers, so that collecting them does not distort a later measurement. */
const retained: RunningBroker[] = []

type Create = (
  call: Connection['call'],
  name: string,
  running: RunningBroker,
  admin: Admin,
) => Promise<unknown>

const commitTo =
  (partitions: number, metadata = ''): Create =>
  (call, group) =>
    call('commitOffsets', {
      group,
      offsets: Array.from({ length: partitions }, (_, partition) => ({
        topic: 'wide',
        partition,
        offset: 0,
        metadata,
      })),
    })

const kinds: Readonly<Record<string, readonly [count: number, create: Create]>> = {
  topics: [8000, (call, topic) => call('createTopic', { topic, partitions: 1 })],
  partitions: [300, (call, topic) => call('createTopic', { topic, partitions: 100 })],
  tables: [5000, (call, table) => call('createTable', { table })],
  'job queues': [3000, (call, topic) => call('openJobs', { topic, worker: true })],
  streams: [8000, (call, stream) => call('createStream', { stream })],
  'groups with one offset': [5000, commitTo(1)],
  'groups with many offsets': [3000, commitTo(24)],
  'offsets with metadata': [500, commitTo(24, 'm'.repeat(1000))],
  'groups with a member': [
    900,
    (call, group) => call('joinGroup', { group, memberId: group, topics: ['wide'] }),
  ],
  'members with long subscriptions': [
    300,
    (call, group) =>
      call('joinGroup', {
        group,
        memberId: group,
        topics: Array.from({ length: 100 }, (_, i) => `${group}-${i}`),
      }),
  ],
  queues: [2000, (call, group) => call('openShareGroup', { group, topics: ['wide'] })],
  'polled queues': [
    1000,
    async (call, group) => {
      await call('openShareGroup', { group, topics: ['wide'], autoOffsetReset: 'earliest' })
      await call('shareFetch', { group, memberId: group, maxWaitMs: 0 })
    },
  ],
  'written partitions': [
    300,
    async (call, topic) => {
      await call('createTopic', { topic, partitions: 100 })
      await call('publish', {
        records: Array.from({ length: 100 }, (_, partition) => ({
          topic,
          partition,
          value: new Uint8Array(1),
        })),
      })
    },
  ],
  producers: [20_000, call => call('initProducer')],
  'transactional ids': [
    8000,
    (_, transactionalId, { broker }) =>
      broker.propose({ type: 'initTransactions', transactionalId, timeoutMs: 1000 }),
  ],
  'API keys': [1500, (_, name, __, admin) => admin.createToken({ principal: `User:${name}` })],
  ACLs: [
    9000,
    (call, name) =>
      call('createAcls', {
        bindings: [
          {
            principal: `User:${name}`,
            permission: 'allow',
            resource: 'topic',
            pattern: 'literal',
            name,
            operation: 'read',
          },
        ],
      }),
  ],
  leases: [15_000, call => call('grantLease', { ttlMs: 600_000 })],
}

async function measure({ broker }: RunningBroker): Promise<{ heap: number; estimate: number }> {
  // Changes that are not stored yet take memory too.
  await (broker as unknown as { readonly engine: Engine }).engine.persister.flush()
  collect()
  const estimate = Object.values(broker.heapGate.usage).reduce((a, b) => a + b)
  return { heap: process.memoryUsage().heapUsed, estimate }
}

it.each(Object.entries(kinds))('estimates the heap of %s', async (_, [count, create]) => {
  const options = { data: temporaryDirectory(), port: 0, tailCacheBytes: 0 }
  await using running = await startBroker(options)
  retained.push(running)
  const connection = await openConnection(running.url, {})
  const client = await connect(running.url)
  const call = connection.call.bind(connection)
  await call('createTopic', { topic: 'wide', partitions: 24 })
  const createMany = async (from: number, to: number): Promise<void> => {
    let next = from
    const work = async (): Promise<void> => {
      while (next < to) await create(call, `a-typical-name-${next++}`, running, client.admin())
    }
    await Promise.all(Array.from({ length: 50 }, work))
  }
  await createMany(0, count / 10)
  const before = await measure(running)
  await createMany(count / 10, count)
  const after = await measure(running)
  const ratio = (after.estimate - before.estimate) / (after.heap - before.heap)
  expect(ratio).toBeGreaterThan(0.7)
  expect(ratio).toBeLessThan(2.5)

  await Promise.all([connection.close(), client.close()])
  const usage = running.broker.heapGate.usage
  await running.close()
  await using restarted = await startBroker(options)
  retained.push(restarted)
  expect(restarted.broker.heapGate.usage).toEqual(usage)
})
