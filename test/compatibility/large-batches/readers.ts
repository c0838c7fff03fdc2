// Readers of all protocols. Each reads partition 0 to its end, and returns one line for each record.

import {
  walkStored,
  withoutHeaders,
  wrapInPlace,
} from '../../../broker/core/batches/stored-batch.ts'
import type { Client } from '../../../client/index.ts'
import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { at, wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { fetch as kafkaFetch } from '../../../wire/kafka/messages/records.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import {
  partitionsOf,
  RawShareConsumer,
} from '../../support/broker/kafka/share/raw-share-consumer.ts'
import { runCli } from '../../support/broker-process.ts'
import { setGroupConfig } from '../../support/kafka/share-steps.ts'
import { withKafka } from './batches.ts'

export interface Read {
  readonly url: string
  readonly client: Client
  readonly topic: string
  readonly end: number
}

export interface Reader {
  readonly name: string
  readonly read: (read: Read) => Promise<string[]>
  /** It reads only the records with this key. */
  readonly key?: string
  /** It reads only this many records. */
  readonly limit?: number
  /** Its lines have only offsets. */
  readonly hasOnlyOffsets?: true
  /** It also gets a record that has too many headers for the broker to decode. */
  readonly isKafka?: true
}

interface Fields {
  readonly value: { readonly length: number } | null
  readonly headers: { readonly length: number }
}

export const lineOf = (offset: number, { value, headers }: Fields): string =>
  `${offset} ${value?.length} ${headers.length}`

async function readSdk(
  { client, topic }: Read,
  options: { readonly key?: string } = {},
): Promise<string[]> {
  const lines: string[] = []
  const all = {
    as: 'bytes',
    from: 'beginning',
    until: 'end',
    onGap: () => {},
    onCorrupt: 'skip',
    ...options,
  } as const
  for await (const record of client.read(topic, all)) lines.push(lineOf(record.offset, record))
  return lines
}

async function search({ client, topic }: Read, order: 'oldest' | 'newest'): Promise<string[]> {
  const offsets: string[] = []
  for await (const { records } of client
    .admin()
    .searchRecords(topic, { order, limit: 5000, key: 'b' })) {
    offsets.push(...records.map(({ offset }) => `${offset}`))
  }
  return order === 'newest' ? offsets.reverse() : offsets
}

interface HttpPage {
  readonly records?: readonly { offset: number; value: string; headers: object; headerList?: [] }[]
  readonly next: number
  readonly error?: { readonly code: string; readonly offset: number }
}

async function readHttp({ end, topic, url }: Read): Promise<string[]> {
  const lines: string[] = []
  for (let from = 0; from < end; ) {
    const query = `partition=0&from=${from}&max=10000`
    const response = await fetch(`${url.replace('ws', 'http')}/topics/${topic}/records?${query}`)
    const { error, next, records = [] } = (await response.json()) as HttpPage
    if (error !== undefined && error.code !== 'MESSAGE_TOO_LARGE') throw new Error(error.code)
    for (const { offset, value, headers, headerList = Object.keys(headers) } of records) {
      lines.push(lineOf(offset, { value, headers: headerList }))
    }
    from = error === undefined ? next : error.offset + 1
  }
  return lines
}

async function readRecordsFormat({ end, topic, url }: Read): Promise<string[]> {
  const offsets: string[] = []
  await connected(url, async connection => {
    // Each page decompresses the batch again, so this reads only the first ones.
    for (let from = 0; from < end && offsets.length < firstRecords; ) {
      try {
        const page = await connection.call('fetch', {
          topic,
          partition: 0,
          from,
          format: 'records',
        })
        offsets.push(...(page['items'] as { offset: number }[]).map(({ offset }) => `${offset}`))
        from = page['next'] as number
      } catch (error) {
        if ((error as { code?: string }).code !== 'MESSAGE_TOO_LARGE') throw error
        from++
      }
    }
  })
  return offsets
}

/** Adds the lines of Kafka batches. @returns the offset after them */
async function addKafkaLines(lines: string[], records: unknown): Promise<number> {
  let next = 0
  for (let rest = Buffer.from(records as Uint8Array); rest.length > 0; ) {
    const length = at.leaderEpoch + rest.readInt32BE(at.length)
    const base = Number(rest.readBigInt64BE(at.baseOffset))
    const memory = Buffer.concat([Buffer.alloc(wrapperBytes), rest.subarray(0, length)])
    const add = ({ offsetDelta, value }: BatchRecord, length: number): boolean =>
      lines.push(lineOf(base + offsetDelta, { value, headers: { length } })) > 0
    await walkStored(wrapInPlace(memory, wrapperBytes, length), {
      from: 0,
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      ...withoutHeaders(add),
      visit: record => add(record, 0),
    })
    next = base + rest.readInt32BE(at.lastOffsetDelta) + 1
    rest = rest.subarray(length)
  }
  return next
}

