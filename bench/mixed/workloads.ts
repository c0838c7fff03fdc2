// The workloads of `mixed-clients`. Each has two topics with the same batches: the SDK wrote one, and a Kafka producer
// the other.

import { type Client, connect } from '../../client/index.ts'
import type { Codec } from '../../wire/batches/batch.ts'
import { at } from '../../wire/kafka/kafka-batch.ts'
import { commitState } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { recordSource } from '../load/records.ts'
import { KafkaClient } from './kafka-client.ts'

/** A kind of client, and the topic that it wrote. */
export type ClientKind = 'sdk' | 'kafka'

export interface Workload {
  readonly name: string
  readonly label: string
  readonly partitions: number
  readonly batchRecords: number
  /** For each partition. */
  readonly batches: number
  readonly readers: readonly ClientKind[]
  readonly codec?: Codec
  readonly headers?: Readonly<Record<string, string>>
  /** The records are read while they are written, by this many consumers that each get all of them. */
  readonly liveConsumers?: number
}

const bulk = { partitions: 8, batchRecords: 200, batches: 80, readers: ['kafka'] } as const
const live = { partitions: 4, readers: ['kafka'], liveConsumers: 20 } as const
const headers = { traceparent: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`, source: 'shop' }
const readers = ['kafka', 'sdk'] as const

export const workloads: readonly Workload[] = [
  { name: 'single', label: '1 record', partitions: 100, batchRecords: 1, batches: 640, readers },
  { ...bulk, name: 'bulk', label: '200 records' },
  { ...bulk, name: 'headers', label: '200 records with 2 headers', headers, readers },
  { ...bulk, name: 'gzip', label: '200 records, gzip', codec: 'gzip', batches: 20 },
  { ...bulk, name: 'zstd', label: '200 records, zstd', codec: 'zstd', batches: 20 },
  { ...live, name: 'live-single', label: '1 record', batchRecords: 1, batches: 30 },
  { ...live, name: 'live-bulk', label: '200 records', batchRecords: 200, batches: 15 },
]

export interface Prepared {
  readonly beforeRound: (writer: ClientKind) => Promise<void>
  /** Reads what `writer` wrote. @returns the number of records delivered */
  readonly round: (writer: ClientKind, reader: ClientKind) => Promise<number>
}

/** Fills both topics on a new broker. */
export async function prepare(
  workload: Workload,
  url: string,
  context: BenchContext,
): Promise<Prepared> {
  const { batchRecords, batches, codec = 'none', liveConsumers, partitions } = workload
  const client = await connect(url)
  context.defer(() => client.close())
  const openKafka = (): KafkaClient => {
    const opened = new KafkaClient(url)
    context.defer(() => opened.close())
    return opened
  }
  for (const topic of readers) await client.admin().createTopic(topic, { partitions })
  const producer = client.producer({ lingerMs: 10_000, compressionType: codec })
  const nextRecord = recordSource({ value: 'event' })
  const kafkaBatches = Array.from({ length: partitions }, (): Uint8Array[] => [])
  const kafka = openKafka()
  const length = batches * batchRecords
  const ends = { sdk: 0, kafka: 0 }
  /** Appends one batch to each partition. */
  const write = (writer: ClientKind, index: number): Promise<void> => {
    ends[writer] += batchRecords
    if (writer === 'kafka')
      return kafka.produce(
        writer,
        kafkaBatches.map(each => each[index]),
      )
    for (let i = 0; i < partitions * batchRecords; i++) {
      const record = { ...nextRecord(), headers: workload.headers ?? {} }
      producer.enqueue(writer, record, { partition: i % partitions })
    }
    return producer.flush()
  }
  const fill = async (writer: ClientKind): Promise<void> => {
    for (let i = 0; i < batches; i++) await write(writer, i)
  }
  await fill('sdk')
  await kafka.read('sdk', { partitions, from: 0, to: length }, (partition, batch) => {
    kafkaBatches[partition]?.push(Buffer.from(batch).fill(0, at.baseOffset, at.length))
  })
  if (kafkaBatches.some(each => each.length !== batches)) throw new Error('the SDK split a batch')
  await fill('kafka')
  // Otherwise one topic's index could be in the state store, and the other's still in memory.
  await commitState(client.admin())
  const consumers = Array.from({ length: liveConsumers ?? 0 }, openKafka)
  const beforeRound = async (writer: ClientKind): Promise<void> => {
    // Compressed batches would all stay in the broker's cache of converted ones, so each round reads new ones.
    if (codec !== 'none') await fill(writer)
  }
  const round: Prepared['round'] = async (writer, reader) => {
    if (reader === 'sdk') return replayWithSdk(client, writer)
    if (liveConsumers === undefined) {
      await kafka.read(writer, { partitions, from: ends[writer] - length, to: ends[writer] })
      return partitions * length
    }
    for (let i = 0; i < batches; i++) {
      const range = { partitions, from: ends[writer], to: ends[writer] + batchRecords }
      await Promise.all([...consumers.map(each => each.read(writer, range)), write(writer, i)])
    }
    return partitions * length * liveConsumers
  }
  return { beforeRound, round }
}

async function replayWithSdk(client: Client, topic: string): Promise<number> {
  let records = 0
  for await (const _ of client.read(topic, { from: 'beginning', until: 'end', as: 'bytes' }))
    records++
  return records
}
