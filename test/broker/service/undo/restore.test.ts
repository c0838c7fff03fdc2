// Restores of the past into a running broker: what comes back, and what a restore refuses to do.

import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { retained } from '../../../../broker/core/state/topics/retained-batches.ts'
import type { PartitionState, TopicState } from '../../../../broker/core/state/topics/topics.ts'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { str, uint } from '../../../../wire/frames/fields.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { offsetCommit } from '../../../../wire/kafka/messages/offsets.ts'
import { dump } from '../../../support/broker/core/snapshot/dump.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { sideOf } from '../../../support/broker/kafka/side-of.ts'
import { readRecords, setUpUndo } from '../../../support/broker/service/undo/undo-scene.ts'
import { metric } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const scene = useSnapshotFixture()
const setUp = (options: StartBrokerOptions = {}) => setUpUndo(scene, options)

describe('a deleted topic', () => {
  it('comes back with its records, settings and offsets, once', async () => {
    const { running, admin, connection, fill, history, lastEvent, restore } = await setUp({
      historyMs: 3_600_000,
    })
    await fill('orders', 12_000, { 'retention.ms': '-1' })
    await admin.resetOffsets('billing', { topics: ['orders'], to: 7 })
    const before = await dump(connection)
    await admin.deleteTopic('orders')
    await until(async () => (await metric(running, 'logloom_history_bytes{place="log"}')) > 1e6)
    const request = { topics: ['orders'], before: await lastEvent() }
    expect(await restore({ ...request, dryRun: true })).toMatchObject({
      outcome: 'dry run',
      topics: [{ records: 12_000 }],
    })
    expect(await admin.listTopics()).toEqual([])
    expect((await restore(request)).outcome).toBe('restored')
    expect((await restore(request)).outcome).toBe('already restored')
    expect(await dump(connection)).toEqual(before)
    expect((await history()).events[0]).toMatchObject({
      summary: 'deleted topic orders (restored)',
      undo: [],
    })
  })

  it('has the writes that took effect before it in the same entry', async () => {
    const { running, connection, fill, lastEvent, restore, recordsOf } = await setUp()
    await fill('orders', 1)
    const topicId = running.broker.topicByName('orders')?.id ?? 0
    const change = { type: 'alterTopic', topicId, config: { 'retention.ms': '-1' } } as const
    const deletion = { type: 'deleteTopic', topicId, event: { kind: 'deleteTopic' } } as const
    const decisions = await Promise.all(
      [change, change, deletion].map(each => running.broker.propose(each)),
    )
    expect(decisions[1]).toMatchObject({ lsn: decisions[2]?.ok && decisions[2].lsn })
    await restore({ topics: ['orders'], before: await lastEvent() })
    expect(await recordsOf('orders')).toBe(1)
    expect(await connection.call('describeTopic', { topic: 'orders' })).toMatchObject({
      config: change.config,
    })
  })

  it('can be restored as a copy beside the one that a producer has created again', async () => {
    const { admin, fill, history, lastEvent, restore, recordsOf } = await setUp({
      historyMs: 3_600_000,
    })
    await fill('orders', 20)
    await admin.deleteTopic('orders')
    await fill('orders', 3)
    await restore({ before: await lastEvent(), rename: { orders: 'old' } })
    expect([await recordsOf('orders'), await recordsOf('old')]).toEqual([3, 20])
    expect((await history()).events[0]?.undo).toEqual(['logloom restore --topic orders --before 1'])
  })

  it('is an error without a window, once the log is trimmed', async () => {
    const { admin, fill, lastEvent, restore, trimPoint } = await setUp()
    await fill('orders', 2000)
    await admin.deleteTopic('orders')
    await until(() => trimPoint() > 0)
    await expect(restore({ topics: ['orders'], before: await lastEvent() })).rejects.toMatchObject({
      code: 'HISTORY_UNAVAILABLE',
    })
    expect(await admin.listTopics()).toEqual([])
  })

  it('leaves the log once the window has passed, or is cut', async () => {
    const { running, admin, connection, fill, trimPoint } = await setUp()
    await connection.call('setHistory', { windowMs: 3_600_000 })
    await fill('orders', 2000)
    await admin.deleteTopic('orders')
    const { applied: lsn } = running.broker
    expect(await connection.call('trimLog', { lsn })).toMatchObject({
      trim: expect.toSatisfy(trim => trim < 5),
    })
    expect(await connection.call('trimLog', { lsn, cutHistory: true })).toMatchObject({
      // The cleaner may have followed at once.
      trim: expect.toSatisfy(trim => trim >= lsn),
    })
    await connection.call('setHistory', { windowMs: 200 })
    await fill('orders', 2000)
    await admin.deleteTopic('orders')
    await until(() => trimPoint() > lsn + 2)
  })
})

