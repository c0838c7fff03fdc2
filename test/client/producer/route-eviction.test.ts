// A producer evicts the routes of idle topics, and still writes each record once and in order.

import { expect, it, onTestFinished } from 'vitest'
import { type ClientClock, systemClock } from '../../../client/base/clock.ts'
import { MetadataCache } from '../../../client/connection/metadata-cache.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import { Producer } from '../../../client/producer/producer.ts'
import type { ProducerOptions } from '../../../client/producer/producer-options.ts'
import { RouteCache } from '../../../client/producer/route-cache.ts'
import { TopicRoute } from '../../../client/producer/topic-route.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker } = useMemoryBroker()
const topics = Array.from({ length: 600 }, (_, i) => `t${i}`)

async function open(options: ProducerOptions = {}) {
  const connection = await openConnection(broker().url, {})
  const metadata = new MetadataCache(connection)
  const defaults = { deliveryTimeoutMs: 60_000 }
  const producer = new Producer(connection, metadata, options, defaults)
  onTestFinished(() => connection.close())
  const cached = (): number => topics.filter(name => metadata.partitions(name) !== undefined).length
  return { producer, cached }
}

function manualCache() {
  let nowMs = 0
  let sweep: (() => void) | undefined
  const clock: ClientClock = {
    ...systemClock,
    nowMs: () => nowMs,
    schedule: (_, run) => ((sweep = run), () => {}),
  }
  const cache = new RouteCache(clock, {
    create: name => new TopicRoute(name, undefined, 0),
    canEvict: () => true,
    onEvicted: () => {},
  })
  const advance = (ms: number): void => {
    nowMs += ms
    const due = sweep
    sweep = undefined
    due?.()
  }
  return { cache, advance, size: () => [...cache.values()].length }
}

it('writes to an evicted topic again without being taken for a duplicate', async () => {
  const { producer, cached } = await open()
  const writeAll = () => Promise.all(topics.map(name => producer.send(name, { value: 'a' })))
  await writeAll()
  await expect.poll(cached, { timeout: 60_000 }).toBeLessThan(topics.length)
  expect((await writeAll()).map(({ offset }) => offset)).toEqual(topics.map(() => 1))
})

it('partitions an atomic batch for more topics than the cache keeps', async () => {
  const { producer, cached } = await open()
  const acks = await producer.sendBatch(
    topics.map(topic => ({ topic, key: 'k', value: 'a' })),
    { atomic: true },
  )
  expect(acks).toHaveLength(topics.length)
  await producer.close()
  expect(cached()).toBe(256)
})

it('keeps busy routes, and recurring ones for five minutes', () => {
  const { cache, advance, size } = manualCache()
  for (const name of topics) cache.use(name)
  cache.use('t0').atomicRecords++
  advance(250)
  advance(250)
  expect(size()).toBe(128)
  expect(cache.get('t0')).toBeDefined()

  for (const name of topics) cache.use(name)
  advance(250)
  advance(250)
  expect(size()).toBe(topics.length)

  cache.use('new')
  advance(300_000)
  expect([...cache.values()].map(({ name }) => name)).toEqual(['t0', 'new'])
})
