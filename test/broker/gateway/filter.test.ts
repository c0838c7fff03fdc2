// What filtered reads cost, and how they treat retention, corrupt batches and bad input. filter-model.test.ts checks
// their results.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Timers } from '../../../broker/core/host/timers.ts'
import type { PartitionState, TopicState } from '../../../broker/core/state/topics/topics.ts'
import type { FilterCursor } from '../../../broker/service/read/filter/filter-cursor.ts'
import { FilteredReads } from '../../../broker/service/read/filter/filtered-reads.ts'
import { PackedRecords } from '../../../broker/service/read/filter/packed-records.ts'
import { RecordFilter } from '../../../broker/service/read/filter/record-filter.ts'
import { readFormat } from '../../../broker/service/read/items.ts'
import type { ReadGap } from '../../../client/index.ts'
import { compressBatch, encodeBatch } from '../../../wire/batches/batch.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { application } from '../../support/broker/core/security/end-users.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  withCrc,
} from '../../support/broker/gateway/raw-client.ts'
import { until } from '../../support/until.ts'

const { broker, client } = useMemoryBroker()

async function rawClient(): Promise<RawClient> {
  const raw = await RawClient.connect(broker().url)
  onTestFinished(() => raw.ws.terminate())
  await raw.call('createTopic', { topic: 't', ifNotExists: true })
  return raw
}

const produce = (raw: RawClient, keys: readonly string[], value = 'v'): Promise<Frame> =>
  raw.call('produce', {
    topic: 't',
    partition: 0,
    batch: rawBatch(keys.map(key => ({ key, value }))),
  })

const range = (length: number): string[] => Array.from({ length }, (_, i) => `user-${i}`)

