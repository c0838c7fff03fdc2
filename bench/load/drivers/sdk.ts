// Drives Logloom through the SDK of this build or of another one.

import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Client, Producer } from '../../../client/index.ts'
import type { Load, ProducerSettings, Target } from '../load.ts'
import { checkEvent, recordSource } from '../records.ts'
import type { Driver, Replay, Sender } from './driver.ts'

interface WatchedProducer {
  readonly producer: Producer
  /** The first error of any record. */
  failure?: Error
}

export async function sdkDriver({ url, checkout }: Target & { driver: 'sdk' }): Promise<Driver> {
  const { connect } = await importSdk(checkout)
  const client = await connect(url)
  const producers = new Map<string, WatchedProducer>()
  return {
    sender: (load, position, index) => {
      const name = JSON.stringify([load.producer, index])
      const watched = producers.get(name) ?? watchedProducer(client, load.producer)
      producers.set(name, watched)
      return createSender(watched, load, position)
    },
    create: async (topic, partitions) => {
      await client.admin().createTopic({ topic, partitions })
    },
    drop: async topic => {
      await client.admin().deleteTopic(topic)
    },
    read: async (topic, records, as) => {
      let read = 0
      const range = { from: 'beginning', until: 'end' } as const
      const reader =
        as === 'json' ? client.read(topic, { ...range, as }) : client.read(topic, { ...range, as })
      for await (const { value } of reader) {
        if (as === 'json') checkEvent(value)
        if (value !== null && ++read === records) return
      }
      throw new Error(`received ${read} of ${records} records`)
    },
    replay: async replay => {
      const length = replay.group?.members ?? 1
      const clients = await Promise.all(Array.from({ length }, () => connect(url)))
      const records = await (replay.group === undefined
        ? readToEnd(clients[0] as Client, replay)
        : readInGroup(clients, replay.topic, replay.group.records))
      await Promise.all(clients.map(each => each.close()))
      return records
    },
    join: async (topics, handle) => {
      const groupId = randomUUID()
      const consumer = client.consumer({ groupId, topics, as: 'json', autoOffsetReset: 'earliest' })
      const running = consumer.run(({ value }) => handle(value))
      return async () => {
        await consumer.close()
        await running
      }
    },
  }
}

async function readToEnd(client: Client, { topic, partition }: Replay): Promise<number> {
  const options = { from: 'beginning', until: 'end', as: 'bytes' } as const
  let records = 0
  for await (const _ of client.read(topic, {
    ...options,
    ...(partition !== undefined && { partition }),
  }))
    records++
  return records
}

async function readInGroup(
  clients: readonly Client[],
  topics: string,
  records: number,
): Promise<number> {
  const options = {
    groupId: randomUUID(),
    topics,
    autoOffsetReset: 'earliest',
    as: 'bytes',
  } as const
  const consumers = clients.map(client => client.consumer(options))
  let received = 0
  await Promise.race(
    consumers.map(async consumer => {
      for await (const batch of consumer.batches()) {
        received += batch.records.length
        if (received >= records) return
      }
    }),
  )
  await Promise.all(consumers.map(consumer => consumer.close()))
  return received
}

/** Prefers the bundle, which Node applications get. Older builds have none. */
function importSdk(
  checkout = fileURLToPath(new URL('../../../../', import.meta.url)),
): Promise<typeof import('../../../client/index.ts')> {
  const bundle = join(checkout, 'dist/broker/bundle/client.js')
  const path = existsSync(bundle) ? bundle : join(checkout, 'dist/client/index.js')
  return import(pathToFileURL(path).href)
}

function watchedProducer(client: Client, settings: ProducerSettings = {}): WatchedProducer {
  const onRejected = (error: Error): void => {
    watched.failure ??= error
  }
  const watched: WatchedProducer = { producer: client.producer({ ...settings, onRejected }) }
  return watched
}

function createSender(watched: WatchedProducer, load: Load, position: number): Sender {
  const { producer } = watched
  const { topic, batchRecords, partitions } = load
  const bufferBytes = load.producer?.maxInflightBytes ?? Infinity
  const next = recordSource(load.records)
  let calls = position
  const nextOptions = (): { partition: number } | undefined =>
    partitions === undefined ? undefined : { partition: calls++ % partitions }
  const sendBatch = (length: number): Promise<unknown> => {
    const options = nextOptions()
    const entries = Array.from({ length }, () => {
      const { key, value } = next()
      const entry = key === undefined ? { topic, value } : { topic, key, value }
      return options === undefined ? entry : Object.assign(entry, options)
    })
    return producer.sendBatch(entries)
  }
  return {
    records: batchRecords ?? 1,
    send:
      batchRecords === undefined
        ? () => producer.send(topic, next(), nextOptions())
        : () => sendBatch(batchRecords),
    buffer: {
      enqueue: () => void producer.enqueue(topic, next(), nextOptions()),
      isFull: () => producer.inflightBytes >= bufferBytes,
      ready: () => producer.ready(),
      flush: async () => {
        await producer.flush()
        if (watched.failure !== undefined) throw watched.failure
      },
    },
  }
}
