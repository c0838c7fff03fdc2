// Each way in which a client can write a record, for write-rules.test.ts. A name starts with that of the operation,
// route, Kafka API or protocol, and a variant follows a comma.

import { randomUUID } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { Client as PgClient } from 'pg'
import { endpoints } from '../../../broker/applications/registry/endpoints.ts'
import { kafkaBatch } from '../../../broker/core/batches/convert.ts'
import { RecordWriter } from '../../../broker/core/batches/record-writer.ts'
import type { Client } from '../../../client/index.ts'
import { batchHeaderBytes, encodeBatch, withBody } from '../../../wire/batches/batch.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { type Frame, type RawClient, withCrc } from '../../support/broker/gateway/raw-client.ts'
import type { Side } from '../../support/kafka/side.ts'

/** One record, and what the header of its batch claims. */
export interface Write {
  readonly topic: string
  readonly key: string | null
  readonly value: string
  readonly headers: Readonly<Record<string, string>>
  readonly timestamp: number
  readonly span?: number
  readonly count?: number
  readonly maxTimestamp?: number
  readonly keyed?: true
}

export interface Writer {
  readonly token: string
  readonly port: number
  readonly client: Client
  readonly raw: RawClient
  readonly kafka: Side
}

export interface WritePath {
  /** What a client can choose on this path, besides the value. */
  readonly fields: readonly (keyof Write)[]
  /** Set if it writes only to topics of this kind. */
  readonly only?: 'table' | 'stream' | 'new stream' | 'queue'
  /** The tokens that it rejects, whatever they write. */
  readonly denies?: 'keys' | 'scopes'
  /** Returns the error as text, or undefined. It may also throw it. */
  send(writer: Writer, write: Write): Promise<string | undefined>
}

const recordFields = ['key', 'headers', 'timestamp'] as const
const batchFields = [...recordFields, 'span', 'count', 'maxTimestamp', 'keyed'] as const
const recordOf = ({ key, value, headers, timestamp }: Write) => ({ key, value, headers, timestamp })
const headerPairs = ({ headers }: Write) =>
  Object.entries(headers).map(([name, value]) => [name, Buffer.from(value)] as const)

function nativeBatch(write: Write, isCompressed: boolean): Uint8Array {
  const { span, count, maxTimestamp, keyed } = write
  const options = { now: 0, ...(span !== undefined && { span }) }
  const batch = Buffer.from(encodeBatch([recordOf(write)], options))
  if (count !== undefined) for (const at of [16, 20]) batch.writeUInt32BE(count, at)
  if (keyed) batch[9] = 2
  if (maxTimestamp !== undefined) batch.writeBigUInt64BE(BigInt(maxTimestamp), 40)
  if (maxTimestamp !== undefined && maxTimestamp < write.timestamp) {
    // The last byte is the record's timestamp delta.
    batch.writeBigUInt64BE(BigInt(maxTimestamp), 32)
    batch.writeInt8(write.timestamp - maxTimestamp, batch.length - 1)
  }
  return isCompressed
    ? withBody(batch, gzipSync(batch.subarray(batchHeaderBytes)), 'gzip')
    : withCrc(batch)
}

async function call({ raw }: Writer, op: string, fields: Frame): Promise<string | undefined> {
  const response = await raw.request(op, fields)
  return JSON.stringify(
    response['error'] ?? (response['results'] as Frame[] | undefined)?.[0]?.['error'],
  )
}

async function http(
  { port, token }: Writer,
  method: string,
  path: string,
  body: string,
  more = {},
): Promise<string | undefined> {
  const headers = { authorization: `Bearer ${token}`, ...more }
  const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, headers, body })
  const text = await response.text()
  return response.ok ? undefined : text
}

function batchPaths(
  op: string,
  request: (topic: string, batch: Uint8Array) => Frame,
): Record<string, WritePath> {
  const path = (isCompressed: boolean): WritePath => ({
    fields: batchFields,
    send: (writer, write) =>
      call(writer, op, request(write.topic, nativeBatch(write, isCompressed))),
  })
  return { [op]: path(false), [`${op}, gzip`]: path(true) }
}

const kafkaPath = (isCompressed: boolean): WritePath => ({
  fields: batchFields,
  async send({ kafka }, write) {
    const { topic: name, timestamp, count = 1, span = count, maxTimestamp = timestamp } = write
    const key = write.key === null ? null : Buffer.from(write.key)
    const writer = new RecordWriter()
    // The base is also an upper bound in the stored header, so it has the claim too.
    writer.add(
      {
        offsetDelta: 0,
        timestamp,
        key,
        value: Buffer.from(write.value),
        headers: headerPairs(write),
      },
      timestamp - maxTimestamp,
    )
    const header = {
      attributes: Number(isCompressed),
      span,
      count,
      baseTimestamp: maxTimestamp,
      maxTimestamp,
    }
    const records = kafkaBatch(isCompressed ? gzipSync(writer.done()) : writer.done(), header)
    const topics = [{ name, partitions: [{ index: 0, records }] }]
    const response = await kafka.request(
      produce,
      { transactionalId: null, acks: -1, timeoutMs: 10_000, topics },
      9,
    )
    const result = response.topics[0]?.partitions[0]
    return result?.errorCode === 0 ? undefined : String(result?.errorMessage)
  },
})

const recordsRoute = (query: string, headers = () => ({})): WritePath => ({
  fields: recordFields,
  send: (writer, write) =>
    http(
      writer,
      'POST',
      `/topics/${write.topic}/records${query}`,
      `${JSON.stringify(recordOf(write))}\n`,
      headers(),
    ),
})

