// A broker over its memory budget or a client over its quota: which requests wait, fail or are unaffected.
//
// CI: timing

import { afterEach, describe, expect, it } from 'vitest'
import { PoolClient } from '../../../../broker/core/load/memory-pool.ts'
import {
  type RunningBroker,
  type StartBrokerOptions,
  startBroker,
} from '../../../../broker/index.ts'
import { type Frame, RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { fillWithWrites, withBudget } from '../../../support/broker/memory-use.ts'
import { metric } from '../../../support/metrics-page.ts'

const kib = 1024
const started: RunningBroker[] = []

afterEach(async () => {
  await Promise.all(started.splice(0).map(broker => broker.close()))
})

async function start(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  started.push(broker)
  return broker
}

/** Holds `bytes` of the broker's memory until it is closed, using a heavily padded long poll. */
async function hold(broker: RunningBroker, bytes: number): Promise<RawClient> {
  const client = await RawClient.connect(broker.url)
  const padding = Buffer.alloc(bytes)
  const fields = { topic: 'quiet', partition: 0, from: 0, maxWaitMs: 60_000, padding }
  client.request('fetch', fields).catch(() => {})
  await expect
    .poll(() => metric(broker, 'logloom_held_bytes{kind="requests"}'))
    .toBeGreaterThan(bytes)
  return client
}

const small: StartBrokerOptions = { memoryBudgetBytes: 1024 * kib, fetchBytesMax: 64 * kib }

describe('when writes hold three quarters of the budget', () => {
  it('writes are rejected without side effects and other requests succeed, until memory is freed', async () => {
    const [broker, budget] = await withBudget(() => start(small))
    const client = await RawClient.connect(broker.url)
    await client.call('publish', { records: [{ topic: 't', value: 'before' }] })
    const release = fillWithWrites(budget)
    expect(
      await client.errorOf('publish', { records: [{ topic: 't', value: 'refused' }] }),
    ).toMatchObject({
      code: 'THROTTLED',
      retriable: true,
      retryAfterMs: expect.any(Number),
      message: expect.stringContaining('memoryBudgetBytes'),
    })
    await client.call('ping')
    await client.call('createTopic', { topic: 'made' })
    await client.call('joinGroup', { group: 'g', memberId: 'm', topics: ['t'] })
    expect(await client.errorOf('publish', { batches: [] })).toMatchObject({
      code: 'INVALID_REQUEST',
    })
    const { items } = await client.call('fetch', { topic: 't', partition: 0, from: 0 })
    expect(items).toHaveLength(1)
    expect(await metric(broker, 'logloom_shed_total{reason="memory"}')).toBe(1)
    release()
    await client.call('publish', { records: [{ topic: 't', value: 'after' }] })
    const read = await client.call('fetch', { topic: 't', partition: 0, from: 0 })
    expect(read['next']).toBe(2)
    expect(await metric(broker, 'logloom_held_bytes{kind="partial"}')).toBe(0)
    await client.close()
  })
})

describe('when long polls hold more than their share', () => {
  it('a further large one is rejected, while writes and small reads succeed', async () => {
    const broker = await start(small)
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 'quiet' })
    const holder = await hold(broker, 300 * kib)
    const large = { topic: 'quiet', partition: 0, from: 0, padding: Buffer.alloc(200 * kib) }
    expect(await client.errorOf('fetch', large)).toMatchObject({
      code: 'THROTTLED',
      message: expect.stringContaining('memoryBudgetBytes'),
    })
    await client.call('publish', { records: [{ topic: 't', value: 'v' }] })
    expect(await client.call('fetch', { topic: 't', partition: 0, from: 0 })).toMatchObject({
      next: 1,
    })
    await holder.close()
    await expect.poll(() => client.call('fetch', { ...large, maxWaitMs: 0 })).toBeDefined()
    await client.close()
  })
})

