// A writer's codec must not end the read of a browser. CI repeats this on the Node versions that have zstd.

import { expect, it, onTestFinished } from 'vitest'
import { codecOf, decodeBatch, supportedCodecs } from '../../../../wire/batches/batch.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { withSide } from '../../../support/broker/kafka/side-of.ts'
import { readBack } from '../../../support/kafka/steps.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'

const { broker, client } = useMemoryBroker()

it.each(supportedCodecs)('serves %s to a reader without zstd, and to Kafka', async codec => {
  const value = 'x'.repeat(5000)
  await (await client()).producer({ compressionType: codec }).send('t', { value })
  const raw = await RawClient.connect(broker().url)
  onTestFinished(() => raw.close())
  const fetchBatch = async (codecs: readonly string[]): Promise<Uint8Array> => {
    const { items } = await raw.call('fetch', { topic: 't', partition: 0, from: 0, codecs })
    return (items as [{ batch: Uint8Array }])[0].batch
  }
  expect(codecOf(await fetchBatch(supportedCodecs))).toBe(codec)
  const batch = await fetchBatch(['none', 'gzip'])
  expect(codecOf(batch)).toBe(codec === 'none' ? 'none' : 'gzip')
  expect(
    (await decodeBatch(batch)).map(record => Buffer.from(record.value ?? '').toString()),
  ).toEqual([value])
  // Both conversions share a cache.
  const { topics } = await withSide(broker().url, side =>
    readBack(side, { name: 't', topicId: '', index: 0 }),
  )
  const magicOffset = 16
  expect(topics[0]?.partitions[0]?.records?.[magicOffset]).toBe(2)
})
