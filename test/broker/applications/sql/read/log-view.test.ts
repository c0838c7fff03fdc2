// Topics and tables at one position, while the log changes.

import { CompressionTypes } from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { LogView } from '../../../../../broker/applications/sql/session/read/log-view.ts'
import { OpenScans } from '../../../../../broker/applications/sql/session/read/open-scans.ts'
import type { Requester } from '../../../../../broker/applications/sql/session/read/requester.ts'
import { TableReader } from '../../../../../broker/applications/sql/session/read/table-reader.ts'
import type { StartBrokerOptions } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import { SecureBroker } from '../../../../support/broker/core/security/secure-broker.ts'
import { cutPower, storedBroker } from '../../../../support/broker/data-copies.ts'
import { metric } from '../../../../support/metrics-page.ts'
import { until } from '../../../../support/until.ts'
import { startKafkaBroker } from '../../../kafka/start-kafka-broker.ts'
import { requesterOf, scanned, textOf } from './views.ts'

const cleaning = { logCleanerBackoffMs: 10, retentionCheckIntervalMs: 10, logCleanerTailBytes: 0 }
const compacted = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => String(from + i))
const missing = (relation: string): LogloomError =>
  new LogloomError('SQL_ERROR', 'no such table', { sqlState: '42P01', relation })

async function clientsOf(url: string) {
  const client = await connect(url)
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  return {
    client,
    request: await requesterOf(url),
    /** One batch, whose keys are the values' first characters. */
    send: (topic: string, ...values: string[]) =>
      client.transaction(tx => {
        for (const value of values) tx.send(topic, { key: value.charAt(0), value })
      }),
  }
}

async function setUp(options: StartBrokerOptions = {}) {
  const { broker, kafka } = await startKafkaBroker(options)
  onTestFinished(() => broker.close())
  const removed = (count: number) =>
    until(async () => (await metric(broker, 'logloom_compaction_removed_records_total')) >= count)
  return { ...(await clientsOf(broker.url)), kafka, removed }
}

