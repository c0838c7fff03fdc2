// Native clients reading the batches of Kafka producers: as stored, and converted by the broker.

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { BatchConverter } from '../../../broker/service/read/batch-converter.ts'
import { type Client, connect, type ReadGap } from '../../../client/index.ts'
import { type Frame, openSocket, RequestChannel } from '../../../wire/index.ts'
import { isKafkaBatch } from '../../../wire/kafka/kafka-batch.ts'
import { type KafkaTestBroker, startKafkaBroker } from '../../broker/kafka/start-kafka-broker.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { framings, invalidLz4, topicWith } from '../../support/client/reader/kafka-batches.ts'
import type { Side } from '../../support/kafka/side.ts'
import { write } from '../../support/kafka/steps.ts'

let server: KafkaTestBroker
let side: Side
let client: Client

beforeAll(async () => {
  server = await startKafkaBroker()
  side = sideOf(server)
  client = await connect(server.broker.url)
})

afterAll(async () => {
  await client.close()
  side.close()
  await server.close()
})

interface Read {
  readonly offset: number
  readonly value: string | null
  readonly deliveryCount?: number
  ack?(): Promise<void>
}

const autoOffsetReset = 'earliest'
const kinds: Record<string, (topic: string, onGap: (gap: ReadGap) => void) => AsyncIterable<Read>> =
  {
    reader: (topic, onGap) => client.read(topic, { from: 'beginning', onLost: 'skip', onGap }),
    consumer: (topics, onGap) =>
      client.consumer({ groupId: topics, topics, autoOffsetReset, onLost: 'skip', onGap }),
    queue: (topics, onGap) => client.queue({ group: topics, topics, autoOffsetReset, onGap }),
    'queue-of-one': (topics, onGap) =>
      client.queue({ group: topics, topics, autoOffsetReset, onGap, maxRecords: 1 }),
  }

describe.each(Object.entries(kinds))('a %s', (kind, open) => {
  async function readThrough(topic: string, last: number) {
    const records: string[] = []
    const gaps: ReadGap[] = []
    for await (const record of open(topic, gap => gaps.push(gap))) {
      records.push(`${record.offset} ${record.value}`)
      expect(record.deliveryCount ?? 1).toBe(1)
      await record.ack?.()
      if (record.offset === last) break
    }
    return { records, gaps }
  }
  const recordsAt = (offsets: readonly number[]): string[] =>
    offsets.map(offset => `${offset} value ${offset % 2}`)

  it('decodes all codecs without the broker converting anything', async () => {
    const topic = await topicWith(side, `${kind}-all`, Object.values(framings))
    const asNative = vi.spyOn(BatchConverter.prototype, 'asNative')
    onTestFinished(() => asNative.mockRestore())
    const records = recordsAt([...Array(12).keys()])
    expect(await readThrough(topic, 11)).toEqual({ records, gaps: [] })
    expect(asNative).toHaveBeenCalled()
    // A conversion is asynchronous.
    expect(asNative.mock.results.filter(({ value }) => value instanceof Promise)).toEqual([])
  })

  it('reports an invalid batch as lost, and delivers the others once', async () => {
    const topic = await topicWith(side, `${kind}-bad`, [framings.lz4, invalidLz4, framings.zstd])
    expect(await readThrough(topic, 5)).toMatchObject({
      records: recordsAt([0, 1, 4, 5]),
      gaps: [{ type: 'lost', offset: 2, next: 4 }],
    })
  })
})

it('dead-letters the records of batches with any codec', async () => {
  const topics = await topicWith(side, 'failing', Object.values(framings))
  const consumer = client.consumer({ groupId: topics, topics, autoOffsetReset })
  const running = consumer.run(() => Promise.reject(new Error('failed')), { deadLetter: 'dead' })
  for await (const { offset, value } of client.read('dead', { from: 'beginning', limit: 12 })) {
    expect(value).toBe(`value ${offset % 2}`)
  }
  await consumer.close()
  await running
})

describe('the broker', () => {
  const timeout = { timeoutMs: 5000 }
  const areStored = (items: unknown): boolean[] =>
    (items as Frame[]).map(item => isKafkaBatch(item['batch'] as Uint8Array))

  async function hello(fields: Frame) {
    const pushed: Frame[] = []
    const channel = new RequestChannel(await openSocket(server.broker.url), {
      onPush: frame => void pushed.push(...(frame['items'] as Frame[])),
    })
    onTestFinished(() => channel.close())
    await channel.request('hello', { protocol: 1, client: 'test', ...fields }, timeout)
    return { channel, pushed }
  }

  it('converts the codecs that a client has not announced, unless `stored` overrides that', async () => {
    const topic = await topicWith(side, 'fetched', [framings.none, framings.lz4, framings.zstd])
    const { channel } = await hello({ kafkaCodecs: ['none', 'lz4', 'unknown'] })
    const fetch = async (fields: Frame): Promise<boolean[]> => {
      const request = { topic, partition: 0, from: 0, ...fields }
      return areStored((await channel.request('fetch', request, timeout))['items'])
    }
    expect(await fetch({})).toEqual([true, true, false])
    expect(await fetch({ stored: true })).toEqual([true, true, true])
    expect(await fetch({ stored: false })).toEqual([false, false, false])
  })

  it('pushes the same append to each subscriber in its own format', async () => {
    const topic = await topicWith(side, 'pushed', [])
    const announcing = { kafkaCodecs: ['lz4'] }
    const clients = [await hello(announcing), await hello({}), await hello(announcing)]
    for (const { channel } of clients)
      await channel.request('subscribe', { topic, partition: 0, from: 0, credit: 1 << 20 }, timeout)
    await write(side, { name: topic, index: 0 }, { codec: framings.lz4 })
    await expect
      .poll(() => clients.map(({ pushed }) => areStored(pushed)))
      .toEqual([[true], [false], [true]])
  })
})
