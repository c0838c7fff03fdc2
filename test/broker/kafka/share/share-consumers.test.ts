// ShareGroupHeartbeat, ShareFetch and ShareAcknowledge on one broker. The compatibility table covers batch formats,
// compaction and lost records.

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { detachFromCache } from '../../../../broker/core/engine/read/reader.ts'
import { kafkaError } from '../../../../broker/kafka/errors.ts'
import type { AckTopics } from '../../../../broker/kafka/share/acks.ts'
import { ShareWaiter } from '../../../../broker/service/share/share-waiters.ts'
import { type Client, connect, type JobLimit } from '../../../../client/index.ts'
import { apiVersions } from '../../../../wire/kafka/messages/cluster.ts'
import {
  accept,
  acks,
  acquiredIn,
  type Fetched,
  partitionsOf,
  RawShareConsumer,
  reject,
  release,
  renew,
} from '../../../support/broker/kafka/share/raw-share-consumer.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { describeBatches, someTime } from '../../../support/kafka/batches.ts'
import type { Topic } from '../../../support/kafka/side.ts'
import * as steps from '../../../support/kafka/steps.ts'
import { until } from '../../../support/until.ts'
import { type KafkaTestBroker, startKafkaBroker } from '../start-kafka-broker.ts'

const recordLimit = { acquireMode: 1 }
/** Longer than a test may take, so that a fetch that is not woken fails it. */
const long = { maxWaitMs: 120_000 }
const close = { sessionEpoch: -1 }

let listener: KafkaTestBroker
let client: Client
let groups = 0

beforeAll(async () => {
  listener = await startKafkaBroker({
    groupInitialRebalanceDelayMs: 0,
    fetchWaitMsMax: long.maxWaitMs,
  })
  client = await connect(listener.broker.url)
})

afterAll(async () => {
  await client.close()
  await listener.close()
})

/** A new topic, and a group that starts at its beginning unless `config` says otherwise. */
async function setUp({ config = {}, partitions = 1 } = {}) {
  const group = `group-${++groups}`
  const side = sideOf(listener, { own: group })
  onTestFinished(() => side.close())
  const topic = await steps.makeTopic(side, 'jobs', partitions)
  const { broker } = listener.broker
  await broker.propose({
    type: 'alterGroupConfig',
    group,
    config: { 'share.auto.offset.reset': 'earliest', ...config },
    remove: [],
  })
  return {
    broker,
    group,
    side,
    topic,
    write: (count: number, index = 0) => steps.write(side, { ...topic, index }, { count }),
    join: async (topics: readonly Pick<Topic, 'name'>[] = [topic]) => {
      const consumer = new RawShareConsumer(side.other(), group)
      expect(await consumer.heartbeat(topics)).toMatchObject({ errorCode: 0 })
      return consumer
    },
    describePartition: async () => (await client.admin().describeShareGroup(group)).partitions[0],
  }
}

const errorsIn = (response: Fetched): number[] => partitionsOf(response).map(p => p.errorCode)