describe('many subscribers', () => {
  const limits = { maxBytes: 1 << 20, scanBytesMax: 1 << 20 }

  /** Reads beside the broker's own, with timers that the test fires. */
  function filteredReads() {
    const due: (() => void)[] = []
    const after = (_ms: number, fn: () => void): (() => void) => {
      due.push(fn)
      return () => void due.splice(0)
    }
    const reads = new FilteredReads(broker().broker, { after } as Timers, broker().broker.caches)
    const topic = broker().broker.topicByName('t') as TopicState
    const state = topic.partitions[0] as PartitionState
    const woken: string[] = []
    const open = (key: string, next: number): FilterCursor => {
      const filter = new RecordFilter({ key: Buffer.from(key) })
      const cursor = reads.open(topic, { state, filter, next }, () => woken.push(key))
      onTestFinished(() => cursor.end())
      return cursor
    }
    return { reads, open, woken, due }
  }

  async function drain(cursor: FilterCursor): Promise<{ offsets: number[]; scannedBytes: number }> {
    const total = { offsets: [] as number[], scannedBytes: 0 }
    while (cursor.isReady) {
      const { items, next, scannedBytes } = await cursor.read(limits, readFormat({}))
      total.offsets.push(...items.map(({ offset }) => offset))
      total.scannedBytes += scannedBytes
      cursor.advance(next)
    }
    return total
  }

  it.each(['none', 'gzip'] as const)(
    'share one decoding of a live %s batch, which wakes only those that it matches',
    async codec => {
      const raw = await rawClient()
      const { open, reads, woken } = filteredReads()
      const cursors = range(1000).map(key => open(key, 0))
      const records = range(300).map(key => ({ key, value: 'v'.repeat(100) }))
      const batch = await compressBatch(encodeBatch(records, { now: 1 }), codec)
      await raw.call('produce', { topic: 't', partition: 0, batch })
      await until(() => woken.length > 0)
      expect(woken).toEqual(range(300))
      expect(await Promise.all(cursors.map(drain))).toEqual(
        cursors.map((_, i) => ({ offsets: i < 300 ? [i] : [], scannedBytes: 0 })),
      )
      expect(reads.batches.decodings).toBe(1)
    },
  )

  it('scan a backlog together once, and then read only the batches with their key', async () => {
    const raw = await rawClient()
    const keys = range(2000)
    for (let i = 0; i < keys.length; i += 10) await produce(raw, keys.slice(i, i + 10))
    const bytes = broker().broker.topicByName('t')?.partitions[0]?.bytes ?? 0
    const { open } = filteredReads()
    const results = await Promise.all(keys.map(key => drain(open(key, 0))))
    expect(results.map(({ offsets }) => offsets)).toEqual(keys.map((_, i) => [i]))
    // One scan, and each batch again for its ten subscribers. Separate scans would take 2,000 times the backlog.
    expect(results.reduce((sum, { scannedBytes }) => sum + scannedBytes, 0)).toBeLessThan(
      12 * bytes,
    )
  })

  it('read only the batches with their key after they have fallen behind', async () => {
    const raw = await rawClient()
    await produce(raw, ['ann'])
    const { open, woken } = filteredReads()
    const cursor = open('ann', 0)
    for (let i = 0; i < 8; i++) await produce(raw, range(1000))
    await produce(raw, ['ann'])
    await until(() => woken.length === 1)
    expect(await drain(cursor)).toEqual({
      offsets: [0, 8001],
      scannedBytes: 2 * rawBatch([{ key: 'ann', value: 'v' }]).length,
    })
  })

  it("pay little for another user's highly compressed batch, and do not decode it again", async () => {
    const raw = await rawClient()
    const zeros = encodeBatch([{ key: 'bob', value: new Uint8Array(40 << 20) }], { now: 1 })
    const batch = await compressBatch(zeros, 'gzip')
    await produce(raw, ['ann', 'cat'])
    // Together they exceed the cache of decoded batches.
    for (let i = 0; i < 3; i++) await raw.call('produce', { topic: 't', partition: 0, batch })
    await produce(raw, ['ann', 'cat'])
    const { open, reads } = filteredReads()
    const first = await drain(open('ann', 0))
    const { decodings } = reads.batches
    const second = await drain(open('cat', 0))
    expect([first.offsets, second.offsets]).toEqual([
      [0, 5],
      [1, 6],
    ])
    expect(first.scannedBytes).toBeLessThan(3 * 17 * batch.length)
    expect(second.scannedBytes).toBeLessThan(4 * batch.length)
    expect(reads.batches.decodings - decodings).toBeLessThanOrEqual(2)
  })

  it('build no record that does not match, however many headers it has', async () => {
    const [raw, sdk] = [await rawClient(), await client()]
    const filters = [{ key: 'ann' }, { keyPrefix: 'a' }, { headers: { to: 'ann' } }]
    const readers = filters.map(filter => sdk.read('t', { ...filter, limit: 1 }))
    await Promise.all(readers.map(reader => reader.opened()))
    const at = vi.spyOn(PackedRecords.prototype, 'at')
    onTestFinished(() => at.mockRestore())
    const headers = Array.from({ length: 10_000 }, () => ['', new Uint8Array()] as const)
    const batch = encodeBatch([{ key: 'bob', value: 'v', headers }], { now: 1 })
    await raw.call('produce', { topic: 't', partition: 0, batch })
    await sdk.producer().send('t', { key: 'ann', value: 'v', headers: { to: 'ann' } })
    const offsets: number[] = []
    for (const reader of readers) for await (const { offset } of reader) offsets.push(offset)
    expect([offsets, at.mock.calls.length]).toEqual([[1, 1, 1], 3])
  })

  it('learn their position after an interval without a match', async () => {
    const raw = await rawClient()
    const { due, open } = filteredReads()
    const cursor = open('ann', 0)
    await produce(raw, ['bob', 'bob'])
    await until(() => due.length > 0)
    expect(cursor.isReady).toBe(false)
    due.shift()?.()
    await drain(cursor)
    expect([cursor.next, due.length]).toEqual([2, 0])
  })

  it('all get their records if they filter on more headers than are indexed', async () => {
    const sdk = await client()
    await sdk.admin().createTopic('t')
    const readers = range(140).map(name => sdk.read('t', { headers: { [name]: '1' }, limit: 1 }))
    await Promise.all(readers.map(reader => reader.opened()))
    await sdk
      .producer()
      .sendBatch(range(140).map(value => ({ topic: 't', value, headers: { [value]: '1' } })))
    const values: unknown[] = []
    for (const reader of readers) for await (const { value } of reader) values.push(value)
    expect(values).toEqual(range(140))
  })
})

