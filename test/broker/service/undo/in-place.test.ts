// The undo that the history lists for a mistake brings all of it back, under the live name.

import { describe, expect, it } from 'vitest'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { partitionForKey } from '../../../../wire/batches/partitioner.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import {
  readRecords,
  setUpUndo,
  undoLatest,
  valuesOf,
} from '../../../support/broker/service/undo/undo-scene.ts'
import { until } from '../../../support/until.ts'
import { earliest, failAll, lagOf, pending } from '../../applications/dead-letters/helpers.ts'

const scene = useSnapshotFixture()
const setUp = (options: StartBrokerOptions = {}) =>
  setUpUndo(scene, { historyMs: 3_600_000, ...options })
const numbers = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => `${from + i}`)

it('a wrong trim is undone alone, although an application trims all the time', async () => {
  const { admin, client, history } = await setUp()
  for (let round = 0; round < 5; round++) {
    const values = numbers(round * 100, (round + 1) * 100)
    await client.producer().sendBatch(values.map(value => ({ topic: 'inbox', value })))
    await admin.deleteRecords('inbox', 0, round + 1)
  }
  await admin.deleteRecords('inbox', 0, 500)
  const { id, summary } = (await history()).events[0] ?? { id: 0 }
  expect(summary).toBe('trimmed 495 offsets of topic inbox')
  expect(await undoLatest(admin)).toMatchObject({ topics: [{ topic: 'inbox', records: 495 }] })
  const records = await readRecords(client, 'inbox')
  expect(records.map(({ offset }) => `${offset}`)).toEqual(numbers(5, 500))
  expect(records.map(({ value }) => value)).toEqual(numbers(5, 500))
  await admin.deleteRecords('inbox', 0, 100)
  expect(await admin.restore({ before: id })).toMatchObject({ outcome: 'already restored' })
  expect(await valuesOf(client, 'inbox')).toEqual(numbers(100, 500))
})

it('a wrong retention gives back all that it has deleted while a producer was running', async () => {
  const { admin, client, recordsOf } = await setUp()
  const producer = client.producer()
  let sent = 0
  const send = async (count: number): Promise<void> => {
    for (const end = sent + count; sent < end; sent++)
      await producer.send('quakes', { value: `${sent}` })
  }
  await send(20)
  await admin.alterTopic('quakes', { 'retention.ms': '7ms' })
  for (let round = 0; round < 3; round++) {
    await send(20)
    await until(async () => (await recordsOf('quakes')) === 0)
  }
  let isUndone = false
  const undoing = undoLatest(admin).finally(() => (isUndone = true))
  await until(() => send(1).then(() => isUndone))
  expect(await undoing).toMatchObject({ topics: [{ settings: { 'retention.ms': null } }] })
  expect((await admin.describeTopic('quakes')).config).toEqual({})
  const records = await readRecords(client, 'quakes')
  expect(records.map(({ offset }) => `${offset}`)).toEqual(numbers(0, sent))
  expect(records.map(({ value }) => value)).toEqual(numbers(0, sent))
  expect((await admin.listTopics()).map(({ topic }) => topic)).toEqual(['quakes'])
})

it('a topic that a producer has created again has its partitions and settings back', async () => {
  const { admin, client, running } = await setUp()
  const config = { 'cleanup.policy': 'compact' }
  await admin.createTopic('profiles', { partitions: 6, config })
  // Neither the deletion nor the undo may make the producer back off.
  await using writer = await connect(running.url, { retryBackoffMs: 3e6, retryBackoffMaxMs: 3e6 })
  const producer = writer.producer()
  const keys = numbers(0, 20)
  const send = (value: string) =>
    Promise.all(keys.map(key => producer.send('profiles', { key, value })))
  await send('old')
  await admin.deleteTopic('profiles')
  await send('new')
  expect(await undoLatest(admin)).toMatchObject({ topics: [{ records: 20, appended: 20 }] })
  await send('later')
  const topic = await admin.describeTopic('profiles')
  expect([topic.partitions.length, topic.config]).toEqual([6, config])
  const records = await readRecords(client, 'profiles')
  for (const key of keys) {
    const partition = partitionForKey(new TextEncoder().encode(key), 6)
    expect(records.filter(each => each.key === key)).toMatchObject(
      ['old', 'new', 'later'].map(value => ({ partition, value })),
    )
  }
  const inFirst = records.filter(({ partition, value }) => partition === 0 && value === 'new')
  expect(inFirst[0]?.offset).toBeGreaterThanOrEqual(20)
})

