// The workloads whose calls are counted. Each waits for its acks before it sends more, so its requests and batches are
// the same on a busy machine and on an idle one.

import type { Client } from '../../client/index.ts'
import type { ResponseOf } from '../../wire/kafka/codec/api.ts'
import { produce } from '../../wire/kafka/messages/records.ts'
import { batchOf } from '../support/kafka/batches.ts'
import type { RawClient } from '../support/kafka/raw-client.ts'

export interface Clients {
  readonly sdk: Client
  /** The broker closes a connection that sends nothing at first, so open one only when it is needed. */
  readonly openKafka: () => Promise<RawClient>
}

/** Runs one round. Its steps are equal, so the broker does the same work for each. */
export type Round = () => Promise<{ readonly records: number; readonly steps: number }>

/** Creates a topic with the given name, and prepares everything else that is not to be counted. */
export type Workload = (clients: Clients, topic: string) => Promise<Round>

export const workloads: Readonly<Record<string, Workload>> = {
  'SDK, 1 send in flight': sendWithSdk({ steps: 80, concurrency: 1 }),
  'SDK, 64 sends in flight': sendWithSdk({ steps: 30, concurrency: 64 }),
  'Kafka, 100 batches of 1': produceWithKafka({ requests: 12, partitions: 100, count: 1 }),
  'Kafka, 1 batch of 62': produceWithKafka({ requests: 80, partitions: 1, count: 62 }),
  'SDK, consumer group': consumeWithSdk({ requests: 30, partitions: 100, count: 1 }),
}

interface KafkaWrites {
  readonly requests: number
  /** A request has one batch for each partition. */
  readonly partitions: number
  /** Records per batch. */
  readonly count: number
}

function sendWithSdk(shape: { readonly steps: number; readonly concurrency: number }): Workload {
  const { steps, concurrency } = shape
  const value = new Uint8Array(200)
  const keys = Array.from({ length: concurrency }, (_, index) => `key ${index}`)
  return async ({ sdk }, topic) => {
    await sdk.admin().createTopic(topic, { partitions: 12 })
    const producer = sdk.producer()
    return async () => {
      for (let step = 0; step < steps; step++) {
        await Promise.all(keys.map(key => producer.send(topic, { key, value })))
      }
      return { records: steps * concurrency, steps }
    }
  }
}

function produceWithKafka({ requests, partitions, count }: KafkaWrites): Workload {
  return async ({ sdk, openKafka }, topic) => {
    await sdk.admin().createTopic(topic, { partitions })
    const records = batchOf({ count, time: Date.now() })
    const batches = Array.from({ length: partitions }, (_, index) => ({ index, records }))
    const topics = [{ name: topic, partitions: batches }]
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topics }
    return async () => {
      const kafka = await openKafka()
      for (let sent = 0; sent < requests; sent++) {
        const outcome = await kafka.send(produce, 9, request)
        if ('none' in outcome) throw new Error(`Produce got no response: ${outcome.none}`)
        const { topics } = outcome.answer as ResponseOf<typeof produce>
        const failed = topics.flatMap(each => each.partitions).find(each => each.errorCode !== 0)
        if (failed !== undefined) throw new Error(`Produce failed with error ${failed.errorCode}`)
      }
      kafka.close()
      return { records: requests * partitions * count, steps: requests }
    }
  }
}

/** In each round, a new group reads the whole topic. */
function consumeWithSdk(writes: KafkaWrites): Workload {
  return async (clients, topic) => {
    const fill = await produceWithKafka(writes)(clients, topic)
    const { records: total } = await fill()
    let groups = 0
    return async () => {
      const consumer = clients.sdk.consumer({
        groupId: `${topic}-${groups++}`,
        topics: topic,
        autoOffsetReset: 'earliest',
        as: 'bytes',
      })
      let received = 0
      for await (const { records } of consumer.batches()) {
        received += records.length
        if (received >= total) break
      }
      await consumer.close()
      return { records: received, steps: 1 }
    }
  }
}