describe('the consume quota', () => {
  const requests: Readonly<Record<string, Frame>> = {
    subscribe: { from: 0, credit: 1 << 20 },
    'subscribe, for the last matches': { from: { last: 1 }, credit: 1 << 20 },
    fetch: { from: 0 },
  }

  it.each(Object.entries(requests))('counts the bytes that %s scans', async (name, fields) => {
    const { admin, broker: secure, dial, mint } = await application()
    const writer = await dial(secure.adminToken)
    for (let i = 0; i < 20; i++) await produce(writer, ['bob'], 'v'.repeat(100_000))
    await admin.setQuota('User:*', { consumerByteRate: 1000 })
    const ann = await dial(await mint('ann'))
    const request = { topic: 't', partition: 0, filter: { key: 'ann' }, ...fields }
    // A search does not respond within the test.
    ann.send({ op: name.split(',')[0], id: 100, ...request })
    const headers = { authorization: `Bearer ${secure.adminToken}` }
    await admin.setQuota('User:admin', { consumerByteRate: 1 << 30 })
    // The first batch alone takes 100 s of the quota, although nothing matches.
    await until(async () => {
      const metrics = await (await fetch(`${secure.httpUrl}/metrics`, { headers })).text()
      return (
        Number(/^logloom_quota_throttle_seconds_total\{kind="consume"\} (.*)/m.exec(metrics)?.[1]) >
        90
      )
    })
    expect(ann.pushes.filter(({ next }) => Number(next) > 1)).toEqual([])
  })
})

it("retention of other keys' records is no gap for a waiting reader, even after a reconnect", async () => {
  const [raw, sdk] = [await rawClient(), await client()]
  const reader = sdk.read('t', { key: 'ann', limit: 1 })
  await reader.opened()
  const subscribe = { topic: 't', partition: 0, from: 0, credit: 1 << 20, filter: { key: 'ann' } }
  await raw.call('subscribe', subscribe)
  await produce(raw, ['bob', 'bob', 'bob'])
  await raw.call('deleteRecords', { topic: 't', partition: 0, before: 3 })
  expect(await raw.untilPushed(pushes => pushes.length > 0)).toMatchObject([
    { items: [{ gap: 'filtered', offset: 0, next: 3 }], next: 3 },
  ])
  await sdk.admin().ping()
  for (const { id } of (await sdk.admin().listConnections()).connections.slice(1))
    await raw.call('closeConnection', { connection: id })
  await produce(raw, ['ann'])
  const offsets: number[] = []
  for await (const { offset } of reader) offsets.push(offset)
  expect(offsets).toEqual([3])
})

it("finds each partition's last matches, although the first one uses up the credit", async () => {
  const sdk = await client()
  await sdk.admin().createTopic('t', { partitions: 2 })
  const raw = await rawClient()
  for (let i = 0; i < 10; i++) await produce(raw, ['ann'], 'v'.repeat(100_000))
  const batch = rawBatch(range(5000).map(key => ({ key, value: 'v' })))
  for (let i = 0; i < 20; i++) await raw.call('produce', { topic: 't', partition: 1, batch })
  const reader = sdk.read('t', { key: 'ann', from: { last: 9 }, maxBytes: 4096 })
  expect(await reader.opened()).toMatchObject([{ next: 1 }, { next: 100_000 }])
})

