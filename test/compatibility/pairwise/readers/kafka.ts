// Kafka clients as readers. Their protocol has no gaps: offsets are skipped silently.

import { Consumer } from '@platformatic/kafka'
import type { KafkaMessage } from 'kafkajs'
import { kafkajsOf, platformaticOptions } from '../clients.ts'
import type { SeenRecord } from '../outcome.ts'
import { type Header, searchedTime } from '../records.ts'
import { kafkaShareReader } from './kafka-share.ts'
import { prepareGroup, type Read, type Reader, stopped } from './reader.ts'
import { readToEnd } from './sdk.ts'

function recordOf(
  { headers = {}, key, offset, timestamp, value }: KafkaMessage,
  partition: number,
): SeenRecord {
  const pairs = Object.entries(headers).flatMap(([name, held]) =>
    [held].flat().map((each): Header => [name, each as Buffer | null]),
  )
  return {
    partition,
    offset: Number(offset),
    timestamp: Number(timestamp),
    key,
    value,
    headers: pairs,
  }
}

async function consume(read: Read, readUncommitted: boolean): Promise<void> {
  const { broker, seen, topic } = read
  const consumer = kafkajsOf(broker).consumer({
    groupId: topic,
    readUncommitted,
    maxWaitTimeInMs: 20,
  })
  const crashed = new Promise<never>((_, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error))
  })
  await consumer.connect()
  try {
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message, partition }) =>
        void seen.records.push(recordOf(message, partition)),
    })
    await Promise.race([crashed, stopped(read)])
  } finally {
    await consumer.disconnect()
  }
}

/** kafkajs cannot search with `read_committed`, so this uses another client and reads from the offsets found. */
async function searchByTime(read: Read): Promise<void> {
  const { broker, topic } = read
  const consumer = new Consumer({ ...platformaticOptions(broker), groupId: topic })
  try {
    const search = { topics: [topic], timestamp: BigInt(searchedTime), isolationLevel: 1 }
    const offsets = (await consumer.listOffsets(search)).get(topic) ?? []
    for (const [partition, offset] of offsets.entries())
      if (offset >= 0n) await readToEnd(read, { partition, from: Number(offset), onLost: 'skip' })
  } finally {
    await consumer.close()
  }
}

const group = { isKafka: true, follows: 'records', reports: {}, prepare: prepareGroup } as const

export const kafkaReaders: readonly Reader[] = [
  { ...group, name: 'Kafka read_committed', read: read => consume(read, false) },
  {
    ...group,
    name: 'Kafka read_uncommitted',
    view: 'uncommitted',
    read: read => consume(read, true),
  },
  kafkaShareReader,
  { name: 'Kafka search by time', searchesByTime: true, reports: {}, read: searchByTime },
]
