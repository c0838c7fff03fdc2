// Long polling: when a fetch responds, and with how much data.

import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { encodeBatch } from '../../../wire/index.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  withCrc,
} from '../../support/broker/gateway/raw-client.ts'

let broker: RunningBroker
let client: RawClient
let topic = ''
let topics = 0

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, fetchBytesMax: 5000 })
  client = await RawClient.connect(broker.url)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

async function newTopic(): Promise<void> {
  topic = `t${topics++}`
  await client.call('createTopic', { topic })
}

const fetchFrom = (from: unknown, more: Frame = {}): Promise<Frame> =>
  client.request('fetch', { topic, partition: 0, from, maxWaitMs: 60_000, ...more })
const publish = (...values: string[]): Promise<Frame> =>
  client.call('publish', { records: values.map(value => ({ topic, value })) })
const itemsOf = (reply: Frame): Frame[] => reply['items'] as Frame[]

/** A gzip batch of one record, built without the client library. */
function gzipBatch(value: string): Uint8Array {
  const plain = Buffer.from(rawBatch([{ value }]))
  const body = gzipSync(plain.subarray(64))
  const batch = Buffer.concat([plain.subarray(0, 64), body])
  batch[8] = 1
  batch.writeUInt32BE(body.length, 12)
  return withCrc(batch)
}

describe('a long poll', () => {
  it('wakes on an append', async () => {
    await newTopic()
    const poll = fetchFrom('end')
    await client.call('ping')
    await publish('a')
    expect(await poll).toMatchObject({ items: [{ offset: 0 }], next: 1, start: 0, end: 1 })
  })

  it('is not woken by another partition or topic', async () => {
    await newTopic()
    const poll = fetchFrom('end')
    const watched = topic
    await newTopic()
    await publish('elsewhere')
    await client.call('ping')
    topic = watched
    await publish('here')
    expect(itemsOf(await poll)).toMatchObject([{ offset: 0 }])
  })

  it('returns empty at its deadline, and not earlier', async () => {
    await newTopic()
    const start = performance.now()
    expect(await fetchFrom('end', { maxWaitMs: 150 })).toMatchObject({ items: [], next: 0, end: 0 })
    expect(performance.now() - start).toBeGreaterThanOrEqual(149)
  })

  it('with maxWaitMs 0 responds immediately', async () => {
    await newTopic()
    expect(await fetchFrom('end', { maxWaitMs: 0 })).toMatchObject({ items: [], next: 0 })
  })

  it('waits for minBytes, and returns what is available at the deadline', async () => {
    await newTopic()
    const poll = fetchFrom(0, { minBytes: 1000 })
    await publish('little')
    await client.call('ping')
    const partly = await fetchFrom(0, { minBytes: 1000, maxWaitMs: 50 })
    expect(itemsOf(partly)).toHaveLength(1)
    await publish('x'.repeat(1000))
    expect(itemsOf(await poll)).toHaveLength(2)
  })

  it('with minBytes above maxBytes waits only for maxBytes', async () => {
    await newTopic()
    const poll = fetchFrom(0, { minBytes: 1e9, maxBytes: 300 })
    await publish('x'.repeat(400))
    expect(itemsOf(await poll)).toHaveLength(1)
  })

  it('does not wait for minBytes while it leaves records unread', async () => {
    await newTopic()
    for (let i = 0; i < 3; i++) await publish('x'.repeat(400))
    expect(itemsOf(await fetchFrom(0, { minBytes: 1000, maxBytes: 1000 }))).toHaveLength(2)
  })

  it('ends when its topic is deleted', async () => {
    await newTopic()
    const poll = fetchFrom('end')
    await client.call('ping')
    await client.call('deleteTopic', { topic })
    expect(await poll).toMatchObject({ error: { code: 'UNKNOWN_TOPIC', topic } })
  })
})

describe('maxBytes', () => {
  it('limits a response, which always has at least one item', async () => {
    await newTopic()
    for (let i = 0; i < 10; i++) await publish('x'.repeat(1000))
    expect(itemsOf(await fetchFrom(0, { maxBytes: 1 }))).toHaveLength(1)
    expect(itemsOf(await fetchFrom(0, { maxBytes: 2500 })).length).toBeLessThan(4)
    // Capped by fetchBytesMax.
    const cut = await fetchFrom(0, { maxBytes: 1e9 })
    expect(itemsOf(cut).length).toBeLessThan(6)
    const rest = await fetchFrom(cut['next'])
    expect(itemsOf(rest)[0]).toMatchObject({ offset: cut['next'] })
  })
})