describe('when responses hold their whole share', () => {
  it('reads and pushes wait until memory is freed, while writes succeed', async () => {
    const [broker, budget] = await withBudget(() => start(small))
    const client = await RawClient.connect(broker.url)
    const holders = Array.from({ length: 4 }, () => new PoolClient())
    for (const holder of holders) budget.responses.add(holder, budget.responses.bytesMax / 4)
    await client.call('publish', { records: [{ topic: 't', value: 'v' }] })
    const order: string[] = []
    const fetched = client
      .call('fetch', { topic: 't', partition: 0, from: 0 })
      .then(() => order.push('fetch'))
    await client.call('subscribe', { topic: 't', partition: 0, from: 0, credit: 1000 })
    await client.call('ping').then(() => order.push('ping'))
    expect(client.pushes).toEqual([])
    expect(order).toEqual(['ping'])
    for (const holder of holders) budget.responses.add(holder, -holder.bytes)
    await fetched
    expect(order).toEqual(['ping', 'fetch'])
    expect(await client.untilPushed(all => all.length > 0)).toMatchObject([{ next: 1 }])
    await client.close()
  })
})

describe('a quota', () => {
  it('on produced bytes is reported in the response and throttles only that connection', async () => {
    const broker = await start({ quotaProducerByteRate: 10_000 })
    const client = await RawClient.connect(broker.url)
    const other = await RawClient.connect(broker.url)
    const publish = (from: RawClient, value: string): Promise<Frame> =>
      from.call('publish', { records: [{ topic: 't', value }] })
    expect(await publish(other, 'v')).not.toHaveProperty('throttleMs')
    const begun = performance.now()
    const { throttleMs } = await publish(client, 'x'.repeat(14_000))
    expect(throttleMs).toBeGreaterThan(300)
    const completed: string[] = []
    const held = client.call('ping').then(() => completed.push('client'))
    await other.call('ping').then(() => completed.push('other'))
    await held
    expect(completed).toEqual(['other', 'client'])
    expect(performance.now() - begun).toBeGreaterThan(Number(throttleMs))
    const kind = 'logloom_quota_throttle_seconds_total{kind="produce"}'
    expect(await metric(broker, kind)).toBeCloseTo(Number(throttleMs) / 1000, 3)
    await Promise.all([client.close(), other.close()])
  })

  it('on consumed bytes slows pushes and fetches without losing any', async () => {
    const broker = await start({ quotaConsumerByteRate: 50_000 })
    const client = await RawClient.connect(broker.url)
    const value = 'x'.repeat(20_000)
    for (let i = 0; i < 5; i++) await client.call('publish', { records: [{ topic: 't', value }] })
    await client.call('subscribe', { topic: 't', partition: 0, from: 0, credit: 1_000_000 })
    const pushes = await client.untilPushed(all => all.at(-1)?.['next'] === 5)
    expect(pushes.some(push => Number(push['throttleMs']) > 0)).toBe(true)
    expect(pushes.flatMap(push => push['items'] as Frame[])).toHaveLength(5)
    const fetched = await client.call('fetch', { topic: 't', partition: 0, from: 0 })
    expect(fetched['throttleMs']).toBeGreaterThan(0)
    await client.close()
  })

  it('on requests counts everything but pings', async () => {
    const broker = await start({ quotaRequestRate: 2 })
    const client = await RawClient.connect(broker.url)
    const replies: Frame[] = []
    for (let i = 0; i < 5; i++) replies.push(await client.call('ping'))
    expect(replies.every(reply => reply['throttleMs'] === undefined)).toBe(true)
    const listed = [1, 2, 3].map(() => client.call('listTopics'))
    const [first, , third] = await Promise.all(listed)
    expect(first).not.toHaveProperty('throttleMs')
    expect(third?.['throttleMs']).toBeGreaterThan(0)
    await client.close()
  })

  it('on bytes in flight pauses the socket until responses have been sent', async () => {
    const broker = await start({ quotaInFlightBytes: 5000 })
    const client = await RawClient.connect(broker.url)
    await client.call('createTopic', { topic: 'quiet' })
    const padding = Buffer.alloc(10_000)
    const fields = { topic: 'quiet', partition: 0, from: 0, maxWaitMs: 60_000, padding }
    const poll = client.call('fetch', fields)
    await expect.poll(() => metric(broker, 'logloom_ws_paused_connections')).toBe(1)
    const late = client.call('ping')
    const other = await RawClient.connect(broker.url)
    await other.call('publish', { records: [{ topic: 'quiet', value: 'v' }] })
    await Promise.all([poll, late])
    await Promise.all([client.close(), other.close()])
  })
})