describe('restored data does not expire at once', () => {
  it('in a topic, whose retention starts again', async () => {
    const { running, admin, fill, lastEvent, restore } = await setUp({ historyMs: 3_600_000 })
    await fill('orders', 50)
    const writtenAt = running.broker.now
    await admin.deleteTopic('orders')
    await until(() => running.broker.now > writtenAt + 1)
    await restore({ topics: ['orders'], before: await lastEvent() })
    const { topics } = running.broker['engine'].machine
    const topic = topics.byName.get('orders') as TopicState
    const startAfter = (ms: number): number => {
      const [partition, time] = [
        topic.partitions[0] as PartitionState,
        (topic.restore?.past?.time ?? 0) + ms,
      ]
      return retained(topics, topic, partition, { ms: 60_000, bytes: -1 }, time, 100).from
    }
    expect(startAfter(60_000)).toBe(0)
    expect(startAfter(60_001)).toBeGreaterThan(0)
  })

  it('in a table, whose rows have the TTL that they had left', async () => {
    const { running, client, connection, restore } = await setUp({ historyMs: 3_600_000 })
    await connection.call('createTable', { table: 'sessions' })
    const table = client.table('sessions')
    await table.put('a', 'alive', { ttlMs: 100 })
    const [put] = running.broker.entriesFrom(
      running.broker.topicByName('sessions')?.partitions[0] as PartitionState,
      0,
    )
    const asOf = (put?.effectLsn ?? 0) + 1
    await until(async () => (await table.get('a')) === undefined)
    // As if that moment had been an hour ago, so that the test need not be faster than the TTL.
    const propose = running.broker.propose.bind(running.broker)
    running.broker.propose = (command, ...rest) =>
      command.type === 'revealTopics'
        ? propose({ ...command, asOfTime: command.asOfTime - 3_600_000 }, ...rest)
        : propose(command, ...rest)
    await restore({ topics: ['sessions'], asOf, rename: { sessions: 'old' } })
    const row = await client.table('old').get('a')
    expect(row?.value).toBe('alive')
    expect(Number(row?.expiresAt) - running.broker.now).toBeGreaterThan(3_500_000)
  })
})

it('a cleared queue comes back paused, with its waiting and scheduled jobs', async () => {
  const { client, lastEvent, restore } = await setUp({ historyMs: 3_600_000 })
  const mail = client.jobs('mail')
  await mail.add('now')
  await mail.add('later', { delayMs: 3_600_000 })
  await mail.clear()
  const result = await restore({
    topics: ['mail'],
    before: await lastEvent(),
    rename: { mail: 'old' },
  })
  expect(result.topics?.[0]).toMatchObject({ topic: 'old', kind: 'queue', paused: true })
  expect(await client.jobs('old').counts()).toMatchObject({
    waiting: 1,
    scheduled: 1,
    paused: true,
  })
})