describe('format "records"', () => {
  it('starts at the exact offset within a batch', async () => {
    await newTopic()
    await publish('a', 'b', 'c')
    const items = itemsOf(await fetchFrom(1, { format: 'records' }))
    expect(items.map(item => item['offset'])).toEqual([1, 2])
  })

  it('decompresses batches', async () => {
    await newTopic()
    await client.call('produce', { topic, partition: 0, batch: gzipBatch('squeezed') })
    const [item] = itemsOf(await fetchFrom(0, { format: 'records' }))
    expect(Buffer.from(item?.['value'] as Uint8Array).toString()).toBe('squeezed')
  })
})

describe('records of a batch that decompresses to a large size', () => {
  const count = 3000
  const value = (i: number): string => `${i} `.repeat(100 + (i % 400))

  /** With `isBroken`, the batch is corrupt at its last record. */
  function large(isBroken: boolean): Uint8Array {
    const list = Array.from({ length: count }, (_, i) => ({ value: value(i), timestamp: 1000 + i }))
    const plain = Buffer.from(encodeBatch(list, { now: 1 }))
    // Overwrites the msgpack type of its u16 timestamp with the invalid byte 0xc1.
    if (isBroken) plain[plain.length - 3] = 0xc1
    const batch = Buffer.concat([plain.subarray(0, 64), gzipSync(plain.subarray(64))])
    batch[8] = 1
    batch.writeUInt32BE(batch.length - 64, 12)
    return withCrc(batch)
  }

  it('arrive in several frames, each filled to its limit', async () => {
    await newTopic()
    await publish('before')
    await client.call('produce', { topic, partition: 0, batch: large(false) })
    const found: string[] = []
    let frames = 0
    for (let from = 0; from <= count; frames++) {
      const reply = await fetchFrom(from, { format: 'records' })
      const items = itemsOf(reply)
      const values = items.map(item => Buffer.from(item['value'] as Uint8Array).toString())
      expect(values.join('').length).toBeLessThanOrEqual(1 << 20)
      expect(items[0]).toMatchObject({ offset: from })
      found.push(...values)
      from = reply['next'] as number
    }
    expect(found).toEqual(['before', ...Array.from({ length: count }, (_, i) => value(i))])
    expect(frames).toBeGreaterThan(4)
  })

  it('are all withheld if the batch is corrupt after them', async () => {
    await newTopic()
    await publish('before')
    await client.call('produce', { topic, partition: 0, batch: large(true) })
    await publish('behind')
    for (const from of [1, 700])
      expect(itemsOf(await fetchFrom(from, { format: 'records' }))[0]).toEqual({
        gap: 'corrupt',
        offset: from,
        next: 1 + count,
      })
  })

  it('can be found by timestamp', async () => {
    await newTopic()
    await client.call('produce', { topic, partition: 0, batch: large(false) })
    const found = await fetchFrom({ timestamp: 1000 + 1234 }, { format: 'records' })
    expect(itemsOf(found)[0]).toMatchObject({ offset: 1234, timestamp: 1000 + 1234 })
  })
})

describe('codecs', () => {
  it('that the client does not accept fail the read with UNSUPPORTED_CODEC', async () => {
    await newTopic()
    await publish('plain')
    await client.call('produce', { topic, partition: 0, batch: gzipBatch('squeezed') })
    const refused = await fetchFrom(1, { codecs: ['none'] })
    expect(refused).toMatchObject({ error: { code: 'UNSUPPORTED_CODEC', codec: 'gzip' } })
    expect(itemsOf(await fetchFrom(0, { codecs: ['none', 'gzip'] }))).toHaveLength(2)
  })

  it('that the client accepts are served up to the first batch with another codec', async () => {
    await newTopic()
    await publish('plain')
    await client.call('produce', { topic, partition: 0, batch: gzipBatch('squeezed') })
    expect(await fetchFrom(0, { codecs: ['none'] })).toMatchObject({
      items: [{ offset: 0 }],
      next: 1,
    })
  })
})

describe('a trimmed range', () => {
  it('is an error with the valid range for an offset, and is skipped by "beginning"', async () => {
    await newTopic()
    await publish('gone')
    const { tail } = await client.call('describeLog')
    await client.call('trimLog', { lsn: tail, force: true })
    await publish('kept')
    expect(await fetchFrom(0)).toMatchObject({
      error: { code: 'OFFSET_TRIMMED', start: 1, end: 2 },
    })
    expect(await fetchFrom('beginning')).toMatchObject({ items: [{ offset: 1 }], next: 2 })
  })
})
