// A restored copy keeps its groups' offsets, but does not touch the lag, alerts or handlers of a live group.

import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { resolveTopics } from '../../../../broker/cli/base/topic-names.ts'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import {
  type RestoreOptions,
  restoreSnapshot,
} from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { startBroker } from '../../../../broker/index.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { copyOfConfigKey } from '../../../../wire/copies.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import {
  caughtUp,
  earliest,
  failAll,
  lagOf,
  pending,
} from '../../applications/dead-letters/helpers.ts'

const { broker, client: newClient } = useMemoryBroker()
let client: Client
let path: string

beforeEach(async () => {
  client = await newClient()
  path = join(temporaryDirectory(), 'night.snapshot')
})

const snapshot = () => connected(broker().url, connection => createSnapshot(connection, path))
const restore = (options: RestoreOptions, url = broker().url) =>
  connected(url, connection => restoreSnapshot(connection, path, options))

async function send(values: string, topic = 'orders'): Promise<void> {
  for (const value of values) await client.producer().send(topic, { value })
}

async function metrics(pattern: RegExp): Promise<readonly string[]> {
  const response = await fetch(`${broker().url.replace('ws', 'http')}/metrics`)
  return (await response.text()).split('\n').filter(line => pattern.test(line))
}

async function copiesAt(url: string): Promise<Record<string, string | undefined>> {
  await using other = await connect(url)
  const topics = await other.admin().listTopics()
  return Object.fromEntries(topics.map(({ topic, copyOf }) => [topic, copyOf]))
}

/** Starts a member of the group `g`. @returns what it gets, and a function that stops it */
function run(kind: 'group' | 'queue', topics: string) {
  const seen: string[] = []
  const member =
    kind === 'group'
      ? client.consumer({ groupId: 'g', topics, ...earliest, autoCommitIntervalMs: 10 })
      : client.queue({ group: 'g', topics, ...earliest })
  const running = member.run(({ topic, value }) => void seen.push(`${topic} ${value}`))
  return { seen, stop: () => Promise.all([member.close(), running]) }
}

async function consume(kind: 'group' | 'queue', topic: string, count: number) {
  const { seen, stop } = run(kind, topic)
  await until(() => seen.length >= count)
  await caughtUp(client, 'g')
  await stop()
  return seen
}

/** The group has read `ab` of `abcd` in the copy, and all of the original. */
async function restoreCopy(kind: 'group' | 'queue'): Promise<void> {
  await send('ab')
  await consume(kind, 'orders', 2)
  await send('cd')
  await snapshot()
  await consume(kind, 'orders', 2)
  await restore({ rename: { orders: 'orders-old' } })
}

describe.each(['group', 'queue'] as const)('the offsets of a %s in a copy', kind => {
  beforeEach(() => restoreCopy(kind))

  it('count in no listing, metric or finding, and the deletion of the copy is no failure', async () => {
    const admin = client.admin()
    await admin.deleteRecords('orders-old', 0, 3)
    const described = await (kind === 'group'
      ? admin.describeGroup('g')
      : admin.describeShareGroup('g'))
    expect(described.partitions.map(({ topic }) => topic)).toEqual(['orders'])
    expect(await lagOf(client, 'g')).toBe(0)
    expect(await admin.listGroups({ topic: 'orders-old' })).toEqual([])
    expect(await metrics(/group.*orders-old|group_expired.* [1-9]/)).toEqual([])
    expect(await metrics(/^logloom_share_group_delivered_total/)).toEqual(
      kind === 'queue' ? [expect.stringMatching(/ 4$/)] : [],
    )
    expect((await admin.health()).findings.map(({ code }) => code)).not.toContain(
      'GROUP_RECORDS_EXPIRED',
    )
    await admin.deleteTopic('orders-old')
    expect(await metrics(/topic-deleted.* [1-9]/)).toEqual([])
  })

  it('survive a reset of the group, let it continue there, and count from then on', async () => {
    await client.admin().resetOffsets('g', { to: 'end' })
    expect(await consume(kind, 'orders-old', 2)).toEqual(['orders-old c', 'orders-old d'])
    await send('e', 'orders-old')
    expect(await lagOf(client, 'g')).toBe(1)
  })

  it('are inactive again in a later copy of the same name', async () => {
    await consume(kind, 'orders-old', 2)
    await client.admin().deleteTopic('orders-old')
    await restore({ rename: { orders: 'orders-old' } })
    expect(await lagOf(client, 'g')).toBe(0)
  })

  it('count once the copy is made an ordinary topic', async () => {
    await client.admin().alterTopic('orders-old', {}, { unset: [copyOfConfigKey] })
    expect(await lagOf(client, 'g')).toBe(2)
  })
})

it('lets a Kafka client fetch the offsets of a copy only by its name', async () => {
  await restoreCopy('group')
  const brokers = [new URL(broker().url).host]
  const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  onTestFinished(() => admin.disconnect())
  expect((await admin.fetchOffsets({ groupId: 'g' })).map(({ topic }) => topic)).toEqual(['orders'])
  expect(await admin.fetchOffsets({ groupId: 'g', topics: ['orders-old'] })).toMatchObject([
    { partitions: [{ offset: '2' }] },
  ])
})

