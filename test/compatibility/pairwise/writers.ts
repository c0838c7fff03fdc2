// Dimension: who writes the records of a case, and how.

import { type CompressionAlgorithmValue, Producer } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { until } from '../../support/until.ts'
import { kafkajsOf, logloom, platformaticOptions, toJsonLine } from './clients.ts'
import type { TransactionState } from './model.ts'
import type { Row } from './pairwise.ts'
import type { TestRecord } from './records.ts'
import type { TestBroker } from './test-broker.ts'

/** The records of each batch are written together if the writer allows it. */
export interface Write {
  readonly topic: string
  readonly partition: number
  readonly batches: readonly (readonly TestRecord[])[]
}

export interface Writer extends Row {
  /** Resolves once everything is acked. @throws if a record is rejected */
  readonly write: (broker: TestBroker, write: Write) => Promise<void>
  /** The state in which it leaves its Kafka transaction, if it uses one. */
  readonly transaction?: TransactionState
  readonly isKafka?: true
  /** It writes rows of a table: without headers, and with the broker's time. */
  readonly writesRows?: true
  /** Its records have no key, and the broker's time. */
  readonly dropsKeys?: true
  readonly compresses?: boolean
  /** A writer with the same record size limit, so that the limit is searched for only once. */
  readonly sameLimitAs?: Writer
  /** Too slow for the quick suite. */
  readonly isSlow?: true
}

/** Only Kafka's writers are combined with null headers. */
const forSdk = (record: TestRecord) =>
  record as TestRecord & { readonly headers: readonly (readonly [string, Uint8Array])[] }

function sdk(compression: 'none' | 'gzip'): Writer {
  return {
    name: compression === 'none' ? 'SDK' : `SDK with ${compression}`,
    compresses: compression !== 'none',
    async write({ client }, { batches, partition, topic }) {
      const producer = client.producer({ compressionType: compression })
      try {
        for (const batch of batches)
          await producer.sendBatch(batch.map(record => ({ topic, partition, ...forSdk(record) })))
      } finally {
        await producer.close()
      }
    },
  }
}

const sdkTransaction: Writer = {
  name: 'SDK transaction',
  async write({ client }, { batches, partition, topic }) {
    for (const batch of batches)
      await client.transaction(tx => {
        for (const record of batch) tx.send(topic, forSdk(record), { partition })
      })
  },
}

const http: Writer = {
  name: 'HTTP POST',
  async write({ address }, { batches, partition, topic }) {
    for (const batch of batches) {
      const body = batch.map(record => toJsonLine(record, partition)).join('')
      const response = await fetch(`http://${address}/topics/${topic}/records`, {
        method: 'POST',
        body,
      })
      const text = await response.text()
      if (!response.ok) throw new Error(text)
    }
  },
}

const cli: Writer = {
  name: 'logloom produce',
  isSlow: true,
  async write(broker, { batches, partition, topic }) {
    const input = batches
      .flat()
      .map(record => toJsonLine(record, partition))
      .join('')
    const { code, stderr } = await logloom(broker, ['produce', topic, '--input', 'json'], input)
    if (code !== 0) throw new Error(stderr.join('\n'))
  },
}

const bufferOf = (bytes: Uint8Array | null): Buffer => (bytes && Buffer.from(bytes)) as Buffer

function kafka(compression: CompressionAlgorithmValue, state?: TransactionState): Writer {
  return {
    name: `Kafka ${compression === 'none' ? 'uncompressed' : compression}, ${state ?? 'no'} transaction`,
    isKafka: true,
    compresses: compression !== 'none',
    async write(broker, { batches, partition, topic }) {
      const options = {
        ...platformaticOptions(broker),
        compression,
        idempotent: state !== undefined,
      }
      const producer = new Producer(options)
      try {
        const transaction = state === undefined ? undefined : await producer.beginTransaction()
        for (const batch of batches) {
          const messages = batch.map(({ headers, key, timestamp, value }) => ({
            topic,
            partition,
            timestamp: BigInt(timestamp),
            key: bufferOf(key),
            value: bufferOf(value),
            // Each name is a buffer of its own, so the map keeps repeated ones.
            headers: new Map(headers.map(([name, held]) => [Buffer.from(name), bufferOf(held)])),
          }))
          await (transaction === undefined
            ? producer.send({ messages })
            : transaction.send({ messages }))
        }
        if (state === 'committed') await transaction?.commit()
        if (state === 'aborted') await transaction?.abort()
      } finally {
        await producer.close()
      }
    },
  }
}

/** A second implementation of Kafka's batches. */
export const kafkajsWriter: Writer = {
  name: 'kafkajs with gzip',
  isKafka: true,
  compresses: true,
  async write(broker, { batches, partition, topic }) {
    const producer = kafkajsOf(broker).producer({ createPartitioner: () => () => partition })
    await producer.connect()
    try {
      for (const batch of batches) {
        const messages = batch.map(({ headers, key, timestamp, value }) => {
          const byName: Record<string, Buffer[]> = {}
          for (const [name, held] of headers)
            byName[name] = [...(byName[name] ?? []), bufferOf(held)]
          return {
            timestamp: String(timestamp),
            key: bufferOf(key),
            value: bufferOf(value),
            headers: byName,
          }
        })
        await producer.send({ topic, messages, compression: kafkajs.CompressionTypes.GZIP })
      }
    } finally {
      await producer.disconnect()
    }
  },
}

const tablePut: Writer = {
  name: 'table.put and table.delete',
  writesRows: true,
  async write({ client }, { batches, topic }) {
    const table = client.table(topic, { as: 'bytes', keyAs: 'bytes' })
    for (const { key, value } of batches.flat())
      await (value === null ? table.delete(key as Uint8Array) : table.put(key as Uint8Array, value))
  },
}

const httpPut: Writer = {
  name: 'HTTP PUT and DELETE',
  writesRows: true,
  async write({ address }, { batches, topic }) {
    for (const { key, value } of batches.flat()) {
      const path = bufferOf(key).toString('hex').replaceAll(/../g, '%$&')
      const request =
        value === null ? { method: 'DELETE' } : { method: 'PUT', body: bufferOf(value) }
      const response = await fetch(`http://${address}/tables/${topic}/rows/${path}`, request)
      const text = await response.text()
      if (!response.ok) throw new Error(text)
    }
  },
}

export const scheduledWriter: Writer = {
  name: 'scheduled jobs',
  dropsKeys: true,
  async write({ client, running }, { batches, topic }) {
    const jobs = batches
      .flat()
      .map(({ headers, value }) => ({ type: 'add', topic, value, headers, delayMs: 20 }))
    await connected(running.url, connection => connection.call('commitJobs', { jobs }))
    await until(async () => {
      const queues = await client.admin().listJobQueues()
      return !queues.some(queue => queue.topic === topic && queue.scheduled > 0)
    })
  },
}

/** Writes the records around those of a case. */
export const sdkWriter = sdk('none')

export const writers: readonly Writer[] = [
  sdkWriter,
  sdk('gzip'),
  sdkTransaction,
  http,
  cli,
  tablePut,
  httpPut,
  scheduledWriter,
  kafkajsWriter,
  ...(['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const).flatMap(codec => {
    const plain = kafka(codec)
    const transactional = (['committed', 'aborted', 'open'] as const).map(
      (transaction): Writer => ({ ...kafka(codec, transaction), transaction, sameLimitAs: plain }),
    )
    return [plain, ...transactional]
  }),
]
