// A known load through each protocol. Each way to read has a topic of its own, so that a wrong count names its cause.
// The numbers differ, so that a mix-up changes a value. What a step leaves open stays open until the test ends.

import { on } from 'node:events'
import { Kafka, logLevel, type RequestEvent } from 'kafkajs'
import { Client as PostgresClient } from 'pg'
import { expect, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import type { Api } from '../../../../wire/kafka/codec/api.ts'
import { incrementalAlterConfigs } from '../../../../wire/kafka/messages/configs.ts'
import { fetch as kafkaFetch } from '../../../../wire/kafka/messages/records.ts'
import { shareFetch, shareGroupHeartbeat } from '../../../../wire/kafka/messages/share.ts'
import { ZooKeeperClient } from '../../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { RawClient } from '../../../support/kafka/raw-client.ts'
import {
  fetchLimits,
  groupResource,
  sessionOf,
  shareBeatOf,
  shareMemberId,
} from '../../../support/kafka/share-steps.ts'
import type { Decoded, Loose } from '../../../support/kafka/side.ts'
import { until } from '../../../support/until.ts'
import { batchRecords, type Clients } from './clients.ts'

export const steps: readonly ((clients: Clients) => Promise<void>)[] = [
  sdkReaders,
  sdkGroups,
  sdkQueues,
  http,
  events,
  kafkaJs,
  streams,
  tables,
  jobs,
  verifiable,
  sql,
  zookeeper,
  // Last, because its share consumer sends no more heartbeats.
  kafkaSessions,
]

const ignore = (): void => {}

async function sdkReaders(clients: Clients): Promise<void> {
  const reads = {
    'sdk-whole': { until: 'end' },
    'sdk-middle': { from: 700, until: 1150 },
    'sdk-filter': { until: 'end', key: 'k1' },
  } as const
  for (const [topic, options] of Object.entries(reads)) {
    await clients.fill(topic)
    clients.read.add(topic, (await Array.fromAsync(clients.sdk().read(topic, options))).length)
  }
  await clients.sdk().admin().createTopic('sdk-idle', { partitions: 4 })
  await expect(clients.sdk().admin().createTopic('sdk-idle')).rejects.toThrow('sdk-idle')

  await using producer = clients.sdk().producer()
  for (const _ of ['first', 'duplicate'])
    await producer.send('sdk-retried', { value: 'once' }, { idempotencyKey: 'a' })
  clients.wrote('sdk-retried', 1)
  clients.wrote('__idempotency', 1)
}

/** `live` has read everything, `behind` lags by 17 records, and a trim has deleted 6 that `late` has not read. */
async function sdkGroups(clients: Clients): Promise<void> {
  const client = clients.sdk()
  const topics = await clients.fill('sdk-group', 40)
  const options = { topics, autoOffsetReset: 'earliest', autoCommit: false } as const
  const consumer = client.consumer({ groupId: 'live', stalledAfterMs: 600_000, ...options })
  const records = consumer[Symbol.asyncIterator]()
  for (let offset = 0; offset < 40; offset++) {
    const record = await nextOf(records)
    clients.read.add(topics)
    if (offset === 9) await consumer.commit(record)
    if (offset === 39) await client.transaction(tx => tx.commit(record))
  }
  clients.commits.add('live', 2)

  await clients.fill('sdk-trimmed', 30)
  for (const [group, offset] of Object.entries({ behind: 13, late: 4 })) {
    const offsets = [{ topic: 'sdk-trimmed', partition: 0, offset }]
    await clients.http(`/groups/${group}/offsets`, post({ offsets }))
    clients.commits.add(group)
  }
  await client.admin().deleteRecords('sdk-trimmed', 0, 10)
}

/**
 * Of 12 records, `workers` retries 1 and rejects 2, and `droppers` rejects 3 without a dead letter. `holders` holds 5
 * records, and a trim has deleted 4 of 11 that `absent` has not finished.
 */
async function sdkQueues(clients: Clients): Promise<void> {
  const open = (group: string, topics: string, deadLetter: string | false = false) =>
    clients.sdk().queue({ group, topics, deadLetter, autoOffsetReset: 'earliest', onError: ignore })
  const work = async (group: string, rejected: number, deadLetter: string | false) => {
    const topic = await clients.fill(`queue-${group}`, 12)
    let finished = 0
    for await (const record of open(group, topic, deadLetter)) {
      clients.read.add(topic)
      if (deadLetter && record.offset === 11 && record.deliveryCount === 1) {
        await record.nack()
        continue
      }
      await (record.offset < rejected ? record.reject(new Error('invalid')) : record.ack())
      if (record.offset < rejected && deadLetter) clients.wrote(deadLetter, 1)
      if (++finished === 12) break
    }
  }
  await work('workers', 2, 'dead')
  await work('droppers', 3, false)

  const held = open('holders', await clients.fill('queue-holders', 5))[Symbol.asyncIterator]()
  for (let n = 0; n < 5; n++) clients.read.add((await nextOf(held)).topic)

  for await (const record of open('absent', await clients.fill('queue-absent', 1))) {
    clients.read.add(record.topic)
    await record.ack()
    break
  }
  await clients.fill('queue-absent', 11)
  await clients.sdk().admin().deleteRecords('queue-absent', 0, 5)
}

async function http(clients: Clients): Promise<void> {
  const records = Array.from({ length: 7 }, (_, value) => ({ value }))
  await clients.http('/topics/http-posted/records', post(records))
  clients.wrote('http-posted', 7)
  for (const [topic, query] of [
    ['http-pages', 'max=100'],
    ['http-filter', 'max=100&key=k2'],
  ] as const) {
    await clients.fill(topic)
    for (let from = 0; from < batchRecords; ) {
      const response = await clients.http(`/topics/${topic}/records?from=${from}&${query}`)
      const page = (await response.json()) as { next: number; records: unknown[] }
      clients.read.add(topic, page.records.length)
      from = page.next
    }
  }
}

/** Server-sent events and CloudEvents. */
async function events(clients: Clients): Promise<void> {
  await clients.fill('sse')
  const headers = { accept: 'text/event-stream' }
  const { body } = await clients.http('/topics/sse/records?from=250', { headers })
  let text = ''
  for await (const chunk of (body as ReadableStream<Uint8Array<ArrayBuffer>>).pipeThrough(
    new TextDecoderStream(),
  )) {
    text += chunk
    if (text.includes(`"offset":${batchRecords - 1},`)) break
  }
  clients.read.add('sse', text.split('"offset":').length - 1)

  await clients.fill('cloud-events')
  const url = `ws://127.0.0.1:${clients.node().port}/topics/cloud-events/events?from=20`
  const socket = new WebSocket(url, 'cloudevents.json')
  for await (const [data] of on(socket, 'message')) {
    const event = JSON.parse(String(data)) as { type: string; data?: { n: number } }
    if (event.type === 'logloom.record') clients.read.add('cloud-events')
    if (String(data).includes(`:${999 + batchRecords}}`)) break
  }
  socket.close(4001)
}

/** A group that commits once and leaves, a queue that skips an aborted transaction, and one that stays open. */
async function kafkaJs(clients: Clients): Promise<void> {
  const brokers = [`127.0.0.1:${clients.node().port}`]
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING })
  const count = ({ payload }: RequestEvent): void =>
    clients.kafkaRequests.add(payload.apiName.replace('GroupCoordinator', 'FindCoordinator'))
  const producer = kafka.producer({ transactionalId: 'open', transactionTimeout: 600_000 })
  producer.on(producer.events.REQUEST, count)
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  const send = async (topic: string, length: number) => {
    await clients.sdk().admin().createTopic(topic, { ifNotExists: true })
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: Array.from({ length }, () => ({ value: 'kafka' })) })
    clients.wrote(topic, length)
    return transaction
  }
  await (await send('kafka-group', 23)).commit()
  await (await send('kafka-aborted', 6)).abort()
  await (await send('kafka-aborted', 2)).commit()
  await send('kafka-open', 9)
  const options = { topics: 'kafka-aborted', autoOffsetReset: 'earliest' } as const
  for await (const record of clients.sdk().queue({ group: 'skippers', ...options })) {
    clients.read.add(record.topic)
    await record.ack()
    if (record.offset === 7) break
  }

  const consumer = kafka.consumer({ groupId: 'kafka', maxWaitTimeInMs: 100 })
  consumer.on(consumer.events.REQUEST, count)
  await consumer.subscribe({ topic: 'kafka-group', fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async () => clients.read.add('kafka-group'),
  })
  await until(() => clients.read.counts['kafka-group'] === 23)
  await consumer.commitOffsets([{ topic: 'kafka-group', partition: 0, offset: '15' }])
  clients.commits.add('kafka')
  await consumer.disconnect()
}

