// `searchRecords` through the SDK. The compatibility table adds each writer, compaction, trims and data loss.

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type Client, connect, type SearchOptions, type SearchPage } from '../../../client/index.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { framings, invalidLz4, topicWith } from '../../support/client/reader/kafka-batches.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { type KafkaTestBroker, startKafkaBroker } from '../kafka/start-kafka-broker.ts'

let kafka: KafkaTestBroker
let client: Client

beforeAll(async () => {
  kafka = await startKafkaBroker()
  client = await connect(kafka.broker.url)
  await fill(
    'numbers',
    5,
    Array.from({ length: 300 }, (_, i) => `n${i}${i % 3 === 0 ? ' fizz' : ''}`),
  )
})

afterAll(async () => {
  await client.close()
  await kafka.close()
})

/** Spreads the values over the partitions, in many batches and with increasing timestamps. */
async function fill(topic: string, partitions: number, values: readonly string[]): Promise<void> {
  await client.admin().createTopic(topic, { partitions })
  const producer = client.producer()
  for (const [i, value] of values.entries()) {
    producer.enqueue(topic, { value, timestamp: 1000 + i }, { partition: i % partitions })
    if (i % 40 === 39) await producer.flush()
  }
  await producer.close()
}

/** Writes one batch for each partition, with one timestamp. */
async function sendAtOnce(
  topic: string,
  partitions: number,
  values: readonly string[],
): Promise<void> {
  await client.admin().createTopic(topic, { partitions })
  const producer = client.producer({ batchSize: 1_000_000 })
  for (const [i, value] of values.entries())
    producer.enqueue(topic, { value, timestamp: 1000 }, { partition: i % partitions })
  await producer.close()
}

async function search(topic: string, options: SearchOptions = {}): Promise<SearchPage[]> {
  const pages: SearchPage[] = []
  for await (const page of client.admin().searchRecords(topic, options)) pages.push(page)
  return pages
}

const valuesIn = (pages: readonly SearchPage[]): string[] =>
  pages.flatMap(page => page.records.map(({ value }) => Buffer.from(value ?? []).toString()))
const total = (pages: readonly SearchPage[], field: 'scanned' | 'covered'): number =>
  pages.reduce((sum, page) => sum + page[field], 0)
const numbersIn = (pages: readonly SearchPage[]): number[] =>
  valuesIn(pages).map(value => Number.parseInt(value.slice(1), 10))

it.each([
  ['oldest', '', 1],
  ['newest', '', 1],
  ['oldest', 'FIZZ', 3],
  ['newest', 'FIZZ', 3],
] as const)('pages through each match once, %s first, for "%s"', async (order, text, step) => {
  const pages = await search('numbers', { order, text, limit: 17 })
  const expected = Array.from({ length: 300 / step }, (_, i) => i * step)
  expect(numbersIn(pages)).toEqual(order === 'oldest' ? expected : expected.reverse())
  expect(pages.map(page => page.records.length).slice(0, -1)).toEqual(pages.slice(1).map(() => 17))
  expect([total(pages, 'scanned'), total(pages, 'covered')]).toEqual([300, 300])
})

it('shows the newest record of each partition after a burst in one millisecond', async () => {
  await sendAtOnce(
    'burst',
    3,
    Array.from({ length: 36_000 }, (_, i) => `n${i}`),
  )
  const { value } = await client
    .admin()
    .searchRecords('burst', { order: 'newest', limit: 3 })
    .next()
  expect(numbersIn([value as SearchPage]).sort((a, b) => a - b)).toEqual([35_997, 35_998, 35_999])
})

it('takes several steps for a batch of very many records, and misses none', async () => {
  const hits = [0, 9_999, 10_000, 49_999, 50_000, 59_999]
  await sendAtOnce(
    'dense',
    1,
    Array.from({ length: 60_000 }, (_, i) => (hits.includes(i) ? `n${i}` : '')),
  )
  for (const order of ['oldest', 'newest'] as const) {
    const pages = await search('dense', { order, text: 'n' })
    expect(pages.map(page => page.scanned)).toEqual([50_000, 10_000])
    expect(numbersIn(pages)).toEqual(order === 'oldest' ? hits : hits.toReversed())
  }
})

it('starts at a time or a clamped offset, in one partition or all', async () => {
  expect(numbersIn(await search('numbers', { from: { timestamp: 1297 } }))).toEqual([297, 298, 299])
  expect(numbersIn(await search('numbers', { from: 58, partition: 1 }))).toEqual([291, 296])
  expect(numbersIn(await search('numbers', { from: 999 }))).toEqual([])
})

it('ignores case, normalization and JSON escapes, and treats patterns as text', async () => {
  const cases = [
    ['müller', 'MÜLLER'],
    ['Jürgen', String.raw`{"name":"J\u00fcrgen"}`],
    ['café', 'cafe\u0301'],
    ['STRASSE', 'Straße'],
    ['οδος', 'ΟΔΟΣΤΡΩΜΑ'],
    ['istanbul', 'İSTANBUL'],
    ['😀', String.raw`"\ud83d\ude00"`],
    ['a/b', String.raw`"a\/b"`],
    ['.*', 'a.*b'],
    ['"city":"Genève"', JSON.stringify({ data: String.raw`{"city":"Gen\u00e8ve"}` })],
    ['"id": 7', '{"id":7}'],
    ['"id":8', '{"id": 8}'],
  ] as const
  await fill(
    'texts',
    1,
    cases.map(([, value]) => value),
  )
  for (const [text, value] of cases)
    expect(valuesIn(await search('texts', { text }))).toEqual([value])
})