it('gives a worker that names no topics nothing from a copy', async () => {
  await restoreCopy('queue')
  await send('e')
  const { records } = await connected(broker().url, connection =>
    connection.call('shareFetch', { group: 'g', memberId: 'w', format: 'records' }),
  )
  expect(records).toMatchObject([{ topic: 'orders' }])
})

it('matches a pattern only while the topic is not a copy', async () => {
  await restoreCopy('group')
  const admin = client.admin()
  const assigned = async () =>
    (await admin.describeGroup('g')).partitions.flatMap(each => (each.memberId ? each.topic : []))
  const seen: unknown[] = []
  const consumer = client.consumer({ groupId: 'g', pattern: 'orders.*' })
  void consumer.run(({ value }) => void seen.push(value))
  await consumer.join()
  await restore({ rename: { orders: 'orders-older' } })
  expect(await assigned()).toEqual(['orders'])
  expect(await resolveTopics(client, [], 'orders.*')).toEqual(['orders'])

  await admin.alterTopic('orders-old', {}, { unset: [copyOfConfigKey] })
  await expect.poll(() => seen).toEqual(['c', 'd'])
  await admin.alterTopic('orders-old', { [copyOfConfigKey]: 'orders' })
  await expect.poll(assigned).toEqual(['orders'])
})

it("marks another log's renamed topics only if their originals, or those of their letters, are live", async () => {
  await send('a')
  await send('a', 'clicks')
  await failAll(client, 'group', 'g', 1)
  await snapshot()
  const other = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => other.close())
  await restore({ prefix: 'a-' }, other.url)
  await restore({ topics: ['orders'] }, other.url)
  await restore({ prefix: 'b-' }, other.url)
  expect(await copiesAt(other.url)).toEqual({ 'b-orders': 'orders', 'b-dlq': 'dlq' })
})

it('keeps the original of a copy in a snapshot, unless the copy gets that name', async () => {
  await restoreCopy('group')
  path += '.later'
  await snapshot()
  await client.admin().deleteTopic('orders')
  for (const name of ['orders', 'again'])
    await restore({ topics: ['orders-old'], rename: { 'orders-old': name } })
  expect(await copiesAt(broker().url)).toEqual({ 'orders-old': 'orders', again: 'orders' })
  expect((await client.admin().describeTopic('orders')).config).not.toHaveProperty([
    copyOfConfigKey,
  ])
})

describe.each(['group', 'queue'] as const)('the copied dead letters of a %s', kind => {
  const replay = (options = {}, topic = 'drill-dlq') =>
    client.admin().replayDeadLetters(topic, options)

  beforeEach(async () => {
    await send('ab')
    await failAll(client, kind, 'g', 2)
    await snapshot()
    await restore({ prefix: 'drill-' })
  })

  it('stay pending without a destination, or with one that is not their topic', async () => {
    await expect(replay()).rejects.toMatchObject({ hint: expect.stringContaining('--into orders') })
    await expect(replay({ into: 'dlq' })).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    await expect(replay({ into: 'drill-orders' }, 'dlq')).rejects.toMatchObject({
      code: 'INVALID_REQUEST',
    })
    expect(await pending(client, {}, 'drill-dlq')).toHaveLength(2)
    expect(await lagOf(client, 'g')).toBe(0)
  })

  it.each([
    ['orders', 2],
    ['drill-orders', 0],
  ])('reach the readers of %s if that is named', async (into, liveLag) => {
    expect(await replay({ into })).toMatchObject({ replayed: 2 })
    expect(await lagOf(client, 'g')).toBe(liveLag)
    expect(await consume(kind, into, 2)).toEqual([`${into} a`, `${into} b`])
    expect(await pending(client, {}, 'drill-dlq')).toEqual([])
    expect(await pending(client)).toHaveLength(2)
  })
})

it('keeps the failed jobs of a copied queue out of the live queue, and out of the metrics', async () => {
  const jobs = client.jobs('mail')
  await jobs.add({})
  const fail = (): never => {
    throw new Error('down')
  }
  const worker = jobs.work(fail, { attempts: 1, onError: () => {} })
  await until(async () => (await jobs.counts()).failed === 1)
  await Promise.all([jobs.close(), worker])
  await snapshot()
  await restore({ prefix: 'drill-' })
  expect(await metrics(/^logloom_jobs.*drill-/)).toEqual([])
  for (const options of [{}, { into: 'mail' }])
    await expect(
      client.admin().replayDeadLetters('drill-mail.failed', options),
    ).rejects.toMatchObject({ hint: expect.stringContaining('job retry drill-mail') })
  await client.jobs('drill-mail').retry('all')
  expect(await client.jobs('mail').counts()).toMatchObject({ waiting: 0, failed: 1 })
  expect(await client.jobs('drill-mail').counts()).toMatchObject({ waiting: 1, failed: 0 })
})