describe('heartbeats', () => {
  it('are advertised with the feature share.version', async () => {
    const { side } = await setUp()
    const request = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }
    const { finalizedFeatures } = await side.request(apiVersions, request, 4)
    expect(finalizedFeatures).toContainEqual(expect.objectContaining({ name: 'share.version' }))
  })

  it('assign all partitions, and follow added, deleted and recreated topics', async () => {
    const { join, side, topic } = await setUp()
    const later = { name: `${side.own}-later` }
    const consumer = await join([topic, later])
    const assigned = async () => (await consumer.heartbeat()).assignment?.topics
    expect(await assigned()).toBeUndefined()
    await client.admin().createPartitions(topic.name, 2)
    const { topicId } = await steps.makeTopic(side, 'later')
    const second = { topicId, partitions: [0] }
    expect(await assigned()).toEqual([{ topicId: topic.topicId, partitions: [0, 1] }, second])
    await steps.write(side, { ...topic, index: 1 })
    await steps.write(side, { ...later, index: 0 })
    expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-0#1', '1:0-0#1'])

    await client.admin().deleteTopic(topic.name)
    const { unknownTopicId } = kafkaError
    expect(errorsIn(await consumer.fetch())).toEqual([unknownTopicId, unknownTopicId])
    expect(await consumer.acknowledge(acks(topic, 0, 0, accept))).toEqual([unknownTopicId])
    const recreated = await steps.makeTopic(side, 'jobs')
    await steps.write(side, { ...recreated, index: 0 }, { count: 2 })
    expect(await assigned()).toEqual([{ topicId: recreated.topicId, partitions: [0] }, second])
    expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-1#1'])
  })

  it('repeat an assignment whose response was lost, and fence other epochs', async () => {
    const { join, topic } = await setUp()
    const consumer = await join()
    const first = consumer.memberEpoch
    await client.admin().createPartitions(topic.name, 2)
    const changed = await consumer.heartbeat()
    consumer.memberEpoch = first
    expect(await consumer.heartbeat()).toEqual(changed)
    consumer.memberEpoch++
    expect(await consumer.heartbeat()).toMatchObject({ errorCode: kafkaError.fencedMemberEpoch })
  })

  it('are rejected after the member has left', async () => {
    const consumer = await (await setUp()).join()
    consumer.memberEpoch = -1
    expect(await consumer.heartbeat()).toMatchObject({ errorCode: 0, memberEpoch: -1 })
    consumer.memberEpoch = 1
    expect(await consumer.heartbeat()).toMatchObject({ errorCode: kafkaError.unknownMemberId })
  })

  it('end with the session timeout', async () => {
    const config = { 'share.session.timeout.ms': '2', 'share.heartbeat.interval.ms': '1' }
    const consumer = await (await setUp({ config })).join()
    await until(async () => {
      const { connections } = await client.admin().listConnections()
      return connections.every(({ memberships }) => memberships === 0)
    })
    expect(await consumer.heartbeat()).toMatchObject({ errorCode: kafkaError.unknownMemberId })
  })

  it('are rejected for a consumer group', async () => {
    const { group, side, topic } = await setUp()
    await client.admin().resetOffsets(group, { to: 0, topics: [topic.name] })
    const response = await new RawShareConsumer(side, group).heartbeat([topic])
    expect(response.errorCode).toBe(kafkaError.groupIdNotFound)
  })
})

