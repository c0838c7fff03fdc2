// A KIP-848 group with both a Kafka consumer and a native consumer.

import { Consumer, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect } from '../../../client/index.ts'
import { until } from '../../support/until.ts'
import { type KafkaTestBroker, startKafkaBroker, withAdmin } from './start-kafka-broker.ts'

let listener: KafkaTestBroker

beforeAll(async () => {
  listener = await startKafkaBroker({ groupConsumerHeartbeatIntervalMs: 100 })
})

afterAll(() => listener.close())

const base = (): { clientId: string; bootstrapBrokers: string[] } => ({
  clientId: 'test',
  bootstrapBrokers: [`127.0.0.1:${listener.broker.port}`],
})

async function send(from: number, to: number): Promise<void> {
  const producer = new Producer({ ...base(), serializers: stringSerializers })
  const messages = Array.from({ length: to - from }, (_, i) => ({
    topic: 'shared',
    key: `k${from + i}`,
    value: `${from + i}`,
  }))
  await producer.send({ messages })
  await producer.close()
}

it('shares a group with a native consumer, and moves partitions once they are released', async () => {
  const seen = { kafka: new Set<string>(), own: new Set<string>() }
  const topics = [{ topic: 'shared', numPartitions: 4 }]
  await withAdmin(listener.kafka(), admin => admin.createTopics({ topics }))
  const total = (): number => new Set([...seen.kafka, ...seen.own]).size
  await send(0, 200)
  const consumer = new Consumer({
    ...base(),
    groupId: 'both',
    groupProtocol: 'consumer',
    deserializers: stringDeserializers,
  })
  const stream = await consumer.consume({
    topics: ['shared'],
    mode: 'committed',
    fallbackMode: 'earliest',
    // Its auto-commit may race with a revocation, which it treats as an error.
    autocommit: false,
  })
  stream.on('data', ({ value }) => seen.kafka.add(value))
  await until(() => seen.kafka.size === 200)

  const client = await connect(listener.broker.url)
  const own = client.consumer({ groupId: 'both', topics: ['shared'], autoOffsetReset: 'earliest' })
  const reading = (async () => {
    for await (const record of own) seen.own.add(String(record.value))
  })()
  const held = (): number[] => {
    const claims = [...(listener.broker.broker.group('both')?.claims.values() ?? [])]
    const owners = new Map<string, number>()
    for (const { owner = '' } of claims) owners.set(owner, (owners.get(owner) ?? 0) + 1)
    return [...owners.values()]
  }
  await until(() => held().join() === '2,2')
  // That client may still have a fetch in flight for all its former partitions.
  await send(200, 400)
  await until(() => total() === 400)
  await send(400, 600)
  await until(() => total() === 600)
  const ofSecond = [...seen.kafka].filter(value => Number(value) >= 400)
  expect(ofSecond.length).toBeGreaterThan(0)
  expect(ofSecond.length).toBeLessThan(200)

  await stream.close()
  await consumer.close()
  await until(() => held().join() === '4')
  await own.close()
  await reading
  await client.close()
}, 90_000)
