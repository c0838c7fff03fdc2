// A server that exceeds its credit is disconnected, and cannot exhaust the reader's memory.

import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Connection } from '../../../client/connection/connection.ts'
import { gapsQueuedMax } from '../../../client/connection/credit-window.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import { type ClientStatus, connect } from '../../../client/index.ts'
import { PartitionFeed } from '../../../client/reader/partition-feed.ts'
import { encodeBatch, type Frame } from '../../../wire/index.ts'
import { until } from '../../support/until.ts'
import { FakeBroker } from '../fake-broker.ts'

const windowBytes = 64 << 10
const options = { retryBackoffMs: 1, retryBackoffMaxMs: 5 }

let broker: FakeBroker
let connection: Connection
let feed: PartitionFeed
let offset = 0

beforeEach(async () => {
  offset = 0
  broker = await FakeBroker.start()
  broker.log.create('t')
  connection = await openConnection(broker.url, options)
})

afterEach(async () => {
  feed?.close()
  await connection.close()
  await broker.stop()
})

function open(): void {
  feed = new PartitionFeed(connection, {
    topic: 't',
    partition: 0,
    from: 'beginning',
    window: { bytesMin: windowBytes, bytesMax: windowBytes },
    skipTrimmed: true,
    onRetry: () => {},
    onChange: () => {},
  })
}

/** Pushes one batch. `claim` is the cost that the push declares. */
function flood(bytes: number, claim = bytes): void {
  const items = [{ offset, lsn: 0, timestamp: 0, batch: new Uint8Array(bytes) }]
  broker.push({ op: 'deliver', sub: 1, items, next: ++offset, bytes: claim, end: offset })
}

/** Pushes until the connection closes. @returns the number of pushes sent */
async function untilClosed(push: () => void, max = 100_000): Promise<number> {
  const { connections } = broker
  let sent = 0
  while (broker.connections === connections) {
    if (broker.peers > 0 && sent < max) {
      push()
      sent++
    }
    await new Promise(resolve => setImmediate(resolve))
  }
  return sent
}

const whyClosed = async (): Promise<string> => {
  await until(() => connection.lastError !== undefined)
  return connection.lastError?.message ?? ''
}

it('disconnects a server that pushes beyond its credit, with the reason', async () => {
  open()
  await until(() => feed.cursor !== undefined)
  await untilClosed(() => flood(8 << 10))
  expect(await whyClosed()).toMatch(
    /closed with code 3000: the broker sent 8192 bytes of t\[0\] in excess of its credit/,
  )
  expect(connection.lastError).toMatchObject({ code: 'CONNECTION_CLOSED' })
  expect(feed.queuedBytes).toBeGreaterThanOrEqual(windowBytes)
  expect(feed.queuedBytes).toBeLessThanOrEqual(windowBytes + (8 << 10))
})

it('does not queue more with each new connection', async () => {
  broker.log.partition('t', 0).end = 1_000_000
  open()
  for (let i = 0; i < 20; i++) {
    await until(() => broker.count('subscribe') > i)
    await untilClosed(() => flood(8 << 10))
  }
  expect(feed.queuedBytes).toBeLessThanOrEqual(windowBytes + (8 << 10))
})

it('charges for batches that a push does not declare', async () => {
  open()
  await until(() => feed.cursor !== undefined)
  await untilClosed(() => flood(64 << 10, 0))
  expect(await whyClosed()).toMatch(/a push of \d+ bytes that declares 64 in 1 items/)
  expect(feed.queuedBytes).toBe(0)
  await until(() => broker.count('subscribe') > 1)
  await untilClosed(() => flood(0))
  expect(await whyClosed()).toMatch(/in excess of its credit/)
  expect(feed.queued).toBeLessThanOrEqual(windowBytes / 64)
})

it('bounds gaps, which cost no credit', async () => {
  open()
  await until(() => feed.cursor !== undefined)
  const gaps = (): void => {
    const items = Array.from({ length: 1000 }, () => ({ gap: 'lost', offset, next: ++offset }))
    broker.push({ op: 'deliver', sub: 1, items, next: offset, bytes: 0, end: offset })
  }
  await untilClosed(gaps)
  expect(await whyClosed()).toMatch(/gapsQueuedMax/)
  expect(feed.queued).toBeLessThanOrEqual(gapsQueuedMax / 1000)
})

it('bounds the pushes that arrive before the subscribe response', async () => {
  broker.plan = op => (op === 'subscribe' ? 'silent' : 'serve')
  open()
  await until(() => broker.count('subscribe') > 0)
  const sent = await untilClosed(() => flood(256 << 10))
  expect(await whyClosed()).toMatch(/earlyBytesMax/)
  // 128 KiB plus 4 MiB, plus whatever was in flight.
  expect(sent).toBeGreaterThan(16)
})