/** A fetch session of two partitions that starts inside a batch, and a share consumer that holds 8 records. */
async function kafkaSessions(clients: Clients): Promise<void> {
  const raw = await RawClient.open(`127.0.0.1:${clients.node().port}`, 60_000)
  onTestFinished(() => raw.close())
  const send = async <Q, R>(api: Api<Q, R>, version: number, request: Loose<Q>) => {
    clients.kafkaRequests.add(api.name)
    return ((await raw.send(api, version, request)) as { answer: Decoded<R> }).answer
  }
  await clients.sdk().admin().createTopic('kafka-middle', { partitions: 2 })
  const name = await clients.fill('kafka-middle')
  const partitions = [900, 0].map((fetchOffset, index) => ({ index, fetchOffset, maxBytes: 1e6 }))
  const limits = { maxWaitMs: 30_000, minBytes: 1, maxBytes: 1e6 }
  const session = { replicaId: -1, sessionId: 0, sessionEpoch: 0 }
  const { topics } = await send(kafkaFetch, 11, {
    ...limits,
    ...session,
    topics: [{ name, partitions }],
  })
  clients.read.add(name, (topics[0]?.partitions[0]?.highWatermark ?? 0) - 900)

  const [groupId, memberId] = ['sharers', shareMemberId(1)]
  const shared = await clients.fill('kafka-share', 8)
  const configs = [
    { name: 'share.auto.offset.reset', operation: 0, value: 'earliest' },
    { name: 'share.record.lock.duration.ms', operation: 0, value: '60000' },
  ]
  await send(incrementalAlterConfigs, 1, { resources: [{ ...groupResource(groupId), configs }] })
  const topicId = await until(async () => {
    const beat = shareBeatOf(groupId, memberId, 0, [shared])
    return (await send(shareGroupHeartbeat, 1, beat)).assignment?.topics[0]?.topicId
  })
  const topic = { name: shared, topicId }
  const request = { ...fetchLimits, ...limits, ...sessionOf({ groupId, memberId, topic }, 0) }
  const acquired = (await send(shareFetch, 1, request)).topics[0]?.partitions[0]?.acquiredRecords
  for (const { firstOffset, lastOffset } of acquired ?? [])
    clients.read.add(shared, lastOffset - firstOffset + 1)
}

