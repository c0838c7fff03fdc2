// The events and the restore points are bounded, and load as they were stored.

import { expect, it } from 'vitest'
import { MemoryStore } from '../../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../../broker/core/state/store/store.ts'
import { EventList, eventsMax } from '../../../../../broker/core/state/undo/event-list.ts'
import {
  RestorePoints,
  restorePointsMax,
} from '../../../../../broker/core/state/undo/restore-points.ts'

async function reload<T extends EventList | RestorePoints>(from: T, to: T): Promise<T> {
  const [store, ops] = [new MemoryStore(), [] as StoreOp[]]
  from.takeChanges(ops)
  await store.commit(ops)
  to.load(store)
  return to
}

const at = (position: number, time = position * 10_000) => ({
  position,
  index: 0,
  time,
  topicIds: [1],
})

it('frequent trims do not displace a deletion', async () => {
  const events = new EventList()
  events.add({ kind: 'deleteTopic', ...at(0) })
  for (let i = 1; i <= 2 * eventsMax; i++) events.add({ kind: 'trimTopic', count: 1, ...at(i) })
  expect(events.all).toHaveLength(eventsMax)
  expect([events.all[0]?.kind, events.all.at(-1)?.id]).toEqual(['deleteTopic', 2 * eventsMax + 1])
  expect((await reload(events, new EventList())).all).toEqual(events.all)
})

it("the trims of a topic's partitions are one event, at the first of them", () => {
  const events = new EventList()
  for (const position of [5, 6, 7])
    events.add({ kind: 'trimTopic', count: 10, ...at(position, position) })
  events.add({ kind: 'trimTopic', count: 1, principal: 'User:other', ...at(8, 8) })
  expect(events.all).toMatchObject([
    { id: 1, position: 5, count: 30 },
    { id: 2, position: 8, count: 1 },
  ])
})

it('too many restore points are thinned out, except for the oldest and the newest', async () => {
  const points = new RestorePoints()
  points.setWindow({ type: 'setWindow', windowMs: 1 }, 0)
  const last = restorePointsMax + 200
  for (let position = 1; position <= last; position++) {
    const fields = { id: 'a', stored: [0, 0], parts: 1, bytes: 1, floor: 0, unused: [] } as const
    points.add({ ...fields, position, time: position, addedAt: position }, 0)
  }
  const positions = points.all.map(({ position }) => position)
  expect([positions.length, positions[0], positions.at(-1)]).toEqual([restorePointsMax, 1, last])
  expect(Math.max(...positions.slice(1).map((each, i) => each - (positions[i] ?? 0)))).toBeLessThan(
    4,
  )
  expect((await reload(points, new RestorePoints())).all).toEqual(points.all)
})

it("a broker's setting does not replace the window that an operator has set", () => {
  const points = new RestorePoints()
  points.setWindow({ type: 'setWindow', windowMs: 5, isDefault: true }, 0)
  expect(points.settings.windowMs).toBe(5)
  points.setWindow({ type: 'setWindow', windowMs: 0 }, 0)
  points.setWindow({ type: 'setWindow', windowMs: 5, isDefault: true }, 0)
  expect(points.settings.windowMs).toBe(0)
})
