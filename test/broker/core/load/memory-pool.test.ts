import { setImmediate as tick } from 'node:timers/promises'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { type Input, InputMemory } from '../../../../broker/core/load/input-memory.ts'
import { MemoryBudget } from '../../../../broker/core/load/memory-budget.ts'
import { allowanceBytes, MemoryPool, PoolClient } from '../../../../broker/core/load/memory-pool.ts'
import { nodeClock } from '../../../../loglets/ports/node-clock.ts'
import { testSeed } from '../../../support/seed.ts'

const mib = 1 << 20

/** A pool of 16 MiB whose share for unproven clients is held, and for which 100 more of them wait. */
function crowdedPool() {
  const pool = new MemoryPool(16 * mib, nodeClock)
  const holders: PoolClient[] = []
  while (pool.hasCapacity(new PoolClient(), mib)) {
    holders.push(new PoolClient())
    pool.add(holders.at(-1) as PoolClient, mib)
  }
  const granted: number[] = []
  for (let i = 0; i < 100; i++) pool.wait(new PoolClient(), mib, () => granted.push(i))
  return { granted, holders, pool }
}

it('keeps an allowance for each client, and a quarter for proven ones', () => {
  const { holders, pool } = crowdedPool()
  expect(holders).toHaveLength(12)
  expect(pool.isUnderPressure).toBe(true)
  const client = new PoolClient()
  expect(pool.hasCapacity(client, allowanceBytes)).toBe(true)
  expect(pool.hasCapacity(client, allowanceBytes + 1)).toBe(false)
  pool.prove(client)
  expect(pool.hasCapacity(client, 4 * mib)).toBe(true)
  expect(pool.hasCapacity(client, 5 * mib)).toBe(false)
})

it('serves unproven clients from both ends of their queue', async () => {
  const { granted, holders, pool } = crowdedPool()
  for (const holder of holders.slice(0, 4)) pool.add(holder, -mib)
  await tick()
  expect(granted).toEqual([99, 0, 98, 1])
})

it('bounds the allowances of many clients', () => {
  const pool = new MemoryPool(16 * mib, nodeClock)
  let clients = 0
  for (; pool.hasCapacity(new PoolClient(), allowanceBytes); clients++)
    pool.add(new PoolClient(), allowanceBytes)
  expect(clients * allowanceBytes).toBe(16 * mib)
})

class Upload implements Input {
  readonly memory: InputMemory
  partialBytes = 0
  pendingBytes = 0
  readonly isDelayed = false
  readonly expectedBytes: number
  readonly size: number
  isDone = false

  constructor(budget: MemoryBudget, size: number, isDeclared: boolean) {
    const settings = { frameBytesMax: 2 * mib, slowConsumerMs: 10_000 }
    this.size = size
    this.expectedBytes = isDeclared ? size : 4 * mib
    this.memory = new InputMemory({ settings, load: { budget } }, this)
  }

  onMemory(): void {}

  /** Ends the request if it is complete, or else reads one chunk if that is allowed. */
  step(): void {
    if (this.pendingBytes > 0) {
      this.pendingBytes = 0
      this.isDone = true
    } else if (this.memory.update()) this.partialBytes += 64 << 10
    if (this.partialBytes >= this.size) {
      this.partialBytes = 0
      this.pendingBytes = this.size
      this.memory.onRequest(this.size)
    }
    this.memory.update()
  }
}

it('completes uploads of any size and speed within its bound, and then holds nothing', async () => {
  const shape = fc.record({
    size: fc.integer({ min: 1, max: 4 * mib }),
    isDeclared: fc.boolean(),
    chunksPerRound: fc.integer({ min: 1, max: 20 }),
  })
  const property = fc.property(fc.array(shape, { minLength: 30, maxLength: 60 }), async all => {
    const budget = new MemoryBudget(16 * mib, nodeClock)
    const uploads = all.map(({ size, isDeclared }) => new Upload(budget, size, isDeclared))
    const bytesMax = budget.shareBytes + budget.uploads.bytesMax + all.length * allowanceBytes
    for (let round = 0; uploads.some(({ isDone }) => !isDone); round++) {
      expect(round).toBeLessThan(70 * all.length)
      for (const [i, upload] of uploads.entries())
        for (let n = all[i]?.chunksPerRound ?? 0; n > 0 && !upload.isDone; n--) upload.step()
      const bytes = uploads.reduce((sum, each) => sum + each.partialBytes + each.pendingBytes, 0)
      expect(bytes).toBeLessThanOrEqual(bytesMax)
      await tick()
    }
    expect([budget.heldBytes, budget.unreservedInputBytes]).toEqual([0, 0])
    expect(budget.uploads.isAmple).toBe(true)
  })
  await fc.assert(property, { seed: testSeed, numRuns: 20 })
})

it('gives up a stalled upload only while memory is short, and never one that advances', () => {
  const budget = new MemoryBudget(4 * mib, nodeClock)
  const [stalled, slow] = [new Upload(budget, mib, true), new Upload(budget, mib, true)]
  for (const upload of [stalled, slow]) upload.step()
  const check = (now: number): readonly (string | undefined)[] => {
    slow.partialBytes += 2048
    slow.memory.update()
    return [stalled.memory.check(now), slow.memory.check(now)]
  }
  for (const now of [0, 1000, 20_000]) expect(check(now)).toEqual([undefined, undefined])
  const others = [1, 2, 3, 4, 5].map(() => new Upload(budget, mib, true))
  for (let i = 0; i < 10; i++) for (const upload of others) upload.step()
  expect(check(21_000)).toEqual(['its request made no progress for 21000 ms', undefined])
})
