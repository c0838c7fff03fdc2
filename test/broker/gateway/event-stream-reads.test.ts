// How server-sent events read: together at the tail, within bounded memory, and in key order while they replay.

import { get, ServerResponse } from 'node:http'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Reader } from '../../../broker/core/engine/read/reader.ts'
import { Timers } from '../../../broker/core/host/timers.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { SharedReads } from '../../../broker/service/read/shared-reads.ts'
import { compressBatch } from '../../../wire/batches/batch.ts'
import { storedBroker } from '../../support/broker/data-copies.ts'
import { eventsOf, openEventStream } from '../../support/broker/gateway/event-stream.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { untilOutputBlocks, withBudget } from '../../support/broker/memory-use.ts'
import { httpUrl } from '../../support/metrics-page.ts'
import { stopSliceClock } from '../../support/time-slice.ts'
import { until } from '../../support/until.ts'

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

async function publishToAll(writer: RawClient, count: number, batch: Uint8Array): Promise<void> {
  const batches = Array.from({ length: count }, (_, partition) => ({ topic, partition, batch }))
  await writer.call('publish', { batches })
}

function compressed(valueBytes: number): Promise<Uint8Array> {
  return compressBatch(rawBatch([{ key: 'k', value: 'x'.repeat(valueBytes) }]), 'gzip')
}

/** Opens a stream that stops reading after `count` records. @returns whether it has them */
async function openStalling(url: string, count: number): Promise<() => boolean> {
  const { promise, reject, resolve } = Promise.withResolvers<() => boolean>()
  const request = get(url, { headers: { accept: 'text/event-stream' } }, response => {
    let text = ''
    const hasAll = (): boolean => text.split('data: ').length > count
    response.on('data', (chunk: Buffer) => {
      text += chunk.toString()
      if (hasAll()) response.pause()
    })
    resolve(hasAll)
  }).on('error', reject)
  onTestFinished(() => void request.destroy())
  return promise
}

it.each([
  { name: 'one stream', streams: 1, partitions: 48, valueBytes: 900_000 },
  { name: 'many streams', streams: 12, partitions: 1, valueBytes: 7_500_000 },
])('compressed records do not pile up for clients that do not read, with $name', async each => {
  const [broker, budget] = await withBudget(() =>
    startBroker({ loglet: 'memory', port: 0, memoryBudgetBytes: 64 << 20 }),
  )
  onTestFinished(() => broker.close())
  const writer = await writerOf(broker)
  await writer.call('createTopic', { topic, partitions: each.partitions })
  const url = httpUrl(broker, `/topics/${topic}/records`)
  const streams = await Promise.all(
    Array.from({ length: each.streams }, () => openStalling(url, each.partitions)),
  )
  await publishToAll(writer, each.partitions, rawBatch([{ key: 'k', value: 'small' }]))
  await until(() => streams.every(hasAll => hasAll()))
  stopSliceClock()
  await publishToAll(writer, each.partitions, await compressed(each.valueBytes))
  await untilOutputBlocks(budget)
  expect(budget.heldOf('output')).toBeLessThan(6 * each.valueBytes)
})

it('a filtered replay of compressed records does not pile up for a client that does not read', async () => {
  const [broker, budget] = await withBudget(() => startBroker({ loglet: 'memory', port: 0 }))
  onTestFinished(() => broker.close())
  const writer = await writerOf(broker)
  await writer.call('createTopic', { topic, partitions: 48 })
  await publishToAll(writer, 48, await compressed(900_000))
  await openStalling(httpUrl(broker, `/topics/${topic}/records?from=beginning&key=k`), 0)
  await untilOutputBlocks(budget)
  expect(budget.heldOf('output')).toBeLessThan(6 * 900_000)
})

it('reads that complete while the response is full wait for one drain together', async () => {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => broker.close())
  const writer = await writerOf(broker)
  const partitions = [...Array(32).keys()]
  await writer.call('createTopic', { topic, partitions: partitions.length })
  const stream = await openEventStream(httpUrl(broker, `/topics/${topic}/records`))
  const write = Reflect.get(ServerResponse.prototype, 'write')
  const spy = vi.spyOn(ServerResponse.prototype, 'write')
  onTestFinished(() => spy.mockRestore())
  let listenersMax = 0
  spy.mockImplementation(function (this: ServerResponse, ...args) {
    listenersMax = Math.max(listenersMax, this.listenerCount('drain'))
    return write.apply(this, args)
  })
  stopSliceClock()
  for (const round of [1, 2]) {
    await publish(writer, partitions, 'x'.repeat(20_000))
    await eventsOf(stream, round * partitions.length)
  }
  expect(listenersMax).toBe(1)
})

it('a replay under a quota continues its plan as soon as the response has drained', async () => {
  const settings = { tailCacheBytes: 0, quotaConsumerByteRate: 500_000 }
  const broker = await startBroker({ loglet: 'memory', port: 0, ...settings })
  onTestFinished(() => broker.close())
  const writer = await writerOf(broker)
  await writer.call('createTopic', { topic, partitions: 4 })
  for (let i = 0; i < 25; i++) await publish(writer, [0, 1, 2, 3], 'x'.repeat(3000))
  // The plan is never dropped, so only the drain can resume it.
  const after = Reflect.get(Timers.prototype, 'after')
  const spy = vi.spyOn(Timers.prototype, 'after')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(function (this: Timers, ms, fn) {
    return after.call(this, ms === 1000 ? 3_600_000 : ms, fn)
  })
  const stream = await openEventStream(httpUrl(broker, `/topics/${topic}/records?from=beginning`))
  expect(await eventsOf(stream, 100)).toHaveLength(100)
})
