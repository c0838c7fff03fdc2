// Mistakes that follow or overlap each other are undone in any order, without duplicates and without a silent loss.

import { describe, expect, it } from 'vitest'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { setUpUndo, valuesOf } from '../../../support/broker/service/undo/undo-scene.ts'
import { until } from '../../../support/until.ts'

const scene = useSnapshotFixture()

async function setUp() {
  const scope = await setUpUndo(scene, { historyMs: 3_600_000 })
  const { admin, client, history, lastEvent } = scope
  const listed = async (id: number) => (await history()).events.find(each => each.id === id)
  return {
    ...scope,
    listed,
    send: async (...values: string[]): Promise<void> => {
      for (const value of values) await client.producer().send('orders', { value })
    },
    remove: () => admin.deleteTopic('orders').then(lastEvent),
    undo: async (id: number) => admin.restore({ before: id, ...(await listed(id))?.restore }),
    values: (topic = 'orders') => valuesOf(client, topic),
  }
}

it('a trim of all partitions is one event, although other changes happen meanwhile', async () => {
  const { admin, fill, history, recordsOf, undo } = await setUp()
  const topics = ['orders', 'refunds']
  for (const topic of topics) await fill(topic, 40)
  const trims = await Promise.all(topics.map(topic => admin.describeTopic(topic)))
  await Promise.all(
    [0, 1, 2, 3].flatMap(partition =>
      trims.map(({ topic, partitions }) =>
        admin.deleteRecords(topic, partition, partitions[partition]?.endOffset ?? 0),
      ),
    ),
  )
  const { events } = await history()
  expect(events.map(({ count }) => count)).toEqual([40, 40])
  for (const { id } of events) await undo(id)
  expect(await Promise.all(topics.map(recordsOf))).toEqual([40, 40])
})

describe('a topic that was deleted twice', () => {
  async function setUpTwice() {
    const scope = await setUp()
    const { remove, send } = scope
    await send('a', 'b')
    const first = await remove()
    await send('c', 'd')
    const second = await remove()
    await send('e')
    return { ...scope, first, second }
  }

  it('has each record once, however often the undos are repeated', async () => {
    const { first, listed, second, undo, values } = await setUpTwice()
    expect((await listed(first))?.obstacle).toContain(`undo event ${second} first`)
    for (const id of [second, first]) expect(await undo(id)).toMatchObject({ outcome: 'restored' })
    for (const id of [second, first]) {
      expect(await listed(id)).toMatchObject({ isUndone: true })
      expect(await undo(id)).toMatchObject({ outcome: 'already restored' })
    }
    expect(await values()).toEqual(['a', 'b', 'c', 'd', 'e'])
  })

  it('does not get the records of the second topic before those of the first', async () => {
    const { admin, first, second, undo, values } = await setUpTwice()
    await undo(first)
    await expect(admin.restore({ before: second })).rejects.toMatchObject({ code: 'TOPIC_EXISTS' })
    await undo(second)
    expect(await values()).toEqual(['a', 'b', 'e'])
    expect(await values(`orders-before-${second}`)).toEqual(['c', 'd'])
  })
})

it('the deletion that has rewound a topic is undone as a copy', async () => {
  const { admin, client, remove, send, undo, values } = await setUp()
  await send('a')
  const { lsn } = await client.producer().send('orders', { value: 'b' })
  await send('wrong')
  const deletion = await remove()
  await admin.restore({ topics: ['orders'], asOf: (lsn ?? 0) + 1 })
  await undo(deletion)
  expect(await values()).toEqual(['a', 'b'])
  expect(await values(`orders-before-${deletion}`)).toEqual(['a', 'b', 'wrong'])
})

it('a wrong retention that has returned with a deleted topic is listed with its previous value', async () => {
  const { admin, lastEvent, listed, remove, send, undo } = await setUp()
  await send('a', 'b')
  await admin.alterTopic('orders', { 'retention.ms': '1h' })
  const change = await lastEvent()
  await undo(await remove())
  expect((await listed(change))?.undo[0]).toBe('logloom topic alter orders --unset retention.ms')
})

it('an undo that a later retention would cancel fails, and can be repeated after that is undone', async () => {
  const { admin, lastEvent, recordsOf, send, undo, values } = await setUp()
  await send('a', 'b')
  await admin.alterTopic('orders', { 'retention.ms': '7ms' })
  const first = await lastEvent()
  await admin.alterTopic('orders', { 'retention.ms': '1ms' })
  const second = await lastEvent()
  await until(async () => (await recordsOf('orders')) === 0)
  await expect(undo(first)).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('the retention of orders was changed later'),
  })
  await undo(second)
  expect(await undo(first)).toMatchObject({ outcome: 'restored' })
  expect([(await admin.describeTopic('orders')).config, await values()]).toEqual([{}, ['a', 'b']])
})

it('the undo of a trim names the groups that may have skipped its records', async () => {
  const { admin, client, lastEvent, send, undo } = await setUp()
  await send('a', 'b')
  await admin.resetOffsets('current', { topics: ['orders'], to: 'end' })
  await admin.resetOffsets('lagging', { topics: ['orders'], to: 1 })
  const queue = client.queue({ group: 'workers', topics: 'orders', autoOffsetReset: 'earliest' })
  for await (const _ of queue) break
  await queue.close()
  await admin.deleteRecords('orders', 0, 2)
  expect((await undo(await lastEvent())).warnings).toEqual([
    expect.stringContaining('group lagging had not committed'),
    expect.stringContaining('group workers had not committed'),
  ])
})
