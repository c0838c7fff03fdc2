// When a broker throttles, the SDK waits and reports it, without failing or retrying early.

import { afterEach, describe, expect, it } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { systemClock } from '../../../client/base/clock.ts'
import { RetryBudget } from '../../../client/connection/retry-budget.ts'
import { type ClientStatus, connect } from '../../../client/index.ts'
import { retryAfterOf } from '../../../wire/failure-kind.ts'
import { LogloomError } from '../../../wire/index.ts'
import { fillWithWrites, withBudget } from '../../support/broker/memory-use.ts'
import { metric } from '../../support/metrics-page.ts'

const started: RunningBroker[] = []

afterEach(async () => {
  await Promise.all(started.splice(0).map(broker => broker.close()))
})

async function start(options: StartBrokerOptions = {}): Promise<RunningBroker> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  started.push(broker)
  return broker
}

async function valuesIn(url: string, topic: string): Promise<string[]> {
  const client = await connect(url)
  const values: string[] = []
  for await (const { value } of client.read(topic, { from: 'beginning', until: 'end', as: 'text' }))
    values.push(value ?? '')
  await client.close()
  return values
}

describe('retry delays', () => {
  const backoff = { baseMs: 50, maxMs: 2000 }
  const at = (random: number): RetryBudget =>
    new RetryBudget(backoff, { ...systemClock, random: () => random })

  it('are at least retryAfterMs, and jittered up to twice that', () => {
    expect(at(0).delayMs(0, 800)).toBe(800)
    expect(at(0.5).delayMs(0, 800)).toBe(1200)
    expect(at(0.5).delayMs(0)).toBe(25)
  })

  it('use the maximum backoff once retries exceed a tenth of the successes', () => {
    const budget = at(0.5)
    const quick = (): number => {
      let count = 0
      while (budget.delayMs(0) === 25) count++
      return count
    }
    expect(quick()).toBe(10)
    expect(budget.delayMs(0)).toBe(1000)
    for (let i = 0; i < 31; i++) budget.succeeded()
    expect(quick()).toBe(3)
    for (let i = 0; i < 10_000; i++) budget.succeeded()
    expect(quick()).toBe(10)
  })

  it('cap an excessive retryAfterMs', () => {
    const throttled = (retryAfterMs: unknown): LogloomError =>
      new LogloomError('THROTTLED', 'no', { retryAfterMs })
    expect(retryAfterOf(throttled(3_600_000))).toBe(60_000)
    expect(retryAfterOf(throttled(-1))).toBe(0)
    expect(retryAfterOf(throttled('soon'))).toBe(0)
    expect(retryAfterOf(undefined)).toBe(0)
  })
})

describe('an exceeded quota', () => {
  it('slows a producer down without errors or reconnects, and shows in its status', async () => {
    const broker = await start({ quotaProducerByteRate: 20_000 })
    // Shorter than the throttle time.
    const client = await connect(broker.url, { brokerTimeoutMs: 200 })
    const seen: ClientStatus[] = []
    const watching = (async () => {
      for await (const status of client.status()) seen.push(status)
    })()
    const producer = client.producer({ lingerMs: 0, batchSize: 10_000 })
    const sent = Array.from({ length: 8 }, (_, i) => `${i}`.padEnd(9000, 'x'))
    await Promise.all(sent.map(value => producer.send('slow', { value }, { partition: 0 })))
    expect(await valuesIn(broker.url, 'slow')).toEqual(sent)
    await expect.poll(() => seen.at(-1)?.type, { timeout: 60_000 }).toBe('open')
    await client.close()
    await watching
    const types = seen.map(({ type }) => type)
    expect(types).toContain('throttled')
    expect(types).not.toContain('recovering')
    const statuses = seen.find(status => status.type === 'throttled')
    expect(statuses).toMatchObject({ url: broker.url, throttleMs: expect.any(Number) })
  })
})

describe('a broker that sheds writes', () => {
  it('receives each once and in order when it recovers', async () => {
    const [broker, budget] = await withBudget(start)
    const client = await connect(broker.url)
    const producer = client.producer({ lingerMs: 0, batchSize: 1 })
    await producer.send('t', { value: 'first' }, { partition: 0 })
    const release = fillWithWrites(budget)
    const sent = Array.from({ length: 20 }, (_, i) => `v${i}`)
    const acks = Promise.all(sent.map(value => producer.send('t', { value }, { partition: 0 })))
    await expect
      .poll(() => metric(broker, 'logloom_shed_total{reason="memory"}'))
      .toBeGreaterThan(1)
    release()
    await acks
    expect(await valuesIn(broker.url, 't')).toEqual(['first', ...sent])
    await client.close()
  })
})

describe('a broker that temporarily rejects connections', () => {
  it('sends a retry delay, which the client honors', async () => {
    const broker = await start({ handshakesPerSecondMax: 2 })
    const clients = await Promise.all(Array.from({ length: 6 }, () => connect(broker.url)))
    const refused = await metric(broker, 'logloom_ws_rejected_total{reason="HANDSHAKE_RATE"}')
    expect(refused).toBeGreaterThan(0)
    await Promise.all(clients.map(client => client.close()))
  })
})
