// Two brokers share the ballast of a bucket with a quota.

import { expect, it } from 'vitest'
import { BucketSpace } from '../../../broker/engine/space/bucket-space.ts'
import { type BlockStore, StoreError } from '../../../loglets/block/block-store.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'

it('tells the job leader that another broker was refused, and recovers both after a trim', async () => {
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
    list: async () => [...sizes.keys()].sort(),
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
  expect(await areFull()).toEqual([false, false])
  other.onRefused()
  log.live = 0
  expect(await areFull()).toEqual([true, true])
  expect(free()).toBeGreaterThan(4 << 20)
  log.total = 0
  expect(await areFull()).toEqual([false, false])
  expect(sizes.size).toBe(0)
})
