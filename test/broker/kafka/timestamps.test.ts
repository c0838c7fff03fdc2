// Times before 1970 and `LogAppendTime`, across protocols.

import { CompressionTypes } from 'kafkajs'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { at, attribute } from '../../../wire/kafka/kafka-batch.ts'
import { fetch as kafkaFetch } from '../../../wire/kafka/messages/records.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

let listener: KafkaTestBroker
let client: Client

beforeAll(async () => {
  listener = await startKafkaBroker()
  client = await connect(listener.broker.url)
})

afterAll(async () => {
  await client.close()
  await listener.close()
})

const moon = Date.parse('1969-07-20T20:17:00Z')
const urlOf = (topic: string) => `http://127.0.0.1:${listener.broker.port}/topics/${topic}/records`
const post = (topic: string, record: object) =>
  fetch(urlOf(topic), {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(record),
  })

async function timesIn(topic: string, filter: { key?: string } = {}): Promise<number[]> {
  const records = client.read(topic, { from: 'beginning', until: 'end', ...filter })
  return Array.fromAsync(records, ({ timestamp }) => timestamp)
}

it.each([CompressionTypes.None, CompressionTypes.GZIP])(
  'reads the negative timestamps of a Kafka producer as they were written (codec %i)',
  async compression => {
    const topic = `early-${compression}`
    await client.admin().createTopic(topic)
    const times = [5, moon, -1, -2]
    const producer = listener.kafka().producer()
    await producer.connect()
    onTestFinished(() => producer.disconnect())
    const messages = times.map(time => ({ key: 'k', value: 'v', timestamp: String(time) }))
    await producer.send({ topic, compression, messages })
    expect(await timesIn(topic)).toEqual(times)
    expect(await timesIn(topic, { key: 'k' })).toEqual(times)
    for (const filter of ['', '&key=k']) {
      const page = await (await fetch(`${urlOf(topic)}?from=beginning${filter}`)).text()
      expect(Array.from(page.matchAll(/"timestamp":(-?\d+)/g), ([, time]) => Number(time))).toEqual(
        times,
      )
    }
  },
)

it('names the cause if a time before 1970 is written, and takes -1 for no timestamp', async () => {
  const producer = client.producer()
  await expect(producer.send('copies', { value: 'v', timestamp: moon })).rejects.toThrow(
    'before 1970',
  )
  for (const timestamp of [moon, '1969-07-20T20:17:00Z'])
    expect(await (await post('copies', { value: 'v', timestamp })).text()).toContain('before 1970')
  await producer.send('copies', { value: 'v', timestamp: -1 })
  await post('copies', { value: 'v', timestamp: -1 })
  expect((await timesIn('copies')).map(time => time > 1e12)).toEqual([true, true])
})

it("gives each record the broker's time with LogAppendTime, and tells Kafka consumers", async () => {
  const topic = 'appended'
  await client.admin().createTopic(topic, { config: { 'message.timestamp.type': 'LogAppendTime' } })
  const [plain, gzip] = [client.producer(), client.producer({ compressionType: 'gzip' })]
  const future = Date.now() + 365 * 86_400_000
  const value = 'v'.repeat(5000)
  const records = [5, future, 7].map(timestamp => ({ value, timestamp, headers: { h: 'x' } }))
  await plain.send(topic, { value })
  for (const producer of [plain, gzip])
    await Promise.all(records.map(each => producer.send(topic, each)))
  await client.transaction(tx => records.forEach(each => tx.send(topic, each)))
  await post(topic, { value, timestamp: 5 })

  const read = await Array.fromAsync(client.read(topic, { from: 'beginning', until: 'end' }))
  expect(
    read.map(each => each.value === value && each.timestamp > 1e12 && each.timestamp < future),
  ).toEqual(Array(11).fill(true))
  expect(read.filter(each => each.header('h') === 'x')).toHaveLength(9)

  const side = sideOf(listener)
  onTestFinished(() => side.close())
  const topics = [{ name: topic, partitions: [{ index: 0, fetchOffset: 0, maxBytes: 1 << 20 }] }]
  const request = {
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: 1 << 20,
    isolationLevel: 0,
    sessionEpoch: -1,
    topics,
  }
  const response = await side.request(kafkaFetch, request, 12)
  const times: number[] = []
  for (
    let rest = Buffer.concat([response.topics[0]?.partitions[0]?.records ?? []].flat());
    rest.length > 0;
  ) {
    const batch = rest.subarray(0, rest.readInt32BE(at.length) + 12)
    expect(batch.readInt16BE(at.attributes) & attribute.logAppendTime).not.toBe(0)
    expect(batch.readUInt32BE(at.crc)).toBe(crc32c(batch.subarray(at.attributes)))
    times.push(
      ...Array(batch.readInt32BE(at.count)).fill(Number(batch.readBigInt64BE(at.maxTimestamp))),
    )
    rest = rest.subarray(batch.length)
  }
  expect(times).toEqual(read.map(({ timestamp }) => timestamp))
})
