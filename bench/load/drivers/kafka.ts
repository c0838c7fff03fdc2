// Drives Kafka, or Logloom's Kafka listener, through @platformatic/kafka.

import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  Admin,
  Consumer,
  jsonDeserializer,
  jsonSerializer,
  ProduceAcks,
  Producer,
  stringDeserializer,
  stringSerializer,
} from '@platformatic/kafka'
import { recordSource } from '../records.ts'
import type { Driver } from './driver.ts'

const setupTimeoutMs = 120_000
const leaderPollMs = 200
/** Closing a consumer waits for its last fetch, by default for 5 s. */
const fetchWaitMs = 500
const readAheadBytes = 4 << 20

/** `url`: bootstrap servers. */
export function kafkaDriver(url: string): Driver {
  const base = { clientId: 'bench', bootstrapBrokers: url.split(',') }
  const admin = new Admin({ ...base, timeout: setupTimeoutMs })
  const serializers = { key: stringSerializer, value: jsonSerializer }
  const producers = { event: new Producer({ ...base, serializers }), bytes: new Producer(base) }
  return {
    sender: ({ topic, records, batchRecords = 1, partitions, producer: settings }, position) => {
      const producer = producers[records.value === 'event' ? 'event' : 'bytes'] as Producer<
        unknown,
        unknown
      >
      const next = recordSource(records)
      const options = settings?.acks === 'all' ? { acks: ProduceAcks.ALL } : {}
      let calls = position
      return {
        records: batchRecords,
        send: () => {
          const partition = partitions === undefined ? undefined : calls++ % partitions
          const messages = Array.from({ length: batchRecords }, () => {
            const { key, value } = next()
            return partition === undefined ? { topic, key, value } : { topic, value, partition }
          })
          return producer.send({ messages, ...options })
        },
      }
    },
    create: async (topic, partitions) => {
      await admin.createTopics({ topics: [topic], partitions, replicas: 1 })
      // The producer's retries outlast the election of one leader, but not of many.
      if (partitions > 1) await waitForLeaders(new Consumer({ ...base, groupId: 'none' }), topic)
    },
    read: async (topic, records, as) => {
      if (as !== 'bytes') throw new Error('the Kafka driver reads JSON only in a group')
      const consumer = new Consumer({ ...base, groupId: randomUUID() })
      const stream = await consumer.consume({
        topics: [topic],
        autocommit: false,
        mode: 'earliest',
        fallbackMode: 'earliest',
        maxBytes: readAheadBytes,
      })
      let read = 0
      for await (const { value } of stream) if (value !== null && ++read === records) break
      await stream.close()
      await consumer.close()
    },
    replay: async ({ topic, records }, tally) => {
      const consumer = new Consumer({ ...base, groupId: randomUUID(), maxWaitTime: fetchWaitMs })
      const stream = await consumer.consume({
        topics: [topic],
        mode: 'earliest',
        autocommit: false,
      })
      const done = Promise.withResolvers<void>()
      // A listener costs less than async iteration.
      stream.on('error', done.reject).on('data', ({ partition, offset, timestamp, key, value }) => {
        const record = {
          partition,
          offset: Number(offset),
          timestamp: Number(timestamp),
          key,
          value,
        }
        if (tally.add(record) === records) done.resolve()
      })
      await done.promise
      return async () => consumer.close(true)
    },
    join: async (topic, handle) => {
      const consumer = new Consumer({
        ...base,
        groupId: randomUUID(),
        deserializers: { key: stringDeserializer, value: jsonDeserializer },
        maxWaitTime: fetchWaitMs,
      })
      const stream = await consumer.consume({ topics: [topic], mode: 'earliest' })
      const running = (async () => {
        for await (const { value } of stream) await handle(value)
      })()
      return async () => {
        await stream.close()
        await running
        await consumer.close()
      }
    },
  }
}

/** Listing offsets fails until each partition has a leader. @throws its last error after the timeout */
async function waitForLeaders(consumer: Consumer, topic: string): Promise<void> {
  for (const deadline = performance.now() + setupTimeoutMs; ; await sleep(leaderPollMs)) {
    try {
      await consumer.listOffsets({ topics: [topic] })
      break
    } catch (error) {
      if (performance.now() > deadline) throw error
    }
  }
  await consumer.close()
}