function readKafka({ end, topic, url }: Read): Promise<string[]> {
  return withKafka(url, async side => {
    const lines: string[] = []
    for (let fetchOffset = 0; fetchOffset < end; ) {
      const topics = [
        { name: topic, partitions: [{ index: 0, fetchOffset, partitionMaxBytes: 1 << 20 }] },
      ]
      const request = {
        maxWaitMs: 10_000,
        minBytes: 1,
        maxBytes: 1 << 20,
        sessionEpoch: -1,
        topics,
      }
      const fetched = (await side.prepare(kafkaFetch, request, 12)).topics[0]?.partitions[0]
      if (fetched?.errorCode !== 0) throw new Error(`error ${fetched?.errorCode}`)
      fetchOffset = Math.max(fetchOffset, await addKafkaLines(lines, fetched.records))
    }
    return lines
  })
}

function readKafkaShare({ topic, url }: Read): Promise<string[]> {
  return withKafka(url, async side => {
    const consumer = new RawShareConsumer(side, `share-${topic}`)
    await setGroupConfig(side, consumer.groupId, { 'share.auto.offset.reset': 'earliest' })
    await consumer.heartbeat([{ name: topic }])
    const lines: string[] = []
    while (lines.length === 0) {
      for (const { errorCode, records } of partitionsOf(await consumer.fetch({ maxWaitMs: 100 }))) {
        if (errorCode !== 0) throw new Error(`error ${errorCode}`)
        await addKafkaLines(lines, records)
      }
    }
    return lines
  })
}

async function readQueue({ client, end, topic }: Read): Promise<string[]> {
  const lines: string[] = []
  const options = {
    as: 'bytes',
    autoOffsetReset: 'earliest',
    maxRecords: 1000,
    onLost: 'skip',
  } as const
  const queue = client.queue({ group: `queue-${topic}`, topics: topic, ...options })
  for await (const record of queue) {
    lines.push(lineOf(record.offset, record))
    void record.ack()
    if (record.offset >= Math.min(end, firstRecords + 1) - 1) break
  }
  await queue.close()
  return lines
}

/** Readers that take long for each record stop after these. */
const firstRecords = 3000

export const sdkReader: Reader = { name: 'SDK', read: readSdk }
export const httpReader: Reader = { name: 'HTTP', read: readHttp }

export const readers: readonly Reader[] = [
  sdkReader,
  httpReader,
  { name: 'filter', key: 'b', read: read => readSdk(read, { key: 'b' }) },
  {
    name: 'key index',
    key: 'b',
    async read(read) {
      await read.client.admin().alterTopic(read.topic, { 'logloom.key.index': 'true' })
      return readSdk(read, { key: 'b' })
    },
  },
  { name: 'search', key: 'b', hasOnlyOffsets: true, read: read => search(read, 'oldest') },
  { name: 'reverse search', key: 'b', hasOnlyOffsets: true, read: read => search(read, 'newest') },
  { name: 'format "records"', limit: firstRecords, hasOnlyOffsets: true, read: readRecordsFormat },
  { name: 'queue', limit: firstRecords, read: readQueue },
  { name: 'Kafka fetch', isKafka: true, read: readKafka },
  { name: 'Kafka share fetch', isKafka: true, limit: 3, read: readKafkaShare },
  {
    name: 'SQL',
    hasOnlyOffsets: true,
    async read({ client, topic }) {
      const select = async (where: string): Promise<string[]> => {
        const text = `select _offset, length(_headers::varchar) from "${topic}" where ${where} order by 1`
        return (await client.sql(text)).rows.map(row => String(row['_offset']))
      }
      const second = await select('_offset = 1').catch((error: { code?: string }) => {
        if (error.code !== 'BATCH_CORRUPT') throw error
        return []
      })
      return [...(await select('_offset = 0')), ...second, ...(await select('_offset > 1'))]
    },
  },
  {
    name: 'CLI',
    hasOnlyOffsets: true,
    async read({ topic, url }) {
      const { stdout } = await runCli([
        'consume',
        topic,
        '-e',
        '-o',
        '0',
        '-f',
        '%o\\n',
        '--url',
        url,
      ])
      return stdout.split('\n').slice(0, -1)
    },
  },
]