describe('fetches', () => {
  it('start at the end by default, and wait without writing to the log', async () => {
    const { broker, join, write } = await setUp({ config: { 'share.auto.offset.reset': 'latest' } })
    await write(3)
    const consumer = await join()
    expect(acquiredIn(await consumer.fetch())).toEqual([])
    const { usedAt } = broker.shareGroup(consumer.groupId) ?? {}
    expect(await consumer.fetch({ maxWaitMs: 30 })).toMatchObject({ errorCode: 0, topics: [] })
    await consumer.heartbeat()
    expect(broker.shareGroup(consumer.groupId)?.usedAt).toBe(usedAt)
    const waiting = consumer.fetch(long)
    await write(2)
    expect(acquiredIn(await waiting)).toEqual(['0:3-4#1'])
  })

  it('start at a time with by_duration', async () => {
    const config = { 'share.auto.offset.reset': 'by_duration:PT1H' }
    const { join, side, topic } = await setUp({ config })
    for (const time of [someTime, Date.now()])
      await steps.write(side, { ...topic, index: 0 }, { count: 2, time })
    expect(acquiredIn(await (await join()).fetch())).toEqual(['0:2-3#1'])
  })

  it('exceed maxRecords only to end a batch, and never the lock limit', async () => {
    const { join, write } = await setUp({ config: { 'share.partition.max.record.locks': '100' } })
    for (const count of [10, 10, 200]) await write(count)
    const [a, b] = [await join(), await join()]
    expect(acquiredIn(await a.fetch({ maxRecords: 3, ...recordLimit }))).toEqual(['0:0-2#1'])
    expect(acquiredIn(await b.fetch({ maxRecords: 9 }))).toEqual(['0:3-19#1'])
    expect(acquiredIn(await a.fetch())).toEqual(['0:20-99#1'])
    expect(acquiredIn(await b.fetch())).toEqual([])
  })

  it('exceed maxBytes only with their first batch', async () => {
    const { join, write } = await setUp({ partitions: 3 })
    for (const index of [0, 1, 2]) await write(1, index)
    const consumer = await join()
    expect(acquiredIn(await consumer.fetch({ maxBytes: 0 }))).toEqual([])
    const [first] = partitionsOf(await consumer.fetch({ maxBytes: 1 }))
    const records = first?.records as unknown as Uint8Array
    expect(describeBatches(records)).toMatchObject([{ isCrcRight: true }])
    expect(acquiredIn(await consumer.fetch({ maxBytes: records.length * 1.5 }))).toHaveLength(1)
    expect(acquiredIn(await consumer.fetch())).toHaveLength(1)
  })

  it('return a record of 10 MiB', async () => {
    const { join, topic } = await setUp()
    const bytes = 10 << 20
    await client.admin().alterTopic(topic.name, { 'max.message.bytes': String(2 * bytes) })
    const producer = client.producer()
    await producer.send(topic.name, { value: Buffer.alloc(bytes) })
    await producer.close()
    const response = await (await join()).fetch(long)
    expect(acquiredIn(response)).toEqual(['0:0-0#1'])
    expect(partitionsOf(response)[0]?.records?.length).toBeGreaterThan(bytes)
  })

  it('take from many partitions at once, but only from those of their session', async () => {
    const { join, topic, write } = await setUp({ partitions: 40 })
    await Promise.all(Array.from({ length: 40 }, (_, index) => write(1, index)))
    const consumer = await join()
    const forgottenTopics = [{ topicId: topic.topicId, partitions: [7] }]
    expect(acquiredIn(await consumer.fetch({ forgottenTopics }))).toHaveLength(39)
    expect(acquiredIn(await (await join()).fetch())).toEqual(['7:0-0#1'])
  })

  it('leave a share of the partitions to the other members, and serve each in turn', async () => {
    const { join, write } = await setUp({ partitions: 4 })
    for (const index of [0, 1, 2, 3]) await write(3, index)
    const [a, b] = [await join(), await join()]
    const turns: string[] = []
    while (turns.length < 4)
      turns.push(...acquiredIn(await a.fetch({ maxRecords: 1, ...recordLimit })))
    expect(turns.sort()).toEqual(['0:0-0#1', '1:0-0#1', '2:0-0#1', '3:0-0#1'])
    expect(acquiredIn(await a.fetch())).toHaveLength(2)
    expect(acquiredIn(await b.fetch())).toHaveLength(2)
  })

  it('wait for open transactions, and skip aborted and deleted records', async () => {
    const { describePartition, join, side, topic, write } = await setUp()
    const producer = await steps.transactional(side)
    const partition = { ...topic, index: 0 }
    await write(4)
    await client.admin().deleteRecords(topic.name, 0, 3)
    await steps.begin(side, producer, partition)
    const batch = { ...producer, attributes: 16, count: 2 }
    await steps.write(side, partition, batch, producer.transactionalId)
    await write(1)
    const consumer = await join()
    expect(acquiredIn(await consumer.fetch())).toEqual(['0:3-3#1'])
    const waiting = consumer.fetch({ ...long, maxRecords: 2, topics: acks(topic, 3, 3, accept) })
    await steps.end(side, producer, false)
    expect(acquiredIn(await waiting)).toEqual(['0:6-6#1'])
    expect(await describePartition()).toMatchObject({ startOffset: 6, held: 1 })
  })
})

