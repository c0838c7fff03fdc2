// How a fetch converts the SDK's batches: directly, or once for all consumers.

import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { reencode } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import { ResponseRecords } from '../../../broker/kafka/fetch/response-records.ts'
import { BatchConverter } from '../../../broker/service/read/batch-converter.ts'
import { connect } from '../../../client/index.ts'
import { encodeBatch } from '../../../wire/batches/batch.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { KafkaClient } from '../../support/kafka/batch-client.ts'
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

it('gathers small batches, also if they outgrow the response', async () => {
  const { broker, close } = await startKafkaBroker({ tailCacheBytes: 0, fetchBytesMax: 16_384 })
  onTestFinished(close)
  const raw = await RawClient.connect(broker.url)
  onTestFinished(() => raw.close())
  await raw.call('createTopic', { topic: 't', partitions: 1 })
  const batches = Array.from({ length: 60 }, (_, i) =>
    encodeBatch(
      Array.from({ length: 100 }, () => ({ value: `${i}` })),
      { now: Date.now() },
    ),
  )
  for (const batch of batches)
    await raw.call('publish', { batches: [{ topic: 't', partition: 0, batch }] })

  const addedSingly = vi.spyOn(ResponseRecords.prototype, 'add')
  const gathered = vi.spyOn(ResponseRecords.prototype, 'addGathered')
  const kafka = new KafkaClient(broker.url)
  onTestFinished(() => kafka.close())
  const withoutOffset = (batch: Uint8Array): string => Buffer.from(batch).toString('hex', 8)
  const received: string[] = []
  await kafka.read('t', { partitions: 1, from: 0, to: 6000 }, (_, batch) =>
    received.push(withoutOffset(batch)),
  )
  expect(received).toEqual((await Promise.all(batches.map(reencode))).map(withoutOffset))
  const sizesOf = (results: readonly { value?: { bytes: number } | undefined }[]): number[] =>
    results.map(({ value }) => value?.bytes ?? 0)
  expect(sizesOf(addedSingly.mock.settledResults).filter(bytes => bytes > 0)).toEqual([])
  expect(Math.max(...sizesOf(gathered.mock.results))).toBeLessThanOrEqual(16_384)
})
