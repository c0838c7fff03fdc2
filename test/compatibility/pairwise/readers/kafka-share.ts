// A Kafka share consumer as a reader. It sees the records of the batches that are in its acquired ranges.

import { walkStored, wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { at, wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'
import {
  accept,
  type Fetched,
  partitionsOf,
  RawShareConsumer,
} from '../../../support/broker/kafka/share/raw-share-consumer.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { setGroupConfig } from '../../../support/kafka/share-steps.ts'
import type { Header } from '../records.ts'
import { prepareQueue, type Read, type Reader } from './reader.ts'

async function consume(read: Read): Promise<void> {
  const consumer = new RawShareConsumer(sideOf({ broker: read.broker.running }), read.topic)
  try {
    // Applies if a step has re-created the topic.
    await setGroupConfig(consumer.side, read.topic, { 'share.auto.offset.reset': 'earliest' })
    await consumer.heartbeat([{ name: read.topic }])
    while (!read.signal.aborted) {
      // A low limit splits batches between fetches.
      const response = await consumer.fetch({ maxWaitMs: 20, maxRecords: 7, acquireMode: 1 })
      for (const partition of partitionsOf(response)) await collect(read, partition)
      const topics = response.topics.map(({ partitions, topicId }) => ({
        topicId,
        partitions: partitions.map(({ acquiredRecords, index }) => {
          return { index, batches: acquiredRecords.map(range => ({ ...range, types: [accept] })) }
        }),
      }))
      await consumer.acknowledge(topics)
    }
  } finally {
    consumer.side.close()
  }
}

async function collect(
  { seen }: Read,
  fetched: Fetched['topics'][number]['partitions'][number],
): Promise<void> {
  const { acquiredRecords, errorCode, errorMessage, index: partition } = fetched
  if (errorCode !== 0) throw new Error(`error ${errorCode}: ${errorMessage}`)
  const copy = (bytes: Uint8Array | null): Buffer | null => bytes && Buffer.from(bytes)
  for (let rest = Buffer.from(fetched.records as unknown as Uint8Array); rest.length > 0; ) {
    const length = at.leaderEpoch + rest.readInt32BE(at.length)
    const base = Number(rest.readBigInt64BE(at.baseOffset))
    const memory = Buffer.concat([Buffer.alloc(wrapperBytes), rest.subarray(0, length)])
    await walkStored(wrapInPlace(memory, wrapperBytes, length), {
      from: 0,
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      visit: ({ headers: pairs, key, offsetDelta, timestamp, value }) => {
        const offset = base + offsetDelta
        if (!acquiredRecords.some(each => each.firstOffset <= offset && offset <= each.lastOffset))
          return true
        const headers = pairs.map(([name, bytes]): Header => [name, copy(bytes)])
        const record = { partition, offset, timestamp, key: copy(key), value: copy(value), headers }
        seen.records.push(record)
        return true
      },
    })
    rest = rest.subarray(length)
  }
}

export const kafkaShareReader: Reader = {
  name: 'Kafka share consumer',
  follows: 'records',
  reports: {},
  prepare: prepareQueue,
  read: consume,
}
