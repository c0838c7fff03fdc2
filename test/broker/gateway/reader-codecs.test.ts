// A writer's codec must not end the read of a browser. CI repeats this on the Node versions that have zstd.

import { expect, it, onTestFinished, vi } from 'vitest'
import { codecOf, decodeBatch, supportedCodecs } from '../../../wire/batches/batch.ts'
import { RequestChannel } from '../../../wire/transport/channel.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import { withSide } from '../../support/broker/kafka/side-of.ts'
import { readBack } from '../../support/kafka/steps.ts'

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

it.each(supportedCodecs)('serves %s to a queue without zstd', async codec => {
  const sdk = await client()
  await sdk.producer({ compressionType: codec }).send('t', { value: 'x'.repeat(5000) })
  const request = Reflect.get(RequestChannel.prototype, 'request')
  const received: string[] = []
  // The SDK shares its list of codecs with the broker of this process, so the request is changed instead.
  const spy = vi.spyOn(RequestChannel.prototype, 'request')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: RequestChannel, op, fields, ...rest) {
    if (op !== 'shareFetch') return request.call(this, op, fields, ...rest)
    const codecs = (fields?.['codecs'] as string[] | undefined)?.filter(each => each !== 'zstd')
    expect(codecs).toEqual(['none', 'gzip'])
    const response = await request.call(this, op, { ...fields, codecs }, ...rest)
    for (const { items } of response['records'] as { items: { batch: Uint8Array }[] }[])
      received.push(...items.map(({ batch }) => codecOf(batch)))
    return response
  })
  for await (const record of sdk.queue({ group: 'g', topics: 't', autoOffsetReset: 'earliest' })) {
    expect(record.value).toHaveLength(5000)
    await record.ack()
    break
  }
  expect(received).toEqual([codec === 'none' ? 'none' : 'gzip'])
})