describe('acknowledgments', () => {
  it('accept, release and reject, and a record is archived at the delivery limit', async () => {
    const config = { 'share.delivery.count.limit': '2' }
    const { describePartition, join, topic, write } = await setUp({ config })
    await write(3)
    const consumer = await join()
    await consumer.fetch()
    const topics = acks(topic, 0, 2, accept, release, reject)
    expect(acquiredIn(await consumer.fetch({ ...long, topics }))).toEqual(['0:1-1#2'])
    expect(await consumer.acknowledge(acks(topic, 1, 1, release))).toEqual([0])
    expect(await describePartition()).toMatchObject({ acknowledged: 1, archived: 2, lag: 0 })
  })

  it('do not archive a whole batch for one record: each has its last delivery alone', async () => {
    const config = { 'share.delivery.count.limit': '3' }
    const { join, topic, write } = await setUp({ config, partitions: 2 })
    await write(2)
    const consumer = await join()
    for (const count of [1, 2]) {
      expect(acquiredIn(await consumer.fetch())).toEqual([`0:0-1#${count}`])
      await consumer.acknowledge(acks(topic, 0, 1, release))
    }
    for (const index of [0, 1]) await write(1, index)
    const responses: (readonly string[])[] = []
    while (responses.flat().length < 4) responses.push(acquiredIn(await consumer.fetch(long)))
    expect(responses).toEqual(expect.arrayContaining([['0:0-0#3'], ['0:1-1#3']]))
  })

  it('take effect for a partition only if all are valid', async () => {
    const { describePartition, join, topic, write } = await setUp({ partitions: 2 })
    await write(4)
    const [a, b] = [await join(), await join()]
    await a.fetch({ maxRecords: 2, ...recordLimit })
    await b.fetch()
    const { invalidRecordState, invalidRequest, unknownTopicOrPartition } = kafkaError
    for (const [topics, code] of [
      [acks(topic, 0, 2, accept), invalidRecordState],
      [acks(topic, 0, 2 ** 50, accept), invalidRecordState],
      [acks(topic, 0, 4, accept), invalidRequest],
      [acks(topic, 1, 0, accept), invalidRequest],
      [acks(topic, 0, 0, accept, accept), invalidRequest],
      [acks(topic, 0, 0), invalidRequest],
      [acks(topic, 0, 0, renew), invalidRequest],
      [acks(topic, 0, 0, 5), invalidRequest],
      [acks({ ...topic, index: 2 }, 0, 0, accept), unknownTopicOrPartition],
    ] as const)
      expect(await a.acknowledge(topics)).toEqual([code])
    expect(await describePartition()).toMatchObject({ held: 4 })
    await write(1, 1)
    await a.fetch()
    const both = [...acks(topic, 2, 2, accept), ...acks({ ...topic, index: 1 }, 0, 0, accept)]
    expect(await a.acknowledge(both)).toEqual([invalidRecordState, 0])
  })

  it('renew a lock, unless the group forbids it', async () => {
    const { broker, group, join, topic, write } = await setUp()
    const configure = (config: Record<string, string>) =>
      broker.propose({ type: 'alterGroupConfig', group, config, remove: [] })
    await write(1)
    const consumer = await join()
    expect((await consumer.fetch()).acquisitionLockTimeoutMs).toBe(30_000)
    await configure({ 'share.record.lock.duration.ms': '3600000' })
    const renewal = { isRenewAck: true, topics: acks(topic, 0, 0, renew) }
    const nothing = { maxBytes: 0, minBytes: 0, maxRecords: 0 }
    const renewed = await consumer.fetch({ ...renewal, ...nothing })
    expect(partitionsOf(renewed)).toMatchObject([{ acknowledgeErrorCode: 0 }])
    const [share] = broker.shareGroup(group)?.partitions.values() ?? []
    expect(share?.records.get(0)?.until).toBeGreaterThan(broker.now + 3_000_000)
    await configure({ 'share.renew.acknowledge.enable': 'false' })
    expect(await consumer.acknowledge([], renewal)).toEqual([kafkaError.invalidRecordState])
    expect((await consumer.fetch(renewal)).errorCode).toBe(kafkaError.invalidRequest)
  })

  it('fail once the lock has expired and another member has the record', async () => {
    const { broker, group, join, topic, write } = await setUp()
    await write(1)
    const [a, b] = [await join(), await join()]
    await a.fetch()
    const topicId = broker.topicByName(topic.name)?.id ?? -1
    const shortLock = [topicId, 0, 0, 1, renew, 1] as const
    const { memberId } = a
    await broker.propose({ type: 'acknowledgeRecords', group, memberId, acks: [shortLock] })
    expect(acquiredIn(await b.fetch(long))).toEqual(['0:0-0#2'])
    expect(await a.acknowledge(acks(topic, 0, 0, accept))).toEqual([kafkaError.invalidRecordState])
  })
})