/** Two streams stay, and one expires. */
async function streams(clients: Clients): Promise<void> {
  await clients.http('/v1/stream/http', { ...post([1, 2, 3, 4]), method: 'PUT' })
  clients.wrote('/', 4)
  clients.read.add('/', ((await (await clients.http('/v1/stream/http')).json()) as []).length)
  const stream = clients.sdk().stream('sdk')
  await stream.create()
  await stream.append('value')
  clients.wrote('/', 1)
  await stream.close()
  clients.read.add('/', (await Array.fromAsync(stream.read())).length)
  await clients.sdk().stream('expiring').create({ ttlMs: 1000 })
}

/** Three rows of 7 bytes stay, and two expire. One watch and one lease stay open. */
async function tables(clients: Clients): Promise<void> {
  const client = clients.sdk()
  await client.admin().createTable('rows')
  const table = client.table('rows')
  for (const key of ['k1', 'k2', 'k3', 'e1', 'e2']) {
    await table.put(key, 'value', key.startsWith('e') ? { ttlMs: 100 } : {})
    clients.wrote('rows', 1)
  }
  await expect(table.put('k1', 'again', { ifRevision: null })).rejects.toThrow('rows')
  await clients.http('/tables/rows/rows/k2')
  clients.read.add('rows')
  clients.read.add('rows', (await Array.fromAsync(table.list({ prefix: 'k' }))).length)
  const watch = await nextOf(table.watch({ prefix: 'k' })[Symbol.asyncIterator]())
  clients.read.add('rows', watch.rows.size)
  await client.lease({ ttlMs: 600_000 })
}

