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
