// How server-sent events read: together at the tail, and in key order while they replay from storage.

import { expect, it, onTestFinished, vi } from 'vitest'
import { Reader } from '../../../broker/core/engine/read/reader.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { SharedReads } from '../../../broker/service/read/shared-reads.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { eventsOf, openEventStream } from '../../support/broker/gateway/event-stream.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { stopSliceClock } from '../../support/time-slice.ts'

const topic = 't'

async function writerOf(broker: RunningBroker): Promise<RawClient> {
  const writer = await RawClient.connect(broker.url)
  onTestFinished(() => writer.ws.terminate())
  return writer
}

/** Writes one record to each of the partitions. */
async function publish(
  writer: RawClient,
  partitions: readonly number[],
  value: string,
): Promise<void> {
  const batch = rawBatch([{ value }])
  await writer.call('publish', {
    batches: partitions.map(partition => ({ topic, partition, batch })),
  })
}

it('streams at the tail share one read and one decoding of each append', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => broker.close())
  const writer = await writerOf(broker)
  await writer.call('createTopic', { topic, partitions: 2 })
  const url = httpUrl(broker, `/topics/${topic}/records`)
  const streams = await Promise.all(Array.from({ length: 10 }, () => openEventStream(url)))
  // Reads are shared within one event loop iteration.
  stopSliceClock()
  const spies = [vi.spyOn(Reader.prototype, 'read'), vi.spyOn(SharedReads.prototype, 'pack')]
  for (const spy of spies) onTestFinished(() => spy.mockRestore())
  const values = ['a', 'b', 'c']
  for (const [i, value] of values.entries()) {
    await publish(writer, [i % 2], value)
    for (const stream of streams)
      expect(await eventsOf(stream, i + 1)).toEqual(values.slice(0, i + 1))
  }
  expect(spies.map(({ mock }) => mock.calls.length)).toEqual([values.length, values.length])
})

it('a replay from storage sends all records from before an increase of the partitions first', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0 })
  onTestFinished(() => broker.close())
  const writer = await writerOf(broker)
  await writer.call('createTopic', { topic, partitions: 2 })
  const written: string[] = []
  for (const [epoch, count] of [2, 3, 5].entries()) {
    if (epoch > 0) await writer.call('alterTopic', { topic, partitions: count })
    // The first partition needs several reads, and the others one.
    for (let i = 0; i < 100; i++) {
      const partitions = i < 10 ? [...Array(count).keys()] : [0]
      await publish(writer, partitions, `${epoch}`.padEnd(i < 10 ? 10 : 3500, '.'))
      written.push(...partitions.map(() => `${epoch}`))
    }
  }
  const stream = await openEventStream(httpUrl(broker, `/topics/${topic}/records?from=beginning`))
  const values = (await eventsOf(stream, written.length)) as string[]
  expect(values.map(value => value[0])).toEqual(written)
})

it('a stream continues after two increases of the partitions, although a new one starts above offset 0', async () => {
  const first = await storedBroker({ loglet: 'memory' })
  const before = await writerOf(first)
  await before.call('createTopic', { topic, partitions: 1 })
  await publish(before, [0], 'old')
  await before.close()
  await first.close()
  // The restart loses the records, and new partitions start beyond a jump.
  const broker = await storedBroker({ loglet: 'memory', data: first.data })
  const writer = await writerOf(broker)
  const stream = await openEventStream(httpUrl(broker, `/topics/${topic}/records`))
  for (const [i, partitions] of [2, 3].entries()) {
    await writer.call('alterTopic', { topic, partitions })
    await publish(writer, [0], `of ${partitions}`)
    expect((await eventsOf(stream, i + 1)).at(-1)).toBe(`of ${partitions}`)
  }
  expect(broker.broker.topicByName(topic)?.partitions[1]?.start).toBeGreaterThan(0)
})