describe('relations', () => {
  it('are those of the position, and a name that two topics share needs its exact spelling', async () => {
    const { request } = await setUp()
    for (const topic of ['Orders', 'orders', 'Grown', 'again', 'gone'])
      await request('createTopic', { topic })
    const view = await LogView.open(request)
    await request('alterTopic', { topic: 'Grown', partitions: 3 })
    for (const topic of ['again', 'gone']) await request('deleteTopic', { topic })
    await request('createTopic', { topic: 'again' })
    const named = async (text?: string) =>
      (await view.relations(text)).map(({ name, partitions }) => `${name}:${partitions}`)
    expect(await named()).toEqual(['Grown:1', 'Orders:1', 'orders:1'])
    expect(await named('from grown, again, gone, Orders')).toEqual(['Grown:1', 'Orders:1'])
    expect(await named('from "orders"')).toEqual(['orders:1'])
    expect([...(await named('from ORDERS')), ...(await named('from Orders, orders'))]).toEqual([])
    expect(await view.explain(missing('ORDERS'))).toMatchObject({ details: { sqlState: '42P09' } })
    expect(await view.explain(missing('again'))).toMatchObject({ code: 'UNKNOWN_TOPIC' })
    expect(await view.explain(missing('gone'))).toMatchObject({ details: { sqlState: '42P01' } })
    await expect(LogView.open(request, 1e9)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
  })

  it('give the permission error to a caller who may not describe or read them', async () => {
    const broker = await SecureBroker.start()
    onTestFinished(() => broker.close())
    const admin = await broker.connect()
    for (const topic of ['hidden', 'listed']) await admin.producer().send(topic, { value: '{}' })
    const { token } = await admin.admin().mintToken({
      grants: [{ resource: 'topic', pattern: 'literal', name: 'listed', operations: ['describe'] }],
      ttlMs: 600_000,
    })
    const view = await LogView.open(await requesterOf(broker.url, token))
    const denied = { code: 'AUTHORIZATION_FAILED' }
    expect(await view.relations('from hidden')).toEqual([])
    expect(await view.explain(missing('hidden'))).toMatchObject(denied)
    await expect(scanned(view, 'listed')).rejects.toMatchObject(denied)
    expect(await scanned(view, 'listed', { first: 1 }, true)).toEqual([])
    const noColumn = new LogloomError('SQL_ERROR', 'no such column', { sqlState: '42703' })
    expect(await view.explain(noColumn)).toMatchObject(denied)
  })
})

describe('a topic', () => {
  it('is read by range, and from either end over several fetches', async () => {
    const { request, send } = await setUp()
    for (let i = 0; i < 60; i += 4) await send('t', ...numbers(i, i + 4))
    const oneBatch: Requester = (op, fields) =>
      request(op, op === 'fetch' ? { ...fields, maxBytes: 1 } : fields)
    const view = await LogView.open(oneBatch)
    await send('t', 'later')
    expect(await scanned(view, 't')).toEqual(numbers(0, 60))
    expect(await scanned(view, 't', { fromOffset: 5, toOffset: 14 })).toEqual(numbers(5, 14))
    expect(await scanned(view, 't', { first: 6 })).toEqual(numbers(0, 6))
    expect((await scanned(view, 't', { last: 22 })).sort()).toEqual(numbers(38, 60))
    expect((await scanned(view, 't', { last: 3, toOffset: 22 })).sort()).toEqual(numbers(19, 22))
    expect(await scanned(view, 't', { partitions: [1] })).toEqual([])
  })

  it('is read with 64 fetches in flight, and none for empty partitions', async () => {
    const { request } = await setUp()
    await request('createTopic', { topic: 't', partitions: 200 })
    const records = numbers(0, 100).map((value, i) => ({ topic: 't', partition: 2 * i, value }))
    await request('publish', { records })
    const fetches = { all: 0, inFlight: 0, most: 0 }
    const view = await LogView.open(async (op, fields) => {
      if (op !== 'fetch') return request(op, fields)
      fetches.all++
      fetches.most = Math.max(fetches.most, ++fetches.inFlight)
      return request(op, fields).finally(() => fetches.inFlight--)
    })
    expect(await scanned(view, 't')).toEqual(numbers(0, 100))
    expect(fetches).toEqual({ all: 100, inFlight: 0, most: 64 })
  })

  it('hides aborted and open Kafka transactions, also when it counts the last records', async () => {
    const { kafka, request } = await setUp()
    await request('createTopic', { topic: 't' })
    const begin = async (transactionalId: string, ...values: string[]) => {
      const producer = kafka().producer({ transactionalId })
      await producer.connect()
      onTestFinished(() => producer.disconnect())
      const transaction = await producer.transaction()
      const messages = values.map(value => ({ value }))
      await transaction.send({ topic: 't', messages, compression: CompressionTypes.GZIP })
      return transaction
    }
    await (await begin('a', 'one', 'two', 'three')).commit()
    await (await begin('b', ...numbers(0, 9))).abort()
    const open = await begin('c', 'open')
    const view = await LogView.open(request)
    await open.commit()
    expect(await scanned(view, 't')).toEqual(['one', 'two', 'three'])
    expect(await scanned(view, 't', { last: 2 })).toEqual(['two', 'three'])
  })

  it('fails only if it needs records that were trimmed after the position', async () => {
    const { client, request, send } = await setUp()
    await send('t', ...numbers(0, 10))
    await client.admin().deleteRecords('t', 0, 2)
    const view = await LogView.open(request)
    expect(await scanned(view, 't')).toEqual(numbers(2, 10))
    await client.admin().deleteRecords('t', 0, 5)
    await expect(scanned(view, 't')).rejects.toMatchObject({ code: 'CONFLICT' })
    const pinned = await LogView.open(request, view.position)
    await expect(scanned(pinned, 't')).rejects.toMatchObject({ details: { sqlState: '72000' } })
    for (const filter of [{ last: 5 }, { fromOffset: 5 }])
      expect(await scanned(pinned, 't', filter)).toEqual(numbers(5, 10))
    expect(await scanned(pinned, 't', { first: 2 }, true)).toEqual(['5', '6'])
  })

  it('fails if compaction has passed the position, and counts records where it has not', async () => {
    const { removed, request, send } = await setUp(cleaning)
    await request('createTopic', { topic: 't', config: compacted })
    await send('t', 'a1', 'b1', 'c1', 'd1')
    const before = await LogView.open(request)
    await send('t', 'c2', 'd2', 'd3')
    const after = await LogView.open(request)
    await send('t', 'tail')
    await removed(3)
    await expect(scanned(before, 't')).rejects.toMatchObject({ code: 'CONFLICT' })
    expect(await scanned(after, 't')).toEqual(['a1', 'b1', 'c2', 'd3'])
    expect(await scanned(after, 't', { last: 3 })).toEqual(
      expect.arrayContaining(['b1', 'c2', 'd3']),
    )
  })
})

it('reports the gap of a power cut in a topic, and reads a table across it', async () => {
  const first = await storedBroker()
  const old = await clientsOf(first.url)
  await old.request('createTable', { table: 'kv' })
  for (const topic of ['t', 'kv']) await old.send(topic, 'a1')
  const { request, send } = await clientsOf(
    (await storedBroker({ data: await cutPower(first) })).url,
  )
  for (const topic of ['t', 'kv']) await send(topic, 'b1')
  const view = await LogView.open(request)
  await send('kv', 'a2', 'c2')
  await expect(scanned(view, 't')).rejects.toMatchObject({ code: 'LOG_LOST' })
  expect(await scanned(view, 't', { last: 1 })).toEqual(['b1'])
  expect(await scanned(view, 'kv')).toEqual(['a=a1', 'b=b1'])
})

it('reads the past of a table that was created after a power cut', async () => {
  const first = await storedBroker()
  await (await clientsOf(first.url)).send('t', 'a1')
  const { request, send } = await clientsOf(
    (await storedBroker({ data: await cutPower(first) })).url,
  )
  await request('createTable', { table: 'kv' })
  await send('kv', 'a1')
  const view = await LogView.open(request)
  await send('kv', 'b1')
  expect(await scanned(view, 'kv')).toEqual(['a=a1'])
})

describe('a table', () => {
  it('has the rows of the position, whatever changes between its pages', async () => {
    const { request } = await setUp()
    await request('createTable', { table: 'kv' })
    const write = (keys: readonly string[], value?: string) =>
      request('commit', {
        tables: [{ table: 'kv', writes: keys.map(key => (value ? { key, value } : { key })) }],
      })
    await write(numbers(10, 50), 'older')
    await write(numbers(10, 40), 'old')
    await write(numbers(40, 50))
    const expected = numbers(10, 40).map(key => `${key}=old`)
    let page = 0
    const changing: Requester = async (op, fields) => {
      if (op !== 'lookup' || 'key' in fields) return request(op, fields)
      const response = await request(op, { ...fields, limit: 4 })
      page++
      await write([`${10 + page}`, `${38 - page}`, `${40 + page}`, `2${page}x`], 'new')
      await write([`${10 + 3 * page}`])
      return response
    }
    const view = await LogView.open(changing)
    expect(await scanned(view, 'kv')).toEqual(expected)
    expect(page).toBeGreaterThan(5)
    const keys = ['11', '13', '13', '39', '41', '21x', '', 'k'.repeat(2000)]
    expect(await scanned(view, 'kv', { keys })).toEqual(['11=old', '13=old', '39=old'])

    const [{ topicId } = expect.fail('no table')] = await view.relations('kv')
    const source = { request, topic: 'kv', topicId, position: view.position, isPinned: true }
    const inPasses = new TableReader({
      ...source,
      start: 0,
      end: 80,
      time: 0,
      changedBytesMax: 300,
    })
    const rows: string[] = []
    for await (const some of inPasses.all())
      rows.push(...some.map(({ key, value }) => `${textOf(key)}=${textOf(value)}`))
    expect(rows.sort()).toEqual(expected)
  })

  it('omits a row that had expired, although its tombstone follows the position', async () => {
    const { request } = await setUp()
    await request('createTable', { table: 'kv' })
    const put = (key: string, expires: number) => ({
      topic: 'kv',
      key,
      value: 'v',
      headers: { 'logloom.expires': String(expires) },
    })
    const { lsn } = await request('publish', { records: [put('a', 1), put('b', 9e14)] })
    // Opens the view before the tombstone, however soon the broker writes it.
    const positions = [Number(lsn) + 1]
    const view = await LogView.open(async (op, fields) =>
      positions.length > 0 ? { position: positions.pop() } : request(op, fields),
    )
    expect(await scanned(view, 'kv')).toEqual(['b=v'])
    expect(await scanned(await LogView.open(request, Number(lsn) + 1), 'kv')).toEqual([
      'a=v',
      'b=v',
    ])
  })

  it('fails once compaction has passed the position, except for unchanged keys', async () => {
    const { removed, request, send } = await setUp(cleaning)
    await request('createTable', { table: 'kv', config: compacted })
    await send('kv', 'a1', 'b1')
    const view = await LogView.open(request)
    for (const value of ['a2', 'c2']) await send('kv', value)
    await removed(1)
    for (const filter of [{}, { keys: ['a'] }])
      await expect(scanned(view, 'kv', filter)).rejects.toMatchObject({ code: 'CONFLICT' })
    expect(await scanned(view, 'kv', { keys: ['b'] })).toEqual(['b=b1'])
  })
})

it('ends the least recently used of too many unfinished scans, which then fails instead of ending early', async () => {
  const scans = new OpenScans()
  let running = 0
  async function* endless() {
    running++
    try {
      for (;;) yield { rows: [] }
    } finally {
      running--
    }
  }
  const [used, abandoned] = [await scans.add(endless()), await scans.add(endless())]
  for (let i = 0; i < 100; i++)
    for (const id of [used, await scans.add(endless())]) await scans.read(id, () => false)
  expect(running).toBe(64)
  await expect(scans.read(abandoned, () => false)).rejects.toThrow('sqlOpenScansMax')
  await scans.close()
  expect(running).toBe(0)
})
