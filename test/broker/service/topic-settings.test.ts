// What `describeTopic` says about settings, and the limits on batch size and timestamps for each protocol.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { startBroker } from '../../../broker/index.ts'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { type Client, connect } from '../../../client/index.ts'
import { describeConfigs } from '../../../wire/kafka/messages/configs.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { type BatchOptions, batchOf } from '../../support/kafka/batches.ts'
import { codecs } from '../../support/kafka/codecs.ts'
import type { Side } from '../../support/kafka/side.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { type KafkaTestBroker, startKafkaBroker } from '../kafka/start-kafka-broker.ts'

const mib = 1 << 20
const dayMs = 86_400_000
const longMax = '9223372036854775807'

let server: KafkaTestBroker
let kafka: Side
let client: Client

beforeAll(async () => {
  server = await startKafkaBroker()
  kafka = sideOf(server)
  client = await connect(server.broker.url)
})

afterAll(async () => {
  kafka.close()
  await client.close()
  await server.close()
})

it.each([
  ['cleanup.policy', 'delete,compact', 'delete,compact'],
  ['cleanup.policy', 'compact, delete', 'compact,delete'],
  ['retention.ms', longMax, longMax],
  ['retention.bytes', '9007199254740993', '9007199254740993'],
  ['delete.retention.ms', '9223372036854775806', '9223372036854775806'],
  ['min.cleanable.dirty.ratio', '1.0', '1.0'],
  ['min.cleanable.dirty.ratio', '0', '0.0'],
  ['min.cleanable.dirty.ratio', '0.0001', '1.0E-4'],
  ['min.cleanable.dirty.ratio', '2.5E-4', '2.5E-4'],
  ['preallocate', 'TRUE', 'true'],
  ['segment.ms', '0600000', '600000'],
  ['leader.replication.throttled.replicas', '0:1, 1:1', '0:1,1:1'],
])('%s=%s reads back as %s, as in Kafka', async (key, value, expected) => {
  const { name } = await makeTopic(kafka, `${key}-${value}`.replace(/[^\w-]/g, '-'), 1, {
    [key]: value,
  })
  const resources = [{ resourceType: 2, resourceName: name, configNames: [key] }]
  const response = await kafka.request(describeConfigs, { resources }, 4)
  expect(response.resources[0]?.configs).toMatchObject([{ value: expected }])
})

describe('describeTopic', () => {
  it('lists the defaults in effect, and says which settings of the topic have none', async () => {
    const config = { 'flush.ms': '1', 'segment.ms': '1000', 'max.message.bytes': '2147483647' }
    const { name } = await makeTopic(kafka, 'described', 1, config)
    const { settings = [] } = await client.admin().describeTopic(name)
    const week = { name: 'retention.ms', value: `${7 * dayMs}`, source: 'default', effective: true }
    expect(settings).toContainEqual(week)
    expect(settings.filter(({ effective }) => !effective).map(each => each.name)).toEqual([
      'flush.ms',
      'segment.ms',
    ])
    const { warnings } = await client.admin().alterTopic(name, { 'cleanup.policy': 'compact' })
    expect(warnings).toEqual([
      'flush.ms has no effect: the log syncs before it acknowledges a write',
      `max.message.bytes is limited to ${15 * mib} (topicBatchBytesMax)`,
    ])
  })
})

