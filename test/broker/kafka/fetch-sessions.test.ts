// Fetch sessions (KIP-227): incremental requests and responses, their errors, and the bounds of the cache.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { connect } from '../../../client/index.ts'
import { saslAuthenticate, saslHandshake } from '../../../wire/kafka/messages/security.ts'
import { deleteRecords, deleteTopics } from '../../../wire/kafka/messages/topics.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import type { Side } from '../../support/kafka/side.ts'
import { begin, end, makeTopic, transactional, write } from '../../support/kafka/steps.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { type FetchOptions, fetchFrom, fromStart, SessionClient } from './raw-fetch.ts'
import { type KafkaTestBroker, startKafkaBroker } from './start-kafka-broker.ts'

const longWait = { maxWaitMs: 60_000 }
const one = { count: 1 }

let server: KafkaTestBroker
let writer: Side

beforeAll(async () => {
  server = await startKafkaBroker()
  writer = sideOf(server)
})

afterAll(async () => {
  writer.close()
  await server.close()
})

function connectTo(broker: KafkaTestBroker): Side {
  const side = sideOf(broker)
  onTestFinished(() => side.close())
  return side
}

/** A session for the three partitions of a new topic. */
async function open(name: string, options: FetchOptions = {}) {
  const topic = await makeTopic(writer, name, 3)
  const session = new SessionClient(connectTo(server), topic, options)
  const { partitions, sessionId } = await session.fetch(fromStart(3))
  expect(sessionId).toBeGreaterThan(0)
  expect(Object.keys(partitions)).toHaveLength(3)
  return { topic, session, append: (index: number) => write(writer, { ...topic, index }, one) }
}

describe.each([7, 12, 18])('a session of version %i', version => {
  it('lists only partitions with news, and repeats records until the offset advances', async () => {
    const { append, session } = await open(`news${version}`, { version })
    expect((await session.fetch()).partitions).toEqual({})
    const waiting = session.fetch({}, longWait)
    await append(1)
    const news = { 1: { errorCode: 0, start: 0, stable: 1, end: 1, offsets: [0], next: 1 } }
    expect((await waiting).partitions).toEqual(news)
    expect((await session.fetch()).partitions).toEqual(news)
    expect((await session.fetch({ 1: 1 })).partitions).toEqual({})
  })

  it('forgets partitions, and ends with the last one', async () => {
    const { append, session, topic } = await open(`forget${version}`, { version })
    const forget = (...partitions: number[]) => ({ forgottenTopics: [{ ...topic, partitions }] })
    await append(0)
    expect((await session.fetch({}, forget(0))).partitions).toEqual({})
    expect((await session.fetch({ 0: 0 })).partitions[0]?.offsets).toEqual([0])
    expect(await session.fetch({}, { ...forget(0, 1, 2), ...longWait })).toEqual({
      errorCode: 0,
      sessionId: 0,
      partitions: {},
    })
  })

  it('reports a deleted topic, and follows a recreated one only by name', async () => {
    const { append, session, topic } = await open(`deleted${version}`, { version })
    const waiting = session.fetch({}, longWait)
    await writer.request(deleteTopics, { names: [topic.name], timeoutMs: 5000 }, 5)
    const { unknownTopicId, unknownTopicOrPartition } = kafkaError
    const errorCode = version >= 13 ? unknownTopicId : unknownTopicOrPartition
    expect((await waiting).partitions[2]).toMatchObject({ errorCode })
    await makeTopic(writer, `deleted${version}`, 3)
    await append(2)
    expect((await session.fetch()).partitions[2]).toMatchObject(
      version >= 13 ? { errorCode } : { errorCode: 0, offsets: [0] },
    )
  })
})

