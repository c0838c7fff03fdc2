// A share fetch sends the acquired records, not their whole batches.

import { expect, it, onTestFinished, vi } from 'vitest'
import { toKafka } from '../../../broker/core/batches/convert.ts'
import * as indexed from '../../../broker/core/batches/indexed-batch.ts'
import { readStoredHeader, wrapInPlace } from '../../../broker/core/batches/stored-batch.ts'
import { indexedBytesMax } from '../../../broker/service/share/batch-slicer.ts'
import { produceCommand } from '../../../broker/service/write/append.ts'
import { recordsIn } from '../../../client/queue/queue-record.ts'
import { compressBatch, decodeBatch, encodeBatch } from '../../../wire/index.ts'
import { wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import type { Delivered } from '../../../wire/responses/groups.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { Rng } from '../../simulation/world.ts'
import { type Frame, RawClient } from '../../support/broker/gateway/raw-client.ts'

const { broker } = useMemoryBroker()
const rng = new Rng(1)
const records = Array.from({ length: 1000 }, (_, i) => ({
  key: `k${i}`,
  value: rng.hex(100),
  headers: { index: String(i) },
  timestamp: 1000 + rng.int(50),
}))
const plain = encodeBatch(records, { now: 0 })

async function asKafka(native: Uint8Array): Promise<Uint8Array> {
  const batch = await toKafka(native)
  return wrapInPlace(
    Buffer.concat([new Uint8Array(wrapperBytes), batch]),
    wrapperBytes,
    batch.length,
  )
}

/** Creates a topic with one batch, and a member of its share group. */
async function openQueue(topic: string, batch: Uint8Array) {
  const client = await RawClient.connect(broker().url)
  onTestFinished(() => client.ws.terminate())
  await client.call('createTopic', { topic, partitions: 1 })
  await client.call('openShareGroup', {
    group: topic,
    topics: [topic],
    autoOffsetReset: 'earliest',
  })
  const topicId = broker().broker.topicByName(topic)?.id ?? -1
  await broker().broker.propose(produceCommand(topicId, 0, batch, readStoredHeader(batch)))
  const member = { group: topic, memberId: 'm' }
  return {
    async fetch(maxRecords: number, fields: Frame = {}) {
      const response = await client.call('shareFetch', { ...member, maxRecords, ...fields })
      const [row] = response['records'] as [Delivered]
      const bytes = row.items.reduce((sum, item) => sum + (item['batch'] as Uint8Array).length, 0)
      return { bytes, found: [...((await recordsIn(row))?.values() ?? [])] }
    },
    release(offsets: readonly number[]) {
      const acks = offsets.map(offset => ({ topic, partition: 0, offset, type: 'release' }))
      return client.call('shareAcknowledge', { ...member, records: acks })
    },
  }
}

function countDecodes() {
  const spy = vi.spyOn(indexed, 'indexBatch')
  onTestFinished(() => spy.mockRestore())
  return () => spy.mock.calls.length
}

it.each([
  { codec: 'none', isKafka: false, stored: true },
  { codec: 'gzip', isKafka: false, stored: true },
  { codec: 'none', isKafka: true, stored: true },
  { codec: 'gzip', isKafka: true, stored: true },
  { codec: 'gzip', isKafka: true, stored: false },
] as const)(
  'sends only the acquired records, and decodes once: %o',
  async ({ codec, isKafka, stored }) => {
    const decodes = countDecodes()
    const native = await compressBatch(plain, codec)
    const queue = await openQueue('t', isKafka ? await asKafka(native) : native)
    const originals = await decodeBatch(plain)
    let sentBytes = 0
    const expectFetch = async (...offsets: number[]): Promise<void> => {
      const { bytes, found } = await queue.fetch(offsets.length, { stored })
      const expected = originals
        .filter(({ offsetDelta }) => offsets.includes(offsetDelta))
        .map(({ offsetDelta: offset, timestamp, ...fields }) => ({
          raw: { offset, ...fields },
          timestamp,
        }))
      expect(found).toMatchObject(expected)
      expect(bytes).toBeLessThan(100 + 250 * offsets.length)
      sentBytes += bytes
    }
    for (let offset = 0; offset < 10; offset++) await expectFetch(offset)
    await queue.release([1, 4, 5, 8])
    await expectFetch(1, 4, 5, 8, 10)
    expect(decodes()).toBe(1)
    const metrics = await (await fetch(`http://127.0.0.1:${broker().port}/metrics`)).text()
    expect(metrics).toMatch(
      new RegExp(`^logloom_fetch_bytes_total\\{.*"t".*\\} ${sentBytes}$`, 'm'),
    )
  },
)

it('sends a batch as stored if a fetch takes most of it', async () => {
  const decodes = countDecodes()
  const queue = await openQueue('t', plain)
  expect([(await queue.fetch(600)).bytes, decodes()]).toEqual([plain.length, 0])
})

it('sends batches whole while unfinished ones fill the cache', async () => {
  const value = new Uint8Array(indexedBytesMax() / 8)
  const batch = await compressBatch(
    encodeBatch([{ value: 'a' }, { value: 'b' }, { value }], { now: 0 }),
    'gzip',
  )
  const decodes = countDecodes()
  const queues = await Promise.all(Array.from({ length: 8 }, (_, i) => openQueue(`t${i}`, batch)))
  const counts: number[] = []
  for (const queue of queues) counts.push((await queue.fetch(1)).found.length)
  expect([counts, decodes()]).toEqual([[1, 1, 1, 1, 1, 1, 1, 3], 7])
  await queues[0]?.fetch(1)
  await queues[0]?.fetch(1)
  expect((await queues[7]?.fetch(1))?.found).toHaveLength(1)
})

it('slices a compacted batch, also where it has no record', async () => {
  const sparse = encodeBatch(records.slice(0, 4), { now: 0, offsetDeltas: [2, 3, 7, 9], span: 12 })
  const batch = (await indexed.indexBatch(sparse, Infinity)) as indexed.IndexedBatch
  const [first, second, , fourth] = await decodeBatch(sparse)
  const slice = (...ranges: indexed.DeltaRange[]) => decodeBatch(indexed.sliceBatch(batch, ranges))
  expect(await slice([0, 1], [3, 6], [8, 12])).toEqual([second, fourth])
  expect(await slice([4, 7])).toEqual([first])
})