describe('a group', () => {
  async function setUpGroup() {
    const scope = await setUp({ historyMs: 3_600_000 })
    const { admin, connection, fill, running } = scope
    await fill('orders', 80)
    await admin.resetOffsets('billing', { topics: ['orders'], to: 2 })
    const offsetsOf = async (group: string) =>
      ((await connection.call('fetchOffsets', { group }))['offsets'] as Frame[])
        .map(row => `${str(row, 'topic')}@${uint(row, 'offset')}`)
        .sort()
    const now = () => running.broker.applied
    return { ...scope, offsetsOf, now }
  }
  const times = (count: number, text: string) => Array<string>(count).fill(text)

  it('gets its offsets back only if it may replace the others, or under another name', async () => {
    const { admin, history, lastEvent, offsetsOf, restore } = await setUpGroup()
    await admin.resetOffsets('billing', { to: 'end' })
    const request = { groups: ['billing'], before: await lastEvent() }
    await expect(restore(request)).rejects.toMatchObject({ code: 'CONFLICT' })
    await restore({ ...request, rename: { billing: 'audit' } })
    expect(await offsetsOf('audit')).toEqual(times(4, 'orders@2'))
    expect((await history()).events[0]?.group).toBe('billing')
    expect(await offsetsOf('billing')).not.toContain('orders@2')
    await restore({ ...request, replaceOffsets: true })
    expect(await offsetsOf('billing')).toEqual(times(4, 'orders@2'))
  })

  it('loses the offsets that it did not have, and reads added partitions from the start', async () => {
    const { admin, fill, now, offsetsOf, restore } = await setUpGroup()
    await fill('refunds', 8)
    const asOf = now()
    await admin.createPartitions('orders', 5)
    await fill('orders', 80)
    await fill('later', 80)
    await admin.resetOffsets('billing', { topics: ['orders', 'refunds'], to: 'end' })
    await admin.resetOffsets('billing', { topics: ['later'], to: 1 })
    await restore({ groups: ['billing'], asOf, replaceOffsets: true })
    expect(await offsetsOf('billing')).toEqual([
      ...times(4, 'later@1'),
      'orders@0',
      ...times(4, 'orders@2'),
    ])
  })

  it('misses no record of a topic that has come back shorter', async () => {
    const { admin, client, fill, now, restore } = await setUpGroup()
    await fill('refunds', 0)
    const beforeRefunds = now()
    await fill('refunds', 80)
    await admin.resetOffsets('billing', { topics: ['refunds'], to: 3 })
    const request = { groups: ['billing'], asOf: now(), rename: { billing: 'audit' } }
    await admin.deleteTopic('refunds')
    await restore({ topics: ['refunds'], asOf: beforeRefunds })
    await fill('refunds', 80)
    await restore(request)
    const { offsets } = await admin.fetchOffsets('audit')
    const firstNew = Math.min(...(await readRecords(client, 'refunds')).map(({ offset }) => offset))
    expect(offsets.filter(({ topic }) => topic === 'refunds').map(({ offset }) => offset)).toEqual([
      3, 3, 3, 3,
    ])
    expect(firstNew).toBeGreaterThan(3)
  })

  it('gets no offsets in another topic of the same name', async () => {
    const { admin, fill, now, offsetsOf, restore } = await setUpGroup()
    await fill('refunds', 80)
    await admin.resetOffsets('billing', { topics: ['refunds'], to: 3 })
    const request = { groups: ['billing'], asOf: now(), rename: { billing: 'audit' } }
    await admin.deleteTopic('refunds')
    await fill('refunds', 80)
    expect((await restore(request)).groups).toMatchObject([{ partitions: 4, skipped: ['refunds'] }])
    expect(await offsetsOf('audit')).toEqual(times(4, 'orders@2'))
    await admin.deleteTopic('orders')
    await restore({ topics: ['refunds'], asOf: request.asOf, rename: { refunds: 'orders' } })
    await expect(restore(request)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
  })

  it('of kafkajs skips nothing when its topic comes back shorter', async () => {
    const { running, client, admin, restore } = await setUp({
      historyMs: 3_600_000,
      groupInitialRebalanceDelayMs: 0,
    })
    const send = (...values: string[]) =>
      client.producer().sendBatch(values.map(value => ({ topic: 'orders', value })))
    await send('a')
    const asOf = running.broker.applied
    await send('b', 'c')
    const kafka = new Kafka({ brokers: [new URL(running.url).host], logLevel: logLevel.NOTHING })
    const consumer = kafka.consumer({
      groupId: 'billing',
      allowAutoTopicCreation: false,
      heartbeatInterval: 50,
      maxWaitTimeInMs: 50,
    })
    scene.open.push({ close: () => consumer.disconnect() })
    await consumer.subscribe({ topic: 'orders', fromBeginning: true })
    const values = new Set<string>()
    await consumer.run({
      eachMessage: async ({ message }) => {
        values.add(String(message.value))
        if (String(message.value) === 'c') consumer.pause([{ topic: 'orders' }])
      },
    })
    await until(() => values.size === 3)
    await admin.deleteTopic('orders')
    await restore({ topics: ['orders'], asOf })
    await send('d', 'e', 'f')
    consumer.resume([{ topic: 'orders' }])
    await until(() => values.has('f'))
    expect([...values].sort().join('')).toBe('abcdef')
  })

  it('of Kafka gets the first records of a newer topic, at whose end it has started', async () => {
    const { running, client, admin } = await setUp({ historyMs: 3_600_000 })
    const side = sideOf({ broker: running })
    scene.open.push({ close: async () => side.close() })
    const sendAndCommit = async (value: string): Promise<void> => {
      await client.producer().send('orders', { value })
      const topics = [{ name: 'orders', partitions: [{ index: 0, offset: 1, metadata: '' }] }]
      await side.request(
        offsetCommit,
        { groupId: 'billing', generationOrEpoch: -1, memberId: '', topics },
        8,
      )
    }
    await sendAndCommit('read')
    await admin.deleteTopic('orders')
    await sendAndCommit('skipped')
    const [deletion] = (await admin.describeHistory({ topic: 'orders' })).events.filter(
      ({ kind }) => kind === 'deleteTopic',
    )
    await admin.restore({ before: deletion?.id ?? 0 })
    expect((await admin.describeGroup('billing')).partitions).toMatchObject([{ lag: 1 }])
  })
})

it('a snapshot of the past has the state of then, and the credentials of today', async () => {
  const { running, admin, connection, fill } = await setUp()
  await fill('orders', 50)
  const revoked = await admin.createToken({ principal: 'User:leaked' })
  const before = await dump(connection)
  const asOf = { position: running.broker.applied }
  await admin.revokeToken(revoked.tokenId)
  await admin.createToken({ principal: 'User:new' })
  await admin.deleteTopic('orders')
  await createSnapshot(connection, scene.snapshot, { past: { asOf } })
  const other = await scene.broker({ loglet: 'memory' })
  const target = await openConnection(other.url, {})
  scene.open.push(target)
  await restoreSnapshot(target, scene.snapshot, { security: true })
  expect(await dump(target)).toEqual(before)
  expect([...other.broker.security.apiKeys()].map(({ principal }) => principal)).toEqual([
    'User:new',
  ])
})

it('a window may not delay erasure', async () => {
  const { connection } = await setUp({ logEraseIntervalMs: 86_400_000 })
  await expect(connection.call('setHistory', { windowMs: 86_400_000 })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
    details: { limit: 43_200_000 },
  })
})
