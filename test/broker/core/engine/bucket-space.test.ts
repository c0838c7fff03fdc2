// Two brokers share the ballast of a bucket with a quota.

import { expect, it } from 'vitest'
import { BucketSpace } from '../../../../broker/core/engine/space/bucket-space.ts'
import { SpaceGate } from '../../../../broker/core/engine/space/space-gate.ts'
import { Headroom } from '../../../../broker/core/maintenance/cleaner/headroom.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { type BlockStore, StoreError } from '../../../../loglets/block/block-store.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'

function setUp() {
  const log = { live: 32 << 20, total: 32 << 20 }
  const sizes = new Map<string, number>()
  const free = (): number => [...sizes.values()].reduce((a, b) => a - b, (40 << 20) - log.total)
  const store: BlockStore = {
    blockBytes: 1 << 20,
    concurrency: 1,
    create: async (key, parts) => {
      const bytes = parts.reduce((sum, { length }) => sum + length, 0)
      if (bytes > free()) throw new StoreError('full', 'refused', 'over the quota')
      return !sizes.has(key) && sizes.set(key, bytes).has(key)
    },
    get: async () => undefined,
    list: async (prefix, { limit }) =>
      [...sizes.keys()]
        .filter(key => key.startsWith(prefix))
        .sort()
        .slice(0, limit),
    remove: async keys => keys.forEach(key => sizes.delete(key)),
  }
  let now = 0
  const options = {
    store,
    name: 's3://b',
    clock: { ...nodeClock, now: () => now },
    logBytes: () => log,
  }
  const [leader, other] = [new BucketSpace(options), new BucketSpace(options)]
  const areFull = async (): Promise<readonly boolean[]> => {
    now += 60_000
    await other.check(false)
    await leader.check(true)
    return [leader, other].map(({ space }) => space !== undefined)
  }
  const gate = new SpaceGate({
    clock: options.clock,
    measure: () => leader.space,
    appliedBytes: () => log.total,
    backlogBytes: () => 0,
    brokers: () => 1,
  })
  return { log, sizes, free, leader, other, areFull, gate }
}

it('tells the maintenance leader that another broker was refused, and recovers both after a trim', async () => {
  const { log, sizes, free, other, areFull } = setUp()
  expect(await areFull()).toEqual([false, false])
  other.onRefused()
  log.live = 0
  expect(await areFull()).toEqual([true, true])
  expect(free()).toBeGreaterThan(4 << 20)
  log.total = 0
  expect(await areFull()).toEqual([false, false])
  expect(sizes.size).toBe(0)
})

it('deletes only its own keys', async () => {
  const { sizes, leader, areFull } = setUp()
  const names = Array.from({ length: 30 }, (_, i) => `000000-a/b/${i}`)
  const foreign = [...names, '01', 'full', 'logloom-ballast-00.bak'].map(name => `reserve/${name}`)
  for (const key of foreign) sizes.set(key, 0)
  await areFull()
  expect(sizes.size).toBeGreaterThan(foreign.length)
  leader.onRefused()
  await areFull()
  await leader.remove()
  expect([...sizes.keys()]).toEqual(foreign)
})

it('limits commits and compaction each time the bucket is full, and keeps space for deletions', async () => {
  const { log, free, leader, areFull, gate } = setUp()
  const commit: Command = { type: 'resetOffsets', group: 'g'.repeat(200), offsets: [[0, 0, 0]] }
  const headroom = new Headroom(gate, nodeClock)
  for (let round = 0; round < 2; round++) {
    log.total = 30 << 20
    expect(await areFull()).toEqual([false, false])
    expect(gate.admit(commit)).toBeUndefined()
    log.total += free()
    leader.onRefused()
    await areFull()
    let commits = 0
    for (; free() > 0 && gate.admit(commit) === undefined; commits++) log.total += 350
    expect(commits).toBeGreaterThan(1000)
    expect(() => {
      for (; free() > 0; log.total += 10_000) headroom.requireSpare(10_000)
    }).toThrow('the cleaner needs')
    expect(free()).toBeGreaterThan(1 << 20)
    expect(gate.admit({ type: 'deleteTopic', topicId: 0 })).toBeUndefined()
  }
})