it('searches keys, headers and all of a large value, which it truncates', async () => {
  const producer = client.producer()
  await producer.send('fields', { key: 'a needle', value: null })
  await producer.send('fields', { value: '', headers: { needle: '' } })
  await producer.send('fields', { value: 'hay', headers: { name: 'needle' } })
  await producer.send('fields', { value: 'hay'.repeat(30_000) })
  // The text straddles two chunks.
  await producer.send('fields', { value: `${'x'.repeat(2 * 65_536 - 3)}needle` })
  const [page] = await search('fields', { text: 'needle', recordBytesMax: 100 })
  expect(page?.records.map(({ offset, truncated }) => [offset, truncated])).toEqual([
    [0, undefined],
    [1, undefined],
    [2, undefined],
    [4, true],
  ])
  expect(page?.records[3]).toMatchObject({ bytes: 131_075, value: { length: 100 } })
})

it('reads each Kafka codec, and reports a corrupt batch once', async () => {
  const side = sideOf(kafka)
  onTestFinished(() => side.close())
  const topic = await topicWith(side, 'codecs', [
    framings.none,
    invalidLz4,
    ...Object.values(framings),
  ])
  for (const order of ['oldest', 'newest'] as const) {
    const pages = await search(topic, { text: 'value 1', order, limit: 1 })
    expect(valuesIn(pages)).toHaveLength(7)
    expect(pages.flatMap(page => page.gaps)).toMatchObject([
      { type: 'corrupt', offset: 2, next: 4 },
    ])
  }
})

it('hides aborted and open transactions, and finds a commit after the previous end', async () => {
  await fill('paid', 2, ['old 0', 'old 1'])
  const producer = kafka.kafka().producer({ transactionalId: 'search', maxInFlightRequests: 1 })
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  const begin = async (value: string) => {
    const transaction = await producer.transaction()
    await transaction.send({ topic: 'paid', messages: [{ value, partition: 1 }] })
    return transaction
  }
  await (await begin('aborted')).abort()
  const open = await begin('committed')
  const [first] = await search('paid', { order: 'newest', limit: 1 })
  expect(first).toMatchObject({ unstable: 1, records: [{ partition: 1, offset: 0 }] })
  await open.commit()
  await client.admin().createPartitions('paid', 3)
  await client.producer().send('paid', { value: 'added' }, { partition: 2 })
  expect(valuesIn(await search('paid', { after: first?.end }))).toEqual(['committed', 'added'])
})

it.each([
  ['oldest', ['0', '1', '5'], { offset: 2, next: 5 }],
  ['newest', ['5', '4'], { offset: 0, next: 4 }],
] as const)(
  'reports records that are deleted during a search, %s first',
  async (order, values, gap) => {
    await fill(order, 1, ['0', '1', '2', '3', '4', '5'])
    const pages: SearchPage[] = []
    for await (const page of client.admin().searchRecords(order, { order, limit: 2 }))
      if (pages.push(page) === 1) await client.admin().deleteRecords(order, 0, 5)
    expect(valuesIn(pages)).toEqual(values)
    expect(pages.flatMap(page => page.gaps)).toEqual([{ type: 'trimmed', partition: 0, ...gap }])
  },
)

it('continues after a reconnect', async () => {
  const proxy = await TcpProxy.start(kafka.broker.port)
  const remote = await connect(proxy.url)
  onTestFinished(() => remote.close().then(() => proxy.close()))
  const pages: SearchPage[] = []
  for await (const page of remote.admin().searchRecords('numbers', { text: 'fizz', limit: 60 })) {
    pages.push(page)
    proxy.cut()
    proxy.restore()
  }
  expect(numbersIn(pages)).toEqual(Array.from({ length: 100 }, (_, i) => 3 * i))
})

it('charges the consume quota for what it scans, not for what it returns', async () => {
  const throttled = await startKafkaBroker({ quotaConsumerByteRate: 1000 })
  onTestFinished(() => throttled.close())
  const raw = await RawClient.connect(throttled.broker.url)
  await raw.call('publish', { records: [{ topic: 'hay', value: 'hay'.repeat(10_000) }] })
  const page = await raw.call('searchRecords', { topic: 'hay', text: 'needle' })
  expect(page).toMatchObject({ records: [], throttleMs: expect.any(Number) })
})

it('rejects bad input, and the cursor of a topic that was recreated', async () => {
  await fill('again', 1, ['a', 'b'])
  const cursor = (await search('again', { limit: 1 }))[0]?.cursor ?? new Uint8Array()
  const beyond = Uint8Array.of(...cursor.subarray(0, -1), 100)
  await expect(search('again', { cursor: beyond })).rejects.toThrow('beyond the end')
  await expect(search('again', { cursor: cursor.subarray(0, -1) })).rejects.toThrow('malformed')
  await expect(search('again', { text: 'x'.repeat(1001) })).rejects.toThrow('searchTextLengthMax')
  await expect(search('again', { limit: 0 })).rejects.toThrow('searchRecordsMax')
  await client.admin().deleteTopic('again')
  await fill('again', 1, ['a', 'b'])
  await expect(search('again', { cursor })).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
})
