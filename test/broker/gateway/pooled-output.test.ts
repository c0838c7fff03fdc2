// A replay sends bytes from pooled buffers. They must stay intact for as long as they wait in a socket.

import { connect as connectTcp, type Socket } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import '../../../broker/kafka/adapter.ts'
import type { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { decodeBatchSync } from '../../../wire/batches/batch.ts'
import { crc32c } from '../../../wire/bytes/crc32c.ts'
import { at } from '../../../wire/kafka/kafka-batch.ts'
import { fetch } from '../../../wire/kafka/messages/records.ts'
import { TestCa, writeCertificate } from '../../support/broker/core/security/certificates.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { RawSubscriber, type RawSubscription } from '../../support/broker/gateway/raw-subscriber.ts'
import { shortenExpiries, untilOutputBlocks, withBudget } from '../../support/broker/memory-use.ts'
import { overwriteReleasedBuffers, type PoolUse } from '../../support/broker/pooled-buffers.ts'
import { sortSoon, untilStoredIn } from '../../support/broker/storage-kind.ts'
import { RawClient as KafkaClient } from '../../support/kafka/raw-client.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const topic = 't'
/** Together, the partitions exceed what the kernel buffers for a socket. */
const partitions = [...Array(16).keys()]
const depth = 110
const valueBytes = 3500
const labelOf = (partition: number, offset: number): string => `<${partition}/${offset}>`

describe.each([
  ['without', 'sorted files'],
  ['with', 'unsorted storage'],
] as const)('%s TLS, from %s', (tls, storage) => {
  const directory = suiteDirectory()
  const ca = tls === 'with' ? new TestCa() : undefined
  const trust = ca ? { ca: ca.cert } : {}
  let running: RunningBroker
  let budget: MemoryBudget
  let use: PoolUse

  beforeAll(async () => {
    const isSorted = storage === 'sorted files'
    using _ = sortSoon()
    const files = ca && writeCertificate(directory, 'own', ca.issue({ names: ['127.0.0.1'] }))
    ;[running, budget] = await withBudget(() =>
      startBroker({
        ...(isSorted
          ? { data: join(directory, 'data'), loglet: 'file,sync=60000ms,segment.bytes=5000000' }
          : { loglet: 'memory' }),
        port: 0,
        tailCacheBytes: 0,
        fetchBytesMax: 7 << 20,
        outputBytesMax: 16 << 20,
        ...(files && { tlsCertFile: files.certFile, tlsKeyFile: files.keyFile }),
      }),
    )
    const writer = await RawClient.dial(running.url, trust)
    await writer.call('hello', { protocol: 1, client: 'raw' })
    await writer.call('createTopic', { topic, partitions: partitions.length })
    for (let offset = 0; offset < depth; offset++) {
      const batches = partitions.map(partition => {
        const batch = rawBatch([{ value: labelOf(partition, offset).padEnd(valueBytes, '.') }])
        return { topic, partition, batch }
      })
      await writer.call('publish', { batches })
    }
    await writer.close()
    await untilStoredIn(running, topic, storage)
  })

  beforeEach(async () => {
    use = overwriteReleasedBuffers()
    await until(() => budget.heldOf('output') === 0)
  })

  afterAll(() => running.close())

  async function subscribe(indexes: readonly number[]): Promise<[RawSubscriber, RawSubscription]> {
    const subscriber = await RawSubscriber.connect(running.url, {}, trust)
    const slots = indexes.map(partition => ({ slot: partition, topic, partition, from: 0 }))
    return [
      subscriber,
      await subscriber.subscribe('subscribeMany', { partitions: slots, credit: 0 }),
    ]
  }

  /** Decoding checks the CRCs. */
  async function expectPushed(
    subscriber: RawSubscriber,
    set: RawSubscription,
    indexes: readonly number[],
  ): Promise<void> {
    for (const partition of indexes) {
      const items = await subscriber.readTo(set, partition, depth)
      const records = items.flatMap(({ batch }) => decodeBatchSync(batch as Buffer))
      const labels = records.map(({ value }) =>
        Buffer.from(value?.subarray(0, 10) ?? [])
          .toString()
          .replace(/\.+$/, ''),
      )
      expect(labels).toEqual(
        Array.from({ length: depth }, (_, offset) => labelOf(partition, offset)),
      )
    }
  }

  /** Runs another replay once a client's output waits in the broker. */
  async function replayWhileBlocked(): Promise<void> {
    await untilOutputBlocks(budget)
    const indexes = partitions.slice(0, 4)
    const [subscriber, set] = await subscribe(indexes)
    subscriber.grant(set, 4 << 20)
    await expectPushed(subscriber, set, indexes)
  }

  function connectKafka(): [KafkaClient, Socket] {
    const address = { host: '127.0.0.1', port: running.port }
    const socket = ca ? connectTls({ ...address, ...trust }) : connectTcp(address)
    onTestFinished(() => void socket.destroy())
    return [KafkaClient.over(socket, 50_000), socket]
  }

  /** Fetches whole partitions, and checks each batch. @returns the number of batches */
  async function fetchChecked(client: KafkaClient, indexes: readonly number[]): Promise<number> {
    const wanted = indexes.map(index => ({ index, fetchOffset: 0, maxBytes: 1 << 20 }))
    const limits = {
      maxWaitMs: 30_000,
      minBytes: indexes.length * depth * valueBytes,
      maxBytes: 50 << 20,
    }
    const request = {
      ...limits,
      isolationLevel: 0,
      sessionEpoch: -1,
      topics: [{ name: topic, partitions: wanted }],
    }
    const { answer } = (await client.send(fetch, 12, request)) as {
      answer: { topics: [{ partitions: { index: number; records: Uint8Array }[] }] }
    }
    let count = 0
    for (const { index, records } of answer.topics[0].partitions) {
      let rest = Buffer.from(records.buffer, records.byteOffset, records.length)
      for (let offset = 0; rest.length > 0; offset++, count++) {
        const batch = rest.subarray(0, 12 + rest.readUInt32BE(at.length))
        const isIntact =
          Number(batch.readBigInt64BE()) === offset &&
          batch.readUInt32BE(at.crc) === crc32c(batch.subarray(at.attributes)) &&
          batch.includes(labelOf(index, offset))
        if (!isIntact) expect.fail(`the batch ${labelOf(index, offset)} has changed`)
        rest = rest.subarray(batch.length)
      }
    }
    return count
  }

  it('a subscriber that pauses its socket gets intact batches', async () => {
    const [subscriber, set] = await subscribe(partitions)
    subscriber.client.ws.pause()
    shortenExpiries()
    subscriber.grant(set, 32 << 20)
    await untilOutputBlocks(budget)
    // The broker drops the rest of the plan, and with it the buffers that it no longer needs.
    await until(() => budget.heldOf('reserved') === 0)
    await replayWhileBlocked()
    subscriber.client.ws.resume()
    await expectPushed(subscriber, set, partitions)
  })

  it.each([
    ['one large fetch', [partitions]],
    ['pipelined fetches', partitions.map(index => [index])],
  ])('a Kafka client that pauses its socket after %s gets intact batches', async (_, fetches) => {
    const [client, socket] = connectKafka()
    socket.pause()
    const fetching = Promise.all(fetches.map(indexes => fetchChecked(client, indexes)))
    await replayWhileBlocked()
    socket.resume()
    expect((await fetching).reduce((sum, count) => sum + count)).toBe(partitions.length * depth)
  })

  it('a subscription reuses its buffers', async () => {
    const [subscriber, set] = await subscribe(partitions)
    set.refill = () => 1 << 20
    subscriber.grant(set, 1 << 20)
    await expectPushed(subscriber, set, partitions)
    expect(use.reusedBytes).toBeGreaterThan(use.lentBytes / 2)
  })

  it('a Kafka client reuses its buffers', async () => {
    const [client] = connectKafka()
    for (const index of partitions.slice(0, 8)) await fetchChecked(client, [index])
    expect(use.reusedBytes).toBeGreaterThan(use.lentBytes / 2)
  })
})