/** In `jobs`, which is paused, 2 are scheduled, 3 wait and 1 has failed. One job was deleted with its topic. */
async function jobs(clients: Clients): Promise<void> {
  const queue = clients.sdk().jobs('jobs')
  await queue.add('fails')
  const working = queue.work(job => job.reject(new Error('invalid')), { onError: ignore })
  await until(async () => (await queue.counts()).failed === 1)
  await queue.close()
  await working
  clients.read.add('jobs')
  clients.wrote('jobs.failed', 1)
  const adding = clients.sdk().jobs('jobs')
  for (const delayMs of [0, 0, 200, 3_600_000, 3_600_000]) await adding.add('job', { delayMs })
  await until(async () => (await adding.counts()).waiting === 3)
  for (let n = 0; n < 4; n++) clients.wrote('jobs', 1)
  await adding.pause()
  await clients.sdk().jobs('deleted').add('job', { delayMs: 3_600_000 })
  await clients.sdk().admin().deleteTopic('deleted')
}

async function verifiable(clients: Clients): Promise<void> {
  await clients
    .sdk()
    .admin()
    .createTopic('audit', { config: { 'logloom.verifiable': 'true' } })
  await clients.fill('audit', 19)
}

/** Two statements succeed, one over PostgreSQL's protocol and one over the SDK's, and one fails. */
async function sql(clients: Clients): Promise<void> {
  await clients.fill('sql', 60)
  const query = 'SELECT count(n) AS records FROM sql'
  const { port } = clients.node()
  const postgres = new PostgresClient({ host: '127.0.0.1', port, user: 'test' })
  await postgres.connect()
  clients.read.add('sql', Number((await postgres.query(query)).rows[0].records))
  await postgres.end()
  clients.read.add('sql', Number((await clients.sdk().sql(query)).rows[0]?.['records']))
  await expect(clients.sdk().sql("SELECT error('invalid')")).rejects.toThrow('invalid')
}

/** Three znodes, of which one is ephemeral. Of two watches, one has fired. */
async function zookeeper(clients: Clients): Promise<void> {
  const port = clients.node().zookeeperPort
  const client = await ZooKeeperClient.connect({ port, timeoutMs: 600_000, pings: false })
  onTestFinished(() => client.disconnect())
  for (const path of ['/a', '/b']) await client.call(op.create(path, 'data'))
  await client.call(op.create('/e', 'data', { mode: createModes.ephemeral }))
  for (const path of ['/a', '/b']) await client.call(op.getData(path, true))
  await client.call(op.setData('/a', 'next'))
  expect(await client.send(op.delete('/missing'))).toMatchObject({ error: 'NoNode' })
  expect(client.events).toEqual(['NodeDataChanged /a'])
}

/** Unlike a loop, it leaves the iterator open. */
async function nextOf<T>(iterator: AsyncIterator<T>): Promise<T> {
  const next = await iterator.next()
  if (next.done === true) throw new Error('the iterator has ended')
  return next.value
}

function post(body: unknown): RequestInit {
  const headers = { 'content-type': 'application/json' }
  return { method: 'POST', headers, body: JSON.stringify(body) }
}
