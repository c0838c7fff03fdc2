// How a fetch converts the SDK's batches: directly, or once for all consumers.

import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { KafkaClient } from '../../../../bench/mixed/kafka-client.ts'
import { RecordWriter } from '../../../../broker/batches/record-writer.ts'
import { BatchConverter } from '../../../../broker/service/read/batch-converter.ts'
import { connect } from '../../../../client/index.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

afterEach(() => void vi.restoreAllMocks())

it.each([
  { tailCacheBytes: 0, compressionType: 'none', shared: 0 },
  { tailCacheBytes: 1 << 20, compressionType: 'none', shared: 2 },
  { tailCacheBytes: 0, compressionType: 'gzip', shared: 3 },
] as const)('decodes no record with %o', async ({ compressionType, shared, tailCacheBytes }) => {
  const { broker, close } = await startKafkaBroker({ tailCacheBytes })
  onTestFinished(close)
  const client = await connect(broker.url)
  onTestFinished(() => client.close())
  await client.admin().createTopic('t', { partitions: 1 })
  const producer = client.producer({ compressionType })
  const values = ['a'.repeat(1500), 'b'.repeat(20_000), 'c'.repeat(20_000)]
  for (const value of values)
    await producer.send('t', { value, headers: { h: 'v' }, timestamp: Date.now() })

  const reencoded = vi.spyOn(RecordWriter.prototype, 'add')
  const converted = vi.spyOn(BatchConverter.prototype, 'asKafka')
  const kafka = new KafkaClient(broker.url)
  onTestFinished(() => kafka.close())
  for (let consumer = 0; consumer < 2; consumer++) {
    const batches: string[] = []
    await kafka.read('t', { partitions: 1, from: 0, to: values.length }, (_, batch) => {
      batches.push(Buffer.from(batch).toString('latin1'))
    })
    if (compressionType === 'none')
      expect(batches).toEqual(values.map(value => expect.stringContaining(value)))
  }
  expect(reencoded).not.toHaveBeenCalled()
  expect(new Set(converted.mock.settledResults.map(({ value }) => value)).size).toBe(shared)
})
