// Produce, Fetch and ListOffsets: the limits of a fetch, invalid records, and batches without a maximum timestamp.

import { gzipSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import { connect } from '../../../client/index.ts'
import { at } from '../../../wire/kafka/kafka-batch.ts'
import { fetch, listOffsets, produce } from '../../../wire/kafka/messages/records.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf, describeBatches, someTime } from '../../support/kafka/batches.ts'
import type { Side } from '../../support/kafka/side.ts'
import { makeTopic, write } from '../../support/kafka/steps.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

/** Longer than the test timeout, so a fetch that waits fails the test. */
const foreverMs = 300_000
const gzip = { id: 1, pack: (bytes: Uint8Array) => gzipSync(bytes) }

let server: KafkaTestBroker
let client: Side

beforeAll(async () => {
  server = await startKafkaBroker({ fetchWaitMsMax: foreverMs })
  client = sideOf(server)
})

afterAll(async () => {
  client.close()
  await server.close()
})

interface Limits {
  readonly maxBytes?: number
  readonly partitionBytes?: number
  readonly minBytes?: number
}

/** The records of each partition, from offset 0. */
async function fetched(name: string, count: number, limits: Limits): Promise<Uint8Array[]> {
  const { maxBytes = 1 << 20, minBytes = 1, partitionBytes = 1 << 20 } = limits
  const partitions = Array.from({ length: count }, (_, index) => ({
    index,
    fetchOffset: 0,
    maxBytes: partitionBytes,
  }))
  const topics = [{ name, partitions }]
  const request = { maxWaitMs: foreverMs, minBytes, maxBytes, sessionEpoch: -1, topics }
  const response = await client.request(fetch, request, 12)
  return (response.topics[0]?.partitions ?? []).map(each => each.records as unknown as Uint8Array)
}

const batchCounts = (all: Uint8Array[]): number[] => all.map(each => describeBatches(each).length)

describe('a fetch', () => {
  it('exceeds its limits only with the first batch of the response', async () => {
    const { name } = await makeTopic(client, 'limits', 4)
    for (const index of [1, 1, 2, 2]) await write(client, { name, index }, { count: 50 })
    await write(client, { name, index: 3 })
    const large = batchOf({ count: 50 }).length
    const small = batchOf().length
    const counts = async (limits: Limits) => batchCounts(await fetched(name, 4, limits))
    expect(await counts({ maxBytes: 10 })).toEqual([0, 1, 0, 0])
    expect(await counts({ partitionBytes: 10 })).toEqual([0, 1, 0, 0])
    expect(await counts({ partitionBytes: large - 1 })).toEqual([0, 1, 0, 1])
    expect(await counts({ partitionBytes: large })).toEqual([0, 1, 1, 1])
    expect(await counts({ maxBytes: 3 * large - 1 })).toEqual([0, 2, 0, 1])
    expect(await counts({ maxBytes: 3 * large + small })).toEqual([0, 2, 1, 1])
  })

  it('applies its limits to converted batches of the SDK as they are sent', async () => {
    const { name } = await makeTopic(client, 'converted', 3)
    await using sdk = await connect(server.broker.url)
    const producer = sdk.producer()
    for (let i = 0; i < 9; i++)
      await producer.send(name, { value: 'x'.repeat(300) }, { partition: i % 3 })
    for (let maxBytes = 400; maxBytes < 3500; maxBytes += 97) {
      const all = await fetched(name, 3, { maxBytes })
      expect(Buffer.concat(all).length).toBeLessThanOrEqual(maxBytes)
      expect(Buffer.concat(all).length).toBeGreaterThan(maxBytes - 400)
    }
  })

  it('does not wait for minBytes while it leaves records unread', async () => {
    const { name } = await makeTopic(client, 'backlog')
    await Promise.all(Array.from({ length: 20 }, () => write(client, { name, index: 0 })))
    const partitionBytes = 12 * batchOf().length
    expect(batchCounts(await fetched(name, 1, { minBytes: 100_000, partitionBytes }))).toEqual([12])
    const maxBytes = Math.floor(3.5 * batchOf().length)
    expect(batchCounts(await fetched(name, 1, { minBytes: maxBytes, maxBytes }))).toEqual([3])
  })
})

describe.each([
  ['uncompressed', undefined],
  ['compressed', gzip],
] as const)('a produced batch, %s', (kind, codec) => {
  async function produced(name: string, records: { key?: string; timestamp: number }[]) {
    const writer = new RecordWriter()
    for (const [offsetDelta, { key, timestamp }] of records.entries()) {
      const bytes = key === undefined ? null : Buffer.from(key)
      const record = { offsetDelta, timestamp, key: bytes, value: null, headers: [] }
      writer.add(record, timestamp - someTime)
    }
    const batch = kafkaBatch(codec?.pack(writer.done()) ?? writer.done(), {
      attributes: codec?.id ?? 0,
      span: records.length,
      count: records.length,
      baseTimestamp: someTime,
      maxTimestamp: -1,
    })
    const topics = [{ name, partitions: [{ index: 0, records: batch }] }]
    const request = { transactionalId: null, acks: -1, timeoutMs: 5000, topics }
    const response = (await client.request(produce, request, 9)).topics[0]?.partitions[0]
    return [response?.errorCode, response?.recordErrors.map(({ batchIndex }) => batchIndex)]
  }

  it('has each of its invalid records listed', async () => {
    const { name } = await makeTopic(client, `invalid-${kind}`, 1, { 'cleanup.policy': 'compact' })
    const valid = { key: 'k', timestamp: someTime }
    const keyless = { timestamp: someTime }
    const early = { key: 'k', timestamp: Date.now() + 7_200_000 }
    expect(await produced(name, [valid, keyless, valid, keyless])).toEqual([87, [1, 3]])
    expect(await produced(name, [valid, early, keyless, early])).toEqual([32, [1, 2, 3]])
    expect(await produced(name, [valid, valid])).toEqual([0, []])
  })

  it('gets its maximum timestamp from its records if the producer sends -1', async () => {
    const { name } = await makeTopic(client, `unset-${kind}`)
    const change = (batch: Buffer): void => void batch.writeBigInt64BE(-1n, at.maxTimestamp)
    for (const time of [someTime, someTime - 100, someTime - 200])
      await write(client, { name, index: 0 }, { count: 4, time, change, ...(codec && { codec }) })
    const [records] = await fetched(name, 1, {})
    expect(describeBatches(records as Uint8Array)[0]).toMatchObject({
      maxTimestamp: someTime + 3,
      isCrcRight: true,
    })
    const topics = [{ name, partitions: [{ index: 0, timestamp: someTime + 2 }] }]
    const response = await client.request(listOffsets, { replicaId: -1, topics }, 7)
    expect(response.topics[0]?.partitions[0]?.offset).toBe(2)
  })
})