it('a deleted group gets the replayed dead letters that it had not processed, and they are not pending too', async () => {
  const { admin, client } = await setUp({ groupInitialRebalanceDelayMs: 0 })
  await admin.createTopic('orders', { partitions: 2 })
  const values = numbers(0, 10)
  await client.producer().sendBatch(values.map(key => ({ topic: 'orders', key, value: key })))
  await failAll(client, 'group', 'billing', 10)
  await admin.replayDeadLetters('dlq')
  await admin.deleteGroup('billing')
  // The deletion has turned them into letters again. One stays pending through the second deletion.
  await admin.resetOffsets('billing', { topics: ['orders'], to: 'end' })
  for (const key of values.slice(1)) await admin.replayDeadLetters('dlq', { key })
  const unrelated = await pending(client)
  expect(unrelated).toHaveLength(1)
  await admin.deleteGroup('billing')
  expect(await undoLatest(admin)).toMatchObject({ groups: [{ group: 'billing', replays: 9 }] })
  expect([await lagOf(client, 'billing'), await pending(client)]).toEqual([9, unrelated])
  const received: unknown[] = []
  const consumer = client.consumer({ groupId: 'billing', topics: 'orders', ...earliest })
  const running = consumer.run(({ value }) => void received.push(value))
  await until(() => received.length >= 9)
  await consumer.close()
  await running
  expect(received.map(String).sort()).toEqual(values.slice(1))
})

it('a deleted queue group gets its replayed dead letters too', async () => {
  const { admin, client } = await setUp()
  const values = numbers(0, 3)
  await client.producer().sendBatch(values.map(value => ({ topic: 'orders', value })))
  await failAll(client, 'queue', 'workers', 3)
  await admin.replayDeadLetters('dlq')
  await admin.deleteGroup('workers')
  expect(await undoLatest(admin)).toMatchObject({ groups: [{ group: 'workers', replays: 3 }] })
  expect(await pending(client)).toEqual([])
  const received: unknown[] = []
  const queue = client.queue({ group: 'workers', topics: 'orders' })
  const running = queue.run(({ value }) => void received.push(value))
  await until(() => received.length >= 3)
  await queue.close()
  await running
  expect(received.map(String).sort()).toEqual(values)
})

it('a copy from the time of a wrong retention keeps its records', async () => {
  const { admin, client, recordsOf } = await setUp()
  await admin.createTopic('quakes', { config: { 'retention.ms': '7ms' } })
  const values = numbers(0, 100)
  const [ack] = await client.transaction(tx => {
    for (const value of values) tx.send('quakes', { value })
  })
  await until(async () => (await recordsOf('quakes')) === 0)
  const request = { asOf: (ack?.lsn ?? 0) + 1, topics: ['quakes'], rename: { quakes: 'copy' } }
  expect(await admin.restore(request)).toMatchObject({
    warnings: [expect.stringContaining('copy has a longer retention')],
  })
  // Retention has run again, and for a younger record.
  await client.producer().send('quakes', { value: 'later' })
  await until(async () => (await recordsOf('quakes')) === 0)
  expect(await valuesOf(client, 'copy')).toEqual(values)
})

describe('a wrong cleanup.policy=compact', () => {
  async function setUpVersions(options: StartBrokerOptions) {
    const scope = await setUp(options)
    const values = numbers(0, 6)
    // The last batch of a partition is not compacted.
    for (const value of values)
      await scope.client.producer().send('events', { key: value < '5' ? 'same' : 'last', value })
    await scope.admin.alterTopic('events', { 'cleanup.policy': 'compact' })
    const configOf = async () => (await scope.admin.describeTopic('events')).config
    return { ...scope, values, configOf, before: await scope.lastEvent() }
  }

  it('is undone before compaction has removed anything', async () => {
    const { admin, client, configOf, values } = await setUpVersions({})
    expect(await undoLatest(admin)).toMatchObject({ outcome: 'restored' })
    expect([await configOf(), await valuesOf(client, 'events')]).toEqual([{}, values])
  })

  it('is reverted afterwards, but the undo fails and names the copy that has the records', async () => {
    const { admin, before, client, configOf, values } = await setUpVersions({
      logCleanerTailBytes: 0,
      logCleanerBackoffMs: 50,
    })
    await until(async () => (await valuesOf(client, 'events')).length === 2)
    const failure = {
      code: 'HISTORY_UNAVAILABLE',
      message: expect.stringContaining('compaction has removed 4 records of events'),
      hint: expect.stringContaining(`--before ${before} --rename events=events-restored`),
    }
    await expect(admin.restore({ before, dryRun: true })).rejects.toMatchObject(failure)
    expect(await configOf()).toEqual({ 'cleanup.policy': 'compact' })
    await expect(admin.restore({ before })).rejects.toMatchObject(failure)
    expect(await configOf()).toEqual({})
    await admin.restore({ before, rename: { events: 'events-restored' } })
    expect(await valuesOf(client, 'events-restored')).toEqual(values)
  })
})