it('reports a corrupt batch to all readers, since it may have had their key', async () => {
  const [raw, sdk] = [await rawClient(), await client()]
  const gaps: ReadGap[] = []
  const options = {
    key: 'ann',
    limit: 1,
    onCorrupt: 'skip',
    onGap: (gap: ReadGap) => gaps.push(gap),
  } as const
  const live = sdk.read('t', options)
  await live.opened()
  const batch = rawBatch([{ key: 'bob', value: 'v' }]).fill(0xc1, 65)
  await raw.call('produce', { topic: 't', partition: 0, batch: withCrc(batch) })
  await produce(raw, ['ann'])
  for (const reader of [live, sdk.read('t', { ...options, from: { last: 5 } })])
    for await (const { offset } of reader) expect(offset).toBe(1)
  const gap = { topic: 't', partition: 0, type: 'corrupt', offset: 0, next: 1 }
  expect(gaps).toEqual([gap, gap])
})

it('ends a waiting reader when its topic is deleted', async () => {
  const [raw, sdk] = [await rawClient(), await client()]
  const reader = sdk.read('t', { key: 'ann' })
  await reader.opened()
  await raw.call('deleteTopic', { topic: 't' })
  await expect(reader[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    code: 'UNKNOWN_TOPIC',
  })
})

it('a fetch waits for a match, and compares keys as bytes', async () => {
  const raw = await rawClient()
  const key = Uint8Array.of(0xff, 0x2b)
  const fields = { topic: 't', partition: 0, from: 0, maxWaitMs: 60_000, format: 'records' }
  const waiting = raw.call('fetch', { ...fields, filter: { key } })
  await produce(raw, ['\ufffd+'])
  await raw.call('publish', { records: [{ topic: 't', key, value: 'v' }] })
  expect(await waiting).toMatchObject({ items: [{ offset: 1 }], next: 2 })
  const page = await fetch(`http://127.0.0.1:${broker().port}/topics/t/records?key=%ff%2b`)
  expect(await page.json()).toMatchObject({ records: [{ offset: 1 }] })
})

it('splits the matches of a batch that decompresses to many megabytes', async () => {
  const [raw, sdk] = [await rawClient(), await client()]
  const records = range(24).map(() => ({ key: 'ann', value: new Uint8Array(1 << 20) }))
  const batch = await compressBatch(encodeBatch(records, { now: 1 }), 'gzip')
  await raw.call('produce', { topic: 't', partition: 0, batch })
  let bytes = 0
  for await (const { value } of sdk.read('t', { key: 'ann', from: 0, until: 'end', as: 'bytes' }))
    bytes += value?.length ?? 0
  expect(bytes).toBe(24 << 20)
})

it('rejects a filter that it cannot apply exactly', async () => {
  const raw = await rawClient()
  const fields = { topic: 't', partition: 0, from: 0, credit: 1 }
  const manyHeaders = Object.fromEntries(range(17).map(name => [name, '']))
  for (const [filter, code, text] of [
    [{ keys: ['a'] }, 'INVALID_REQUEST', 'no field keys'],
    [{ key: null }, 'INVALID_REQUEST', 'key must be a string or bytes'],
    [{ key: 7 }, 'INVALID_REQUEST', 'key must be a string or bytes'],
    [{ headers: { h: null } }, 'INVALID_REQUEST', 'header h must be'],
    [{ headers: [['h', 'x']] }, 'INVALID_REQUEST', 'headers must be a map'],
    [{ key: 'a', keyPrefix: 'a' }, 'INVALID_REQUEST', 'not both'],
    [{ key: 'k'.repeat(4097) }, 'LIMIT_EXCEEDED', 'filterBytesMax'],
    [{ headers: manyHeaders }, 'LIMIT_EXCEEDED', 'filterHeadersMax'],
  ] as const) {
    for (const op of ['fetch', 'subscribe', 'subscribeMany'])
      expect(await raw.errorOf(op, { ...fields, partitions: [], filter })).toMatchObject({
        code,
        message: expect.stringContaining(text),
      })
  }
  for (const query of ['key=a&key=b', 'key=a&keyPrefix=a', 'key=%', 'prefix=a']) {
    const { status } = await fetch(`http://127.0.0.1:${broker().port}/topics/t/records?${query}`)
    expect(status, query).toBe(400)
  }
})
