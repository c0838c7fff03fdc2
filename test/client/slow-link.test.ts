// On a slow link, queued work is coalesced, so the number of requests does not grow with the number of records.
//
// The proxy holds back responses while a test adds its work, which simulates an arbitrarily long round trip.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { type Client, connect, type GroupRecord } from '../../client/index.ts'
import { FetchWindow } from '../../client/queue/fetch-window.ts'
import { RequestChannel } from '../../wire/transport/channel.ts'
import { TcpProxy } from '../support/tcp-proxy.ts'
import { until } from '../support/until.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client: nearClient } = useMemoryBroker()
const count = 40
const numbers = Array.from({ length: count }, (_, i) => i)
const earliest = { topics: 't', autoOffsetReset: 'earliest' } as const

interface SlowLink {
  readonly client: Client
  /** Runs `work` while responses are held back. @returns a function that counts the `op` requests sent since then */
  readonly stalled: (op: string, work: () => Promise<unknown>) => Promise<() => number>
}

async function slowLink(): Promise<SlowLink> {
  const proxy = await TcpProxy.start(broker().port, { noDelay: true })
  const client = await connect(proxy.url, { brokerTimeoutMs: 60_000 })
  const requests = vi.spyOn(RequestChannel.prototype, 'request')
  onTestFinished(async () => {
    requests.mockRestore()
    await client.close({ timeoutMs: 0 })
    await proxy.close()
  })
  return {
    client,
    stalled: async (op, work) => {
      requests.mockClear()
      for (const { responses } of proxy.connections) responses.pause()
      await work()
      for (const { responses } of proxy.connections) responses.resume()
      const names = op === 'produce' ? [op, 'produceMany'] : [op]
      return () => requests.mock.calls.filter(([name]) => names.includes(name)).length
    },
  }
}

/** Calls `add` for each number, each time after the timers of a linger of 1 ms have fired. */
async function spread<T>(add: (i: number) => Promise<T>, into: Promise<T>[]): Promise<void> {
  for (const i of numbers) {
    into.push(add(i))
    await sleep(2)
  }
}

async function valuesOf(topic: string): Promise<number[]> {
  const values: number[] = []
  const reader = (await nearClient()).read(topic, { from: 'beginning', until: 'end' })
  for await (const { value } of reader) values.push(Number(value))
  return values
}

/** Writes each number in a batch of its own. */
async function fill(): Promise<void> {
  const producer = (await nearClient()).producer({ lingerMs: 0 })
  for (const value of numbers) await producer.send('t', { value })
}

describe('a producer', () => {
  it.each([
    { partitions: 1, isKeyed: false, flushes: false },
    { partitions: 1, isKeyed: false, flushes: true },
    { partitions: 2, isKeyed: false, flushes: false },
    { partitions: 2, isKeyed: true, flushes: false },
  ])('keeps a batch open until it can be sent: %j', async ({ partitions, isKeyed, flushes }) => {
    const { client, stalled } = await slowLink()
    await client.admin().createTopic('t', { partitions })
    const producer = client.producer({ lingerMs: 1 })
    await producer.send('t', { value: -1 })
    const sent: Promise<unknown>[] = []
    const send = (value: number): Promise<unknown> =>
      Promise.all([
        producer.send('t', { key: isKeyed ? `k${value}` : null, value }),
        flushes ? producer.flush() : undefined,
      ])
    const requests = await stalled('produce', () => spread(send, sent))
    await Promise.all(sent)
    expect(requests()).toBeLessThanOrEqual(6 * partitions)
    expect((await valuesOf('t')).sort((a, b) => a - b)).toEqual([-1, ...numbers])
  })

  it('gives the records of such a batch the time at which they were sent', async () => {
    const { client, stalled } = await slowLink()
    const producer = client.producer({ lingerMs: 1 })
    await producer.send('t', { value: Date.now() })
    const sent: Promise<unknown>[] = []
    await stalled('produce', () => spread(() => producer.send('t', { value: Date.now() }), sent))
    await Promise.all(sent)
    const last = client.read('t', { from: { last: 1 }, until: 'end' })
    const found = await last[Symbol.asyncIterator]().next()
    expect(found.value.timestamp).toBeGreaterThanOrEqual(Number(found.value.value))
  })
})