describe('waiting consumers', () => {
  it('are not all woken for a record', async () => {
    const { join, write } = await setUp()
    const consumers = await Promise.all(Array.from({ length: 20 }, () => join()))
    for (const consumer of consumers) await consumer.fetch()
    const sleeps = vi.spyOn(ShareWaiter.prototype, 'sleep')
    onTestFinished(() => sleeps.mockRestore())
    const fetches = consumers.map(consumer =>
      consumer.fetch({ ...long, ...recordLimit, maxRecords: 1 }),
    )
    await until(() => sleeps.mock.calls.length >= consumers.length)
    await write(1)
    await Promise.race(fetches)
    expect(sleeps.mock.calls.length - consumers.length).toBeLessThanOrEqual(4)
    await write(consumers.length - 1)
    for (const fetched of await Promise.all(fetches)) expect(acquiredIn(fetched)).toHaveLength(1)
  })
})

describe('the limit of a job queue', () => {
  /** One consumer has all three records that the limit allows, of a batch of ten. Another waits in a fetch. */
  async function reachLimit(limit: JobLimit) {
    const { broker, group, join, topic, write } = await setUp()
    await client.admin().alterTopic(topic.name, { 'logloom.jobs': 'true' })
    const jobs = client.jobs(topic.name)
    await jobs.limit(limit)
    await write(10)
    const [first, second] = [await join(), await join()]
    expect(acquiredIn(await first.fetch())).toEqual(['0:0-2#1'])
    expect(acquiredIn(await second.fetch())).toEqual([])
    const polls = vi.spyOn(broker, 'onShareGroup')
    onTestFinished(() => polls.mockRestore())
    const waiting = second.fetch(long).then(acquiredIn)
    await until(() => polls.mock.calls.some(([name]) => name === group))
    return { first, jobs, topic, waiting }
  }

  it('bounds the locked records, and an ack wakes a waiting fetch', async () => {
    const { first, topic, waiting } = await reachLimit({ concurrency: 3 })
    await first.acknowledge(acks(topic, 0, 1, accept))
    expect(await waiting).toEqual(['0:3-4#1'])
  })

  it('bounds the rate despite acks, and the end of the period wakes a waiting fetch', async () => {
    const { first, jobs, topic, waiting } = await reachLimit({ rate: 3, perMs: 3_600_000 })
    await first.acknowledge(acks(topic, 0, 2, accept))
    expect(acquiredIn(await first.fetch())).toEqual([])
    await jobs.limit({ rate: 2, perMs: 100 })
    expect(await waiting).toEqual(['0:3-4#1'])
    expect(acquiredIn(await first.fetch(long))).toEqual(['0:5-6#1'])
  })
})