describe('a session', () => {
  it('rejects a wrong epoch or version, and is unknown once closed', async () => {
    const { session, topic } = await open('epochs')
    const codeOf = async (options: FetchOptions): Promise<number> =>
      (await fetchFrom(writer, topic, {}, { sessionId: session.sessionId, ...options })).errorCode
    expect(await codeOf({ sessionEpoch: 2 })).toBe(kafkaError.invalidFetchSessionEpoch)
    expect(await codeOf({ sessionEpoch: 1, version: 13 })).toBe(kafkaError.fetchSessionTopicIdError)
    expect(await codeOf({ sessionEpoch: 1 })).toBe(0)
    expect(await codeOf({ sessionEpoch: 1 })).toBe(kafkaError.invalidFetchSessionEpoch)
    expect(await codeOf({ sessionEpoch: -1, ...longWait })).toBe(0)
    expect(await codeOf({ sessionEpoch: 2 })).toBe(kafkaError.fetchSessionIdNotFound)
  })

  it('ends its long poll for a request that closes it, but not for another fetch', async () => {
    const { append, session, topic } = await open('closing')
    const { sessionId, side } = session
    const [first, second] = [session.fetch({}, longWait), session.fetch({ 0: 1 }, longWait)]
    await append(0)
    expect((await first).partitions[0]?.offsets).toEqual([0])
    const closing = fetchFrom(side, topic, {}, { sessionId, topics: [] })
    expect(await second).toEqual({ errorCode: 0, sessionId, partitions: {} })
    expect((await closing).errorCode).toBe(0)
    const later = fetchFrom(side, topic, { 1: 0 }, longWait)
    await append(1)
    expect((await later).partitions[1]?.offsets).toEqual([0])
  })

  it('serves the partitions in turn if the limit allows only one batch', async () => {
    const { append, session } = await open('turns', { maxBytes: batchOf(one).length })
    for (const index of [0, 0, 1, 1, 2, 2]) await append(index)
    const order: string[] = []
    let advanced = {}
    for (let i = 0; i < 6; i++) {
      const { partitions } = await session.fetch(advanced)
      const served = Object.entries(partitions).filter(([, { next }]) => next !== undefined)
      advanced = Object.fromEntries(served.map(([index, { next }]) => [index, next]))
      order.push(...served.map(([index]) => index))
    }
    expect(order.join('')).toBe('012012')
  })

  it('reports trims', async () => {
    const { append, session, topic } = await open('trims')
    for (const index of [0, 1]) await append(index)
    await session.fetch({ 0: 1 })
    const partitions = [0, 1].map(index => ({ index, offset: 1 }))
    await writer.request(deleteRecords, { topics: [{ ...topic, partitions }], timeoutMs: 5000 }, 2)
    expect((await session.fetch()).partitions).toMatchObject({
      0: { errorCode: 0, start: 1 },
      1: { errorCode: kafkaError.offsetOutOfRange },
    })
  })

  it('delivers a transaction once it commits', async () => {
    const { session, topic } = await open('stable', { isolationLevel: 1 })
    const producer = await transactional(writer)
    await begin(writer, producer, { ...topic, index: 0 })
    const batch = { ...one, ...producer, baseSequence: 0, attributes: 16 }
    await write(writer, { ...topic, index: 0 }, batch, producer.transactionalId)
    expect((await session.fetch()).partitions).toMatchObject({
      0: { stable: 0, end: 1, offsets: [] },
    })
    const waiting = session.fetch({}, longWait)
    await end(writer, producer, true)
    expect((await waiting).partitions[0]?.offsets).toEqual([0])
  })

  it('continues on another connection with what it has missed', async () => {
    const { append, session } = await open('reconnect')
    session.side.close()
    await append(2)
    await append(2)
    session.side = connectTo(server)
    const { partitions } = await session.fetch()
    expect(Object.keys(partitions)).toEqual(['2'])
    expect(partitions[2]?.offsets).toEqual([0, 1])
  })

  it('belongs to its principal, and reports a revoked permission', async () => {
    const data = temporaryDirectory()
    const secured = await startKafkaBroker({ data, authentication: 'required' })
    onTestFinished(() => secured.close())
    const token = readFileSync(join(data, 'admin.token'), 'utf8').trim()
    const authenticated = async (secret: string): Promise<Side> => {
      const side = connectTo(secured)
      await side.request(saslHandshake, { mechanism: 'PLAIN' }, 1)
      await side.request(saslAuthenticate, { authBytes: Buffer.from(`\0token\0${secret}`) }, 2)
      return side
    }
    const other = await authenticated(token)
    const topic = await makeTopic(other, 'secret')
    await using client = await connect(secured.broker.url, { token })
    const admin = client.admin()
    const principal = 'User:alice'
    const acl = { principal, resource: 'topic', name: topic.name, operation: 'read' } as const
    await admin.createAcls([acl])
    const alice = await authenticated((await admin.createToken({ principal })).token)
    const session = new SessionClient(alice, topic)
    const { sessionId } = await session.fetch({ 0: 0 })
    const continued = await fetchFrom(other, topic, {}, { sessionId, sessionEpoch: 1 })
    expect(continued.errorCode).toBe(kafkaError.fetchSessionIdNotFound)
    await fetchFrom(other, topic, {}, { sessionId, sessionEpoch: -1 })
    expect(await session.fetch()).toEqual({ errorCode: 0, sessionId, partitions: {} })
    await admin.deleteAcls(acl)
    const { partitions } = await session.fetch({}, longWait)
    expect(partitions[0]?.errorCode).toBe(kafkaError.topicAuthorizationFailed)
  })
})

it('a full cache evicts only unused sessions, and otherwise serves fetches without one', async () => {
  // Enough for 2,048 partitions.
  const small = await startKafkaBroker({ memoryBudgetBytes: 8 << 20 })
  onTestFinished(() => small.close())
  const topic = await makeTopic(connectTo(small), 'wide', 1000)
  const opened = async (): Promise<SessionClient> => {
    const session = new SessionClient(connectTo(small), topic)
    expect(Object.keys((await session.fetch(fromStart(1000))).partitions)).toHaveLength(1000)
    return session
  }
  const [first, second, third] = [await opened(), await opened(), await opened()]
  expect([first, second, third].map(({ sessionId }) => sessionId > 0)).toEqual([true, true, false])
  first.side.close()
  await expect.poll(async () => (await opened()).sessionId).toBeGreaterThan(0)
  expect((await second.fetch()).errorCode).toBe(0)
  const metrics = await (await fetch(`http://127.0.0.1:${small.broker.port}/metrics`)).text()
  expect(metrics).toMatch(/^logloom_kafka_fetch_sessions\S* 2$/m)
  expect(metrics).toMatch(/^logloom_kafka_fetch_session_partitions\S* 2000$/m)
  expect(metrics).toMatch(/^logloom_kafka_fetch_session_evictions_total\S* 1$/m)
})