it('returns credit for the consumed part of a delivery', async () => {
  const batch = encodeBatch([{ value: 'v'.repeat(1000) }], { now: 1 })
  for (let i = 0; i < 1000; i++) broker.log.append('t', 0, batch, 1, broker.log.nextLsn())
  broker.deliverBytesMax = 100 << 10
  open()
  await until(() => feed.queued === 1)
  const before = broker.deliveredBytes
  const [first, second] = [feed.take(10), feed.take(undefined, 5000)]
  expect(first).toMatchObject({ next: 10, end: 1000 })
  expect(second).toMatchObject({ next: 14 })
  expect(second?.items.map(({ offset: at }) => at)).toEqual([10, 11, 12, 13])
  expect(feed).toMatchObject({ head: 14, queuedBytes: before - 14 * batch.length })
  expect(feed.take(14)).toBeUndefined()
  // Half of the window, although the delivery has not been fully consumed.
  while (feed.queuedBytes > before / 3) expect(feed.take(undefined, 1)?.items).toHaveLength(1)
  await until(() => broker.deliveredBytes > before)
  expect(feed.queuedBytes).toBeLessThanOrEqual(windowBytes + broker.deliverBytesMax)
})

/** Polls on every event loop iteration, because a single iteration matters here. */
async function spinUntil(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise(resolve => setImmediate(resolve))
}

it('resumes after consuming its queue without losing any of the window', async () => {
  const value = 'v'.repeat(1000)
  const batch = encodeBatch([{ value }], { now: 1 })
  const store = (): number => broker.log.append('t', 0, batch, 1, broker.log.nextLsn()).offset
  for (let i = 0; i < 700; i++) store()
  broker.deliverBytesMax = 4 << 10
  open()
  let taken = 0
  for (let round = 0; round < 5; round++) {
    // The window is full, so the next connection starts without credit.
    await spinUntil(() => feed.queuedBytes >= windowBytes)
    const { connections } = broker
    broker.disconnect()
    await spinUntil(() => broker.connections > connections)
    // Drain the queue before the new subscribe response in one round, and after it in the next.
    if (round % 2 === 0) await spinUntil(() => broker.count('subscribe') > round + 1)
    for (let next = feed.take(); next !== undefined; next = feed.take()) taken += next.items.length
  }
  await spinUntil(() => {
    for (let next = feed.take(); next !== undefined; next = feed.take()) taken += next.items.length
    return taken === 700
  })
})

it('is reported in the status, and the reader continues with the next server', async () => {
  const client = await connect(broker.url, options)
  const seen: ClientStatus[] = []
  const watch = (async () => {
    for await (const status of client.status()) seen.push(status)
  })()
  broker.log.append('t', 0, encodeBatch([{ value: 'a' }], { now: 1 }), 1, broker.log.nextLsn())
  const values: (string | null)[] = []
  for await (const { value } of client.read('t', { from: 'beginning', as: 'text' })) {
    values.push(value)
    if (values.length === 2) break
    // Stall here while the server floods.
    offset = 1
    const items = [{ gap: 'lost', offset: 1, next: 2, junk: new Uint8Array(1 << 20) }]
    broker.push({ op: 'deliver', sub: 1, items, next: 2, bytes: 0, end: 2 })
    await spinUntil(() => seen.some(({ type }) => type === 'recovering'))
    broker.log.append('t', 0, encodeBatch([{ value: 'b' }], { now: 1 }), 1, broker.log.nextLsn())
  }
  expect(values).toEqual(['a', 'b'])
  expect(seen.find(({ type }) => type === 'recovering')).toMatchObject({
    error: { code: 'CONNECTION_CLOSED', message: expect.stringContaining('declares 0 in 1 items') },
  })
  await client.close({ timeoutMs: 100 })
  await watch
})

it('lets each partition of a set overdraw the credit once, and disconnects a server that goes on', async () => {
  broker.log.create('two', 2)
  const client = await connect(broker.url, options)
  const opened = client.read('two', { maxBytes: windowBytes }).opened()
  await until(() => broker.count('subscribeMany') > 0)
  const push = (...deliveries: Frame[]): void =>
    broker.push({ op: 'deliverMany', sub: 1, deliveries })
  await opened
  const batchAt = (slot: number, at: number): Frame => {
    const items = [{ offset: at, batch: new Uint8Array(windowBytes) }]
    return { slot, items, next: at + 1, bytes: windowBytes, end: at + 1 }
  }
  push(batchAt(0, 0), batchAt(0, 1), batchAt(1, 0))
  await client.admin().describeTopic('two')
  expect(broker.count('subscribeMany')).toBe(1)
  push(batchAt(1, 1))
  for await (const status of client.status())
    if (status.type === 'recovering') {
      expect(status.error.message).toMatch(/bytes of two\[1\] in excess of its credit/)
      break
    }
  await client.close({ timeoutMs: 100 })
})