describe('share sessions', () => {
  it('check the epoch of each request', async () => {
    const { join, topic } = await setUp()
    const consumer = await join()
    const { invalidRequest, invalidShareSessionEpoch, shareSessionNotFound } = kafkaError
    const fetchAt = async (sessionEpoch: number, topics: AckTopics = []) =>
      (await consumer.fetch({ sessionEpoch, topics })).errorCode
    expect(await fetchAt(1)).toBe(shareSessionNotFound)
    expect(await fetchAt(-1)).toBe(shareSessionNotFound)
    expect(await fetchAt(0, acks(topic, 0, 0, accept))).toBe(invalidRequest)
    expect(await fetchAt(0)).toBe(0)
    expect(await fetchAt(2)).toBe(invalidShareSessionEpoch)
    expect(await consumer.acknowledge([], { sessionEpoch: 0 })).toBe(invalidShareSessionEpoch)
    expect(await consumer.acknowledge([], { sessionEpoch: 1 })).toEqual([])
    expect(await fetchAt(2)).toBe(0)
    expect(await fetchAt(-1)).toBe(0)
    expect(await fetchAt(3)).toBe(shareSessionNotFound)
  })

  it('release their records when they are closed or disconnected', async () => {
    const { join, topic, write } = await setUp()
    await write(3)
    const [a, b, c] = [await join(), await join(), await join()]
    await a.fetch()
    expect(await a.acknowledge(acks(topic, 1, 1, accept), close)).toEqual([0])
    expect(acquiredIn(await b.fetch())).toEqual(['0:0-0#2', '0:2-2#2'])
    b.side.close()
    expect(acquiredIn(await c.fetch(long))).toEqual(['0:0-0#3', '0:2-2#3'])
  })

  it('do not count a delivery if they are closed while its records are being read', async () => {
    const { broker, join, side, write } = await setUp()
    await write(2)
    const [a, b] = [await join(), await join()]
    const read = broker.read.bind(broker)
    vi.spyOn(broker, 'read').mockImplementationOnce(async (...args) => {
      a.side = side
      await a.acknowledge([], close)
      return detachFromCache(read(...args))
    })
    onTestFinished(() => void vi.restoreAllMocks())
    expect(acquiredIn(await a.fetch())).toEqual([])
    expect(acquiredIn(await b.fetch(long))).toEqual(['0:0-1#1'])
  })

  it('end a waiting fetch when they are closed on another connection', async () => {
    const { join, side, topic, write } = await setUp()
    await write(1)
    const consumer = await join()
    await consumer.fetch()
    const waiting = consumer.fetch({ ...long, topics: acks(topic, 0, 0, accept) })
    await until(
      async () => (await client.admin().describeShareGroup(side.own)).partitions[0]?.held === 0,
    )
    consumer.side = side
    expect(await consumer.acknowledge([], close)).toEqual([])
    expect(acquiredIn(await waiting)).toEqual([])
  })

  it('are limited per connection', async () => {
    const { group, side } = await setUp()
    const consumers = Array.from({ length: 101 }, () => new RawShareConsumer(side, group))
    const codes: number[] = []
    for (const each of consumers) codes.push((await each.fetch({ maxRecords: 0 })).errorCode)
    expect(codes.slice(99)).toEqual([0, kafkaError.shareSessionLimitReached])
    await consumers[0]?.acknowledge([], close)
    expect((await new RawShareConsumer(side, group).fetch({ maxRecords: 0 })).errorCode).toBe(0)
  })
})

