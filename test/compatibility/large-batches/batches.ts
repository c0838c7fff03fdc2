// Batches at and beyond the limits of readers, in each stored format, and how to write them as they are.

import { gzipSync } from 'node:zlib'
import { compressionsAlgorithms } from '@platformatic/kafka'
import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import { type BatchRecord, compressBatch, encodeBatch } from '../../../wire/batches/batch.ts'
import { type KafkaCodec, kafkaCodecs } from '../../../wire/kafka/kafka-batch.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { zstdCompress } from '../../support/broker/core/batches/encoders.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { withSide } from '../../support/broker/kafka/side-of.ts'
import type { Side } from '../../support/kafka/side.ts'

export type Format = 'native none' | 'native gzip' | `Kafka ${KafkaCodec}`

export interface Shape {
  readonly name: string
  readonly formats: readonly Format[]
  readonly records: () => readonly BatchRecord[]
  /** Writes reject it. Releases up to 0.23.0 stored it. */
  readonly isRejected?: true
  /** The offset of a record with too many headers to decode. */
  readonly unreadable?: number
}

const timestamp = Date.UTC(2024, 0, 1)
const none = Buffer.alloc(0)
const keys = ['a', 'b', 'c'].map(key => Buffer.from(key))

function repeatedHeaders(count: number, name = '', value = none): BatchRecord['headers'] {
  const header = [name, value] as const
  return Array.from({ length: count }, () => header)
}

function recordsOf(count: number, fields: (i: number) => Partial<BatchRecord>): BatchRecord[] {
  return Array.from({ length: count }, (_, i) => ({
    offsetDelta: i,
    timestamp,
    key: keys[i % keys.length] as Buffer,
    value: Buffer.from(`${i % 1000}`),
    headers: [],
    ...fields(i),
  }))
}

export const shapes: readonly Shape[] = [
  {
    name: '50,000 records with five headers',
    formats: ['native none', 'native gzip', 'Kafka none', 'Kafka gzip'],
    records() {
      const headers = ['a', 'b', 'c', 'd', 'e'].map(name => [name, Buffer.from(name)] as const)
      return recordsOf(50_000, () => ({ headers }))
    },
  },
  {
    name: '300,000 records',
    formats: ['Kafka gzip'],
    records: () => recordsOf(300_000, () => ({})),
  },
  {
    name: 'three million empty headers',
    formats: ['native gzip', 'Kafka gzip'],
    records() {
      const headers = repeatedHeaders(200_000)
      return recordsOf(15, () => ({ headers }))
    },
  },
  {
    name: 'a record with 400,000 headers',
    formats: ['native gzip', 'Kafka lz4'],
    isRejected: true,
    records: () =>
      recordsOf(3, i => (i === 1 ? { headers: repeatedHeaders(400_000, 'a', keys[0]) } : {})),
  },
  {
    name: 'a record with five million headers',
    formats: ['native gzip', 'Kafka gzip'],
    isRejected: true,
    unreadable: 1,
    records: () => recordsOf(6, i => (i === 1 ? { headers: repeatedHeaders(5_000_000) } : {})),
  },
  {
    name: '70 MiB of records',
    formats: ['Kafka gzip', 'Kafka snappy', 'Kafka lz4', 'Kafka zstd'],
    isRejected: true,
    records() {
      const value = Buffer.alloc(3.5 * 2 ** 20, 'x')
      return recordsOf(20, () => ({ value }))
    },
  },
]

const compressors: Readonly<Record<KafkaCodec, (bytes: Buffer) => Uint8Array>> = {
  none: bytes => bytes,
  gzip: bytes => gzipSync(bytes),
  snappy: compressionsAlgorithms.snappy.compressSync,
  lz4: compressionsAlgorithms.lz4.compressSync,
  zstd: zstdCompress,
}

/** Runs `work` with a raw Kafka client that waits for the conversion of a large batch. */
export function withKafka<T>(url: string, work: (side: Side) => Promise<T>): Promise<T> {
  return withSide(url, side => work(Object.assign(side, { silentAfterMs: 600_000 })))
}

/** Writes the records as one batch. @throws the broker's error */
export async function writeBatch(
  url: string,
  topic: string,
  format: Format,
  records: readonly BatchRecord[],
): Promise<void> {
  const [family, codec] = format.split(' ') as [string, KafkaCodec]
  if (family === 'native') {
    const batch = await compressBatch(encodeBatch(records, { now: 0 }), codec as 'none' | 'gzip')
    await connected(url, to => to.call('produce', { topic, partition: 0, batch }))
    return
  }
  const writer = new RecordWriter()
  for (const record of records) writer.add(record, 0)
  const batch = kafkaBatch(compressors[codec](writer.done() as Buffer), {
    attributes: kafkaCodecs.indexOf(codec),
    span: records.length,
    count: records.length,
    baseTimestamp: timestamp,
    maxTimestamp: timestamp,
  })
  const topics = [{ name: topic, partitions: [{ index: 0, records: batch }] }]
  const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topics }
  const response = await withKafka(url, side => side.prepare(produce, request, 9))
  const { errorCode, errorMessage } = response.topics[0]?.partitions[0] ?? {}
  if (errorCode !== 0) throw new Error(`error ${errorCode}: ${errorMessage}`)
}
