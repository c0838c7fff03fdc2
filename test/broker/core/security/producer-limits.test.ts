// Any authenticated client can create producers, which are replicated state. They are limited per principal, so that
// one cannot exhaust broker memory or the shared limits.

import { expect, it } from 'vitest'
import {
  Producers,
  producersPerOwnerMax,
  transactionalIdsMax,
  transactionalIdsPerOwnerMax,
} from '../../../../broker/core/state/producers/producers.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import type { StoreOp } from '../../../../broker/core/state/store/store.ts'
import { runUnsliced } from '../../../../wire/async/time-slice.ts'

const ids = (producers: Producers): number[] => [...producers.all()].map(({ id }) => id)

it("an owner's longest-idle producers are evicted, and other owners are unaffected", () => {
  const producers = new Producers(new MemoryStore())
  const hers = producers.allocate(0, undefined, 'User:alice')
  const named = producers.allocate(0, 'User:mallory t', 'User:mallory')
  const inUse = producers.allocate(0, undefined, 'User:mallory')
  for (let i = 1; i < producersPerOwnerMax; i++) producers.allocate(i, undefined, 'User:mallory')
  producers.touch(inUse, 1e9)
  expect(ids(producers).length).toBe(producersPerOwnerMax + 2)
  for (let i = 0; i < 3 * producersPerOwnerMax; i++) {
    producers.allocate(1e6 + i, undefined, 'User:mallory')
    expect(producers.get(inUse.id)).toBeDefined()
  }
  expect(ids(producers).length).toBeLessThanOrEqual(producersPerOwnerMax + 2)
  expect(producers.get(hers.id)).toBe(hers)
  expect(producers.get(named.id)).toBe(named)
})

it('a restarted broker evicts the same producers', async () => {
  const store = new MemoryStore()
  const first = new Producers(store)
  // Use them in a different order than that of their IDs.
  for (let i = 0; i < producersPerOwnerMax; i++) first.allocate(1, undefined, 'User:mallory')
  for (const id of [5, 3, 9_000, 17]) {
    const producer = first.get(id)
    if (producer !== undefined) first.touch(producer, 2)
  }
  const ops: StoreOp[] = []
  runUnsliced(first.takeChanges(ops))
  await store.commit(ops)
  const second = new Producers(store)
  second.load()
  second.nextProducerId = first.nextProducerId
  for (const each of [first, second]) each.allocate(3, undefined, 'User:mallory')
  const sorted = (producers: Producers): number[] => ids(producers).sort((a, b) => a - b)
  expect(sorted(second)).toEqual(sorted(first))
  expect(first.get(3)).toBeDefined()
  expect(first.get(1)).toBeUndefined()
})

it('no owner can take all transactional IDs', () => {
  expect(transactionalIdsPerOwnerMax).toBeLessThan(transactionalIdsMax)
  const producers = new Producers(new MemoryStore())
  const one = producers.allocate(0, 'User:a 1', 'User:a')
  producers.allocate(0, 'User:b 1', 'User:b')
  expect(producers.namedCountOf('User:a')).toBe(1)
  producers.expire([one])
  expect(producers.namedCountOf('User:a')).toBe(0)
})