describe('a queue with SDK workers', () => {
  it('gives each record to one member, and counts deliveries across both kinds', async () => {
    const { group, join, topic, write } = await setUp()
    await write(3)
    const consumer = await join()
    await consumer.fetch({ maxRecords: 2, ...recordLimit })
    await consumer.acknowledge(acks(topic, 0, 0, release))
    const queue = client.queue({ group, topics: topic.name, maxRecords: 2 })
    const seen: [number, number][] = []
    for await (const job of queue) {
      seen.push([job.offset, job.deliveryCount])
      await (job.offset === 0 ? job.ack() : job.nack({ delayMs: 20 }))
      if (seen.length === 2) break
    }
    await queue.close()
    expect(seen).toEqual([
      [0, 2],
      [2, 1],
    ])
    expect(acquiredIn(await consumer.fetch(long))).toEqual(['0:2-2#2'])
  })

  it('with read_uncommitted, keeps an open transaction for the workers until it commits', async () => {
    const config = { 'share.isolation.level': 'read_uncommitted' }
    const { group, join, side, topic, write } = await setUp({ config })
    const producer = await steps.transactional(side)
    const partition = { ...topic, index: 0 }
    await write(1)
    await steps.begin(side, producer, partition)
    await steps.write(side, partition, { ...producer, attributes: 16 }, producer.transactionalId)
    const consumer = await join()
    expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-1#1'])
    await consumer.acknowledge([], close)
    const queue = client.queue({ group, topics: topic.name })
    const seen: number[] = []
    for await (const job of queue) {
      await job.ack()
      if (seen.push(job.offset) === 2) break
      const { partitions } = await client.admin().describeShareGroup(group)
      expect(partitions).toMatchObject([{ held: 0, waiting: 1 }])
      await steps.end(side, producer, true)
    }
    await queue.close()
    expect(seen).toEqual([0, 1])
  })

  it('keeps the rules of a worker that opens it at the same time as a consumer', async () => {
    const { broker, group, join } = await setUp()
    const rules = { deliveryCountLimit: 9, keepsDead: true }
    const propose = broker.propose.bind(broker)
    vi.spyOn(broker, 'propose').mockImplementation(async (...args) => {
      if (args[0].type === 'openShareGroup')
        await propose({ type: 'openShareGroup', group, topics: [], reset: 'latest', ...rules })
      return propose(...args)
    })
    onTestFinished(() => void vi.restoreAllMocks())
    await join()
    expect(broker.shareGroup(group)).toMatchObject(rules)
  })

  it('leaves rejected and exhausted records to the workers that write dead letters', async () => {
    // The workers' limit applies.
    const config = { 'share.delivery.count.limit': '2' }
    const { broker, describePartition, group, join, topic, write } = await setUp({ config })
    const deadLetter = `${group}-dead`
    const options = { group, topics: topic.name, deliveryCountLimit: 1, deadLetter }
    const handled: number[] = []
    const first = client.queue(options)
    const running = first.run(() => {})
    await until(() => broker.shareGroup(group)?.keepsDead)
    await first.close()
    await running
    await write(2)
    const consumer = await join()
    await consumer.fetch()
    await consumer.acknowledge(acks(topic, 0, 1, reject, release))
    await write(1)
    expect(acquiredIn(await consumer.fetch())).toEqual(['0:2-2#1'])
    expect(acquiredIn(await consumer.fetch())).toEqual([])
    const second = client.queue(options)
    const runningAgain = second.run(job => void handled.push(job.offset))
    await until(async () => (await describePartition())?.startOffset === 2)
    await second.close()
    await runningAgain
    const values: unknown[] = []
    const reader = client.read(deadLetter, { from: 'beginning', until: 'end', as: 'text' })
    for await (const { value } of reader) values.push(value)
    expect({ handled, values }).toEqual({ handled: [], values: ['value 0', 'value 1'] })
  })
})

it('rejects an ack as soon as its lock has expired', async () => {
  const { broker, join, topic, write } = await setUp()
  await write(1)
  const consumer = await join()
  expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-0#1'])
  // Only the time of the check advances, so no sweep ends the lock.
  const later = broker.clockGuard.expiryTime + 31_000
  const time = vi.spyOn(broker.clockGuard, 'expiryTime', 'get').mockReturnValue(later)
  const errors = await consumer.acknowledge(acks(topic, 0, 0, accept)).finally(() => {
    time.mockRestore()
  })
  expect(errors).toEqual([kafkaError.invalidRecordState])
  expect(await consumer.acknowledge(acks(topic, 0, 0, release))).toEqual([0])
  expect(acquiredIn(await consumer.fetch())).toEqual(['0:0-0#2'])
})