describe('the cap on max.message.bytes', () => {
  it.each([
    [{}, 15 * mib],
    [{ batchBytesMax: 500_000 }, 500_000],
    [{ frameBytesMax: 4 * mib }, 4 * mib - 1024],
    [{ backlogBytesMax: 8 * mib }, 8 * mib - 1024],
    [{ batchBytesMax: 500_000, topicBatchBytesMax: 3 * mib }, 3 * mib],
  ])('follows the limits that the operator has set: %j', (flags, expected) => {
    const settings = resolveSettings({ flags })
    expect(settings.topicBatchBytesMax).toBe(expected)
    expect(resolveSettings({ flags: settings })).toEqual(settings)
  })

  it('rejects a higher value if the operator has lowered it', async () => {
    const broker = await startBroker({ loglet: 'memory', port: 0, batchBytesMax: 500_000 })
    const limited = await connect(broker.url)
    onTestFinished(() => limited.close().then(() => broker.close()))
    const config = { 'max.message.bytes': '500001' }
    await expect(limited.admin().createTopic({ topic: 't', config })).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringContaining('500000 (topicBatchBytesMax)'),
    })
  })
})

describe('timestamp limits', () => {
  const limits = {
    'message.timestamp.after.max.ms': `${2 * dayMs}`,
    'message.timestamp.before.max.ms': `${2 * dayMs}`,
  }
  const inDays = (days: number): number => Date.now() + days * dayMs

  async function produced(name: string, options: BatchOptions) {
    const topics = [{ name, partitions: [{ index: 0, records: batchOf(options) }] }]
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topics }
    return (await kafka.request(produce, request, 9)).topics[0]?.partitions[0]
  }

  it('apply to Kafka batches with each codec, and name the records', async () => {
    const { name } = await makeTopic(kafka, 'limited', 1, limits)
    for (const codec of [{}, ...Object.values(codecs).map(each => ({ codec: each }))]) {
      for (const time of [inDays(-1), inDays(1), -1])
        expect(await produced(name, { time, ...codec })).toMatchObject({ errorCode: 0 })
      for (const time of [inDays(-3), inDays(3)])
        expect(await produced(name, { time, count: 2, ...codec })).toMatchObject({
          errorCode: kafkaError.invalidTimestamp,
          recordErrors: [{ batchIndex: 0 }, { batchIndex: 1 }],
        })
    }
  })

  it('apply to SDK and HTTP writers only if the topic sets them', async () => {
    await client.admin().createTopic({ topic: 'native', config: limits })
    const producer = client.producer()
    const post = (topic: string, timestamp: number): Promise<Response> =>
      fetch(`http://127.0.0.1:${server.broker.port}/topics/${topic}/records`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ value: 1, timestamp }),
      })
    for (const timestamp of [inDays(-3), inDays(3)]) {
      const invalid = { code: 'INVALID_RECORD', message: expect.stringContaining('.max.ms)') }
      await expect(producer.send('native', { value: 'v', timestamp })).rejects.toMatchObject(
        invalid,
      )
      await expect(
        producer.sendBatch([{ topic: 'native', value: 'v', timestamp }], { atomic: true }),
      ).rejects.toMatchObject(invalid)
      expect(await (await post('native', timestamp)).json()).toMatchObject({ error: invalid })
      await producer.send('unlimited', { value: 'v', timestamp })
      expect((await post('unlimited', timestamp)).status).toBe(200)
    }
    expect(await producer.send('native', { value: 'v', timestamp: inDays(1) })).toMatchObject({
      offset: 0,
    })
  })

  it('can allow timestamps up to 2^53 - 1, which do not delay retention', async () => {
    const config = { 'message.timestamp.after.max.ms': longMax }
    const { name } = await makeTopic(kafka, 'future', 1, config)
    expect(await produced(name, { time: 2 ** 60 })).toMatchObject({
      errorCode: kafkaError.invalidTimestamp,
    })
    expect(await produced(name, { time: Number.MAX_SAFE_INTEGER })).toMatchObject({ errorCode: 0 })
    for await (const { value } of client.read(name, { from: 'beginning', until: 'end' }))
      expect(value).toBe('value 0')
    await expect
      .poll(
        async () => {
          await client.admin().alterTopic(name, { 'retention.ms': '1ms' })
          return (await client.admin().describeTopic(name)).partitions[0]?.startOffset
        },
        { timeout: 30_000 },
      )
      .toBe(1)
  })
})
