// Drives Logloom through the SDK of this build or of another one.

import { randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { Client, Producer } from '../../../client/index.ts'
import type { Load, ProducerSettings, Target } from '../load.ts'
import { checkEvent, recordSource } from '../records.ts'
import { checksumSql, type Tally } from '../tally.ts'
import type { Driver, Replay, Sender } from './driver.ts'
import { readFromStart } from './sdk-reader.ts'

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
    replay: async (replay, tally) => {
      const { via } = replay
      const length = typeof via === 'object' ? via.members : 1
      const clients = await Promise.all(Array.from({ length }, () => connect(url)))
      if (typeof via === 'object') await readInGroup(clients, replay, tally)
      else await (via === 'sql' ? query : readFromStart)(clients[0] as Client, replay, tally)
      return () => Promise.all(clients.map(each => each.close()))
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

async function query(client: Client, { topic }: Replay, tally: Tally): Promise<void> {
  const text = `select count(*) as records, ${checksumSql} as checksum from "${topic}"`
  const { rows } = await client.sql<{ records: number; checksum: number }>(text)
  for (const totals of rows) tally.merge(totals)
}

/** The consumers run until their clients are closed. */
async function readInGroup(
  clients: readonly Client[],
  { topic, records }: Replay,
  tally: Tally,
): Promise<void> {
  const options = {
    groupId: randomUUID(),
    topics: topic,
    autoOffsetReset: 'earliest',
    as: 'bytes',
  } as const
  const done = Promise.withResolvers<void>()
  const consumers = clients.map(async client => {
    for await (const batch of client.consumer(options).batches()) {
      for (const record of batch.records) tally.add(record)
      if (tally.records >= records) done.resolve()
    }
  })
  await Promise.race([done.promise, ...consumers])
}

/** Prefers the bundle, which Node applications get. Older builds have none. */
export function importSdk(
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