const sqlPath = (run: (writer: Writer, sql: string) => Promise<string | undefined>): WritePath => ({
  fields: recordFields,
  denies: 'scopes',
  send(writer, { topic, key, value, headers, timestamp }) {
    const values = [key, value, JSON.stringify(headers), new Date(timestamp).toISOString()]
    const literals = values.map(each => (each === null ? 'null' : `'${each}'`)).join()
    return run(
      writer,
      `insert into "${topic}" (_key, _value, _headers, _timestamp) values (${literals})`,
    )
  },
})

const streamRoute = (method: string, only: 'stream' | 'new stream'): WritePath => ({
  fields: [],
  only,
  denies: 'keys',
  send: (writer, { topic, value }) =>
    http(writer, method, `/v1/stream${topic}`, value, { 'content-type': 'text/plain' }),
})

const atomic = (topic: string, batch: Uint8Array): Frame => ({
  tables: [],
  jobs: [],
  batches: [{ topic, partition: 0, batch }],
})

export const paths: Readonly<Record<string, WritePath>> = {
  ...batchPaths('produce', (topic, batch) => ({ topic, partition: 0, batch })),
  ...batchPaths('produceMany', (topic, batches) => ({ topics: [{ topic, to: [0] }], batches })),
  // Dead letters and the writes of `logloom sql` are such batches too.
  ...batchPaths('publish', atomic),
  ...batchPaths('commit', atomic),
  ...batchPaths('commitJobs', atomic),
  'publish, records': {
    fields: recordFields,
    // A client must not be able to set `markerTopic`.
    send: (writer, write) =>
      call(writer, 'publish', {
        records: [{ topic: write.topic, ...recordOf(write) }],
        markerTopic: write.topic,
      }),
  },
  publishIdempotent: {
    fields: recordFields,
    send: (writer, write) =>
      call(writer, 'publishIdempotent', {
        records: [
          {
            topic: write.topic,
            idempotencyKey: randomUUID(),
            ...recordOf(write),
            headers: [],
            traceHeaders: headerPairs(write),
          },
        ],
      }),
  },
  'commit, rows': {
    fields: ['key'],
    only: 'table',
    send: (writer, { topic, key, value }) =>
      call(writer, 'commit', { tables: [{ table: topic, writes: [{ key, value }] }] }),
  },
  'commitJobs, add': {
    fields: ['headers'],
    only: 'queue',
    denies: 'keys',
    send: (writer, write) =>
      call(writer, 'commitJobs', {
        jobs: [
          {
            type: 'add',
            topic: write.topic,
            value: Buffer.from(write.value),
            headers: headerPairs(write),
          },
        ],
      }),
  },
  appendStream: {
    fields: ['key'],
    only: 'stream',
    send: (writer, { topic, key, value }) =>
      call(writer, 'appendStream', {
        stream: topic.slice(1),
        key: key && Buffer.from(key),
        values: [Buffer.from(value)],
      }),
  },
  'Kafka Produce': kafkaPath(false),
  'Kafka Produce, gzip': kafkaPath(true),
  'POST /topics/{topic}/records': recordsRoute(''),
  'POST /topics/{topic}/records, in parts': recordsRoute('?atomic=false'),
  'POST /topics/{topic}/records, idempotent': recordsRoute('', () => ({
    'idempotency-key': randomUUID(),
  })),
  'PUT /tables/{table}/rows/{key+}': {
    fields: ['key'],
    only: 'table',
    send: (writer, { topic, key, value }) =>
      http(writer, 'PUT', `/tables/${topic}/rows/${key}`, value),
  },
  'DELETE /tables/{table}/rows/{key+}': {
    fields: ['key'],
    only: 'table',
    send: (writer, { topic, key }) => http(writer, 'DELETE', `/tables/${topic}/rows/${key}`, ''),
  },
  'PUT /v1/stream/{name+}': streamRoute('PUT', 'new stream'),
  'POST /v1/stream/{name+}': streamRoute('POST', 'stream'),
  sql: sqlPath(async ({ client }, sql) => void (await client.sql(sql))),
  'POST /sql': sqlPath((writer, sql) => http(writer, 'POST', '/sql', JSON.stringify({ sql }))),
  'protocol of sql': sqlPath(async ({ port, token: password }, sql) => {
    const client = new PgClient({ host: '127.0.0.1', port, user: 'token', password })
    try {
      await client.connect()
      return void (await client.query(sql))
    } finally {
      await client.end()
    }
  }),
}

/** The operations of applications, and the routes and protocols, that take no record from a client. */
export const withoutRecords: readonly string[] = [
  // They copy stored records. A restore needs `alter` on the cluster, and a retry or replay `write` without a key.
  'replayDeadLetters',
  'restoreBatches',
  'keepDeadLetters',
  'retryJobs',
  // These write only the registry's own rows.
  ...Object.keys(endpoints).filter(route => !route.startsWith('GET')),
  'changeRegistry',
  'readRegistry',
  // These append none.
  'DELETE /groups/{group}',
  'DELETE /groups/{group}/offsets',
  'DELETE /topics/{topic}',
  'DELETE /v1/stream/{name+}',
  'POST /groups/{group}/offsets',
  'POST /session',
  'PUT /tables/{table}',
  'PUT /topics/{topic}',
  'createStream',
  'createTable',
  'deleteStream',
  'describeJobs',
  'describeStream',
  'discardJobs',
  'clearJobs',
  'removeFinishedJobs',
  'endLease',
  'fetchCheckpoint',
  'fetchTile',
  'getJobs',
  'grantLease',
  'heartbeatStreams',
  'listDeadLetters',
  'listJobs',
  'listStreams',
  'listTables',
  'lookup',
  'openDeadLetters',
  'openJobs',
  'protocol of zookeeper',
  'renewLease',
  'resetOrigin',
  'sqlClose',
  'sqlFetch',
  'watch',
]