describe('queued transactions', () => {
  async function run(
    send: (client: Client, i: number) => Promise<unknown>,
    before = async () => {},
  ) {
    const { client, stalled } = await slowLink()
    await client.transaction(tx => tx.send('t', { key: 'k', value: -1 }))
    const sent: Promise<unknown>[] = []
    const requests = await stalled('publish', async () => {
      await spread(i => send(client, i).catch((error: { code: string }) => error.code), sent)
      await before()
    })
    return { outcomes: await Promise.all(sent), requests: requests() }
  }
  const write = async (client: Client, value: number, partition?: number): Promise<unknown> => {
    const acks = await client.transaction(tx =>
      tx.send('t', { key: 'k', value }, partition === undefined ? {} : { partition }),
    )
    return acks[0]?.offset
  }

  it('are sent together, in order, and each gets its own offsets', async () => {
    expect(await run(write)).toEqual({ outcomes: numbers.map(i => i + 1), requests: 6 })
    expect(await valuesOf('t')).toEqual([-1, ...numbers])
  })

  it('do not fail because another one does', async () => {
    const { outcomes } = await run((client, i) => write(client, i, i === 20 ? 7 : 0))
    expect(outcomes.filter(outcome => typeof outcome === 'string')).toEqual(['UNKNOWN_PARTITION'])
    expect(await valuesOf('t')).toEqual([-1, ...numbers.filter(i => i !== 20)])
  })

  it('are still sent together after partitions were added', async () => {
    const admin = (await nearClient()).admin()
    const { requests } = await run(write, async () => {
      await until(async () => (await valuesOf('t')).length === 6)
      await admin.createPartitions('t', 3)
    })
    expect([requests, await valuesOf('t')]).toEqual([7, [-1, ...numbers]])
  })

  it('are not sent one by one because another one fails', async () => {
    const { requests } = await run((client, i) => write(client, i, i === count - 1 ? 7 : 0))
    expect(requests).toBeLessThan(count / 2)
  })

  it('are rebuilt together after partitions were added, even if they cannot be merged', async () => {
    const admin = (await nearClient()).admin()
    await admin.createTopic('in')
    const client = await nearClient()
    await client.transaction(tx => tx.send('t', { key: 'k', value: -1 }))
    await admin.createPartitions('t', 3)
    const requests = vi.spyOn(RequestChannel.prototype, 'request')
    onTestFinished(() => requests.mockRestore())
    const producer = client.producer()
    const commit = { group: 'g', offsets: [{ topic: 'in', partition: 0, offset: 0 }] }
    await Promise.all(
      numbers.map(value =>
        producer.sendBatch([{ topic: 't', key: 'k', value }], { atomic: true, commit }),
      ),
    )
    expect(requests.mock.calls.filter(([op]) => op === 'publish').length).toBeLessThan(2 * count)
    expect(await valuesOf('t')).toEqual([-1, ...numbers])
  })
})

describe('a consumer', () => {
  async function consumed() {
    await fill()
    const link = await slowLink()
    const consumer = link.client.consumer({ groupId: 'g', ...earliest, autoCommit: false })
    const records: GroupRecord<string>[] = []
    consumer.run(record => records.push(record)).catch(() => {})
    await until(() => records.length === count)
    const committed = async () => (await link.client.admin().fetchOffsets('g')).offsets[0]?.offset
    return { ...link, consumer, records, committed }
  }

  it('coalesces queued commits', async () => {
    const { stalled, records, committed } = await consumed()
    const commits: Promise<unknown>[] = []
    const commit = async (i: number): Promise<void> => records[i]?.commit()
    const requests = await stalled('commitOffsets', () => spread(commit, commits))
    await Promise.all(commits)
    expect([requests(), await committed()]).toEqual([2, count])
  })

  it('rejects only the invalid commit', async () => {
    const { consumer, committed } = await consumed()
    const commits = [1, 2, 3, 1000].map(offset =>
      consumer.commit({ topic: 't', partition: 0, offset }),
    )
    const refused = (await Promise.allSettled(commits)).map(({ status }) => status === 'rejected')
    expect([refused, await committed()]).toEqual([[false, false, false, true], 3])
  })
})

it('a reader gets the small pushes that arrived during its work as one batch', async () => {
  const client = await nearClient()
  await client.admin().createTopic('t')
  const reader = client.read('t')
  await reader.opened()
  const producer = client.producer({ lingerMs: 0 })
  for (const value of numbers) await producer.send('t', { value })
  const { value: batch } = await reader.batches().next()
  // The last pushes may still be in flight.
  expect(batch.records.length).toBeGreaterThan(count / 2)
})

describe('a queue', () => {
  it('runs the next handler without waiting for an acknowledgment, and coalesces queued ones', async () => {
    await fill()
    const { client, stalled } = await slowLink()
    const queue = client.queue({ group: 'g', ...earliest, ackLingerMs: 1, maxRecords: 100 })
    let [handled, isHeld] = [0, true]
    const running = queue.run(async () => {
      await until(() => !isHeld)
      await sleep(2)
      handled++
    })
    await until(() => queue.held === count)
    const requests = await stalled('shareAcknowledge', () => {
      isHeld = false
      return until(() => handled === count)
    })
    await queue.close()
    await running
    expect(requests()).toBeLessThanOrEqual(7)
    const { partitions } = await client.admin().describeShareGroup('g')
    expect(partitions[0]?.lag).toBe(0)
  })

  it('prefetches more records only while the link is the bottleneck', () => {
    const windowAfter = (roundTripMs: number, workMs: number, isFull: boolean): number => {
      const window = new FetchWindow(100, 2000)
      for (let i = 0; i < 10; i++)
        window.onResponse({ nowMs: i * (roundTripMs + workMs), roundTripMs, isFull, isIdle: true })
      return window.records
    }
    expect(windowAfter(200, 1, true)).toBe(2000)
    expect([
      windowAfter(1, 0, true),
      windowAfter(200, 900, true),
      windowAfter(200, 1, false),
    ]).toEqual([100, 100, 100])
  })
})
