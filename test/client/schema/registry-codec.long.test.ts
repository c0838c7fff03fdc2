// The errors of a real registry client: an outage must lose no record, and bad bytes must not block a consumer.

import { SchemaRegistry, SchemaType } from '@kafkajs/confluent-schema-registry'
import { expect, it, onTestFinished } from 'vitest'
import { topic } from '../../../client/index.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { until } from '../../support/until.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { broker, client: newClient } = useMemoryBroker()

it('a consumer waits for the registry, and dead-letters only invalid records', async () => {
  const client = await newClient()
  const writer = new SchemaRegistry({ host: broker().url.replace('ws:', 'http:') })
  const fields = [{ name: 'n', type: 'int' }]
  const schema = JSON.stringify({ type: 'record', name: 'N', namespace: 'test', fields })
  const { id } = await writer.register({ type: SchemaType.AVRO, schema }, { subject: 't-value' })
  const proxy = await TcpProxy.start(Number(new URL(broker().url).port))
  onTestFinished(() => proxy.close())
  const reader = new SchemaRegistry({
    host: `http://127.0.0.1:${proxy.port}`,
    retry: { retries: 0 },
  })
  const numbers = topic<{ n: number }>('t', {
    serialize: value => writer.encode(id, value),
    deserialize: bytes => reader.decode(bytes),
  })
  const unknownId = Uint8Array.of(0, 0, 0, 9, 9, 2)
  await client.producer().sendBatch([
    { topic: numbers, value: { n: 1 } },
    { topic: 't', value: unknownId },
    { topic: 't', value: 'not Avro' },
    { topic: numbers, value: { n: 2 } },
  ])

  const warnings = collectWarnings()
  proxy.cut()
  const values: unknown[] = []
  const invalid: number[] = []
  const consumer = client.consumer({ groupId: 'g', topics: numbers, autoOffsetReset: 'earliest' })
  const running = consumer.run(({ value }) => values.push(value?.n), {
    deadLetter: ({ offset }) => void invalid.push(offset),
  })
  await until(() => warnings.some(text => text.includes('the codec of t is unavailable')))
  proxy.restore()
  await until(() => values.includes(2))
  await consumer.close()
  await running
  expect({ values, invalid }).toEqual({ values: [1, 2], invalid: [1, 2] })
})
