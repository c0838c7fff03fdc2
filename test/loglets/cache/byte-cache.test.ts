import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { MemoryBudget } from '../../../broker/core/load/memory-budget.ts'
import { ByteCache } from '../../../loglets/cache/byte-cache.ts'
import { CachePool } from '../../../loglets/cache/cache-pool.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'

const budgetBytes = 800
const floorBytes = budgetBytes / 8
const sizes = [200, 500, 1000]

interface Entry {
  readonly key: number
  readonly value: object
  readonly bytes: number
}

const sum = (items: readonly { readonly bytes: number }[]): number =>
  items.reduce((total, { bytes }) => total + bytes, 0)

/** The specification, with lists that start at the least recently used entry. */
class Model {
  readonly caches: Entry[][] = sizes.map(() => [])
  limit = budgetBytes
  held = 0
  peak = 0

  take(cache: number, key: number): Entry | undefined {
    const entries = this.caches[cache] as Entry[]
    const at = entries.findIndex(entry => entry.key === key)
    return at < 0 ? undefined : entries.splice(at, 1)[0]
  }

  get bytes(): number {
    return sum(this.caches.flat())
  }

  /** What the work has left for the caches. */
  get left(): number {
    return Math.max(floorBytes, budgetBytes - this.peak)
  }
}

const step = fc.record({
  op: fc.constantFrom('set', 'set', 'set', 'get', 'delete', 'hold', 'sweep', 'clear'),
  cache: fc.nat(sizes.length - 1),
  key: fc.nat(9),
  bytes: fc.oneof(fc.integer({ min: 1, max: 120 }), fc.integer({ min: 1, max: 1200 })),
})

it('keeps the recently used entries of the smaller caches, within what the work leaves of the budget', async () => {
  const property = fc.property(fc.array(step, { minLength: 40, maxLength: 120 }), steps => {
    const model = new Model()
    const budget = new MemoryBudget(budgetBytes, nodeClock)
    const pool = budget.caches
    /** The entry that is being added, which counts toward its cache's size. */
    let adding: { readonly cache: number; readonly bytes: number } | undefined
    const caches = sizes.map((bytesMax, i) => {
      const onEvict = (key: number): void => {
        const entries = model.caches[i] as Entry[]
        const sizeOf = (n: number): number =>
          sum(model.caches[n] as Entry[]) + (adding?.cache === n ? adding.bytes : 0)
        const others = sizes.map((_, n) => (model.caches[n]?.length === 0 ? 0 : sizeOf(n)))
        const isPoolFull = model.bytes + (adding?.bytes ?? 0) > model.limit
        const isNeeded = sizeOf(i) > bytesMax || (isPoolFull && sizeOf(i) === Math.max(...others))
        expect([key, isNeeded]).toEqual([entries.shift()?.key, true])
      }
      return new ByteCache<number, object>({ pool, name: `c${i}`, bytesMax, onEvict })
    })
    let newestBytes = 0
    for (const { op, cache: i, key, bytes } of steps) {
      const [cache, entries] = [caches[i] as ByteCache<number, object>, model.caches[i] as Entry[]]
      if (op === 'set') {
        const entry = { key, value: {}, bytes }
        model.take(i, key)
        adding = { cache: i, bytes }
        cache.set(key, entry.value, bytes)
        adding = undefined
        entries.push(entry)
        newestBytes = bytes
      } else if (op === 'get') {
        const entry = model.take(i, key)
        if (entry !== undefined) entries.push(entry)
        expect(cache.get(key)).toBe(entry?.value)
      } else if (op === 'delete') {
        model.take(i, key)
        cache.delete(key)
      } else if (op === 'clear') {
        entries.length = 0
        cache.clear()
      } else if (op === 'hold') {
        const growth = bytes - model.held
        model.held = bytes
        model.peak = Math.max(model.peak, bytes)
        model.limit = Math.min(model.limit, model.left)
        if (key % 2 === 0) budget.add('requests', growth)
        else budget.addRequest('fetch', growth)
      } else {
        model.limit = model.left
        model.peak = model.held
        newestBytes = 0
        budget.sweep()
      }
      expect(caches.map(each => [...each.keys()])).toEqual(
        model.caches.map(each => each.map(entry => entry.key)),
      )
      expect([pool.bytesMax, pool.bytes]).toEqual([model.limit, model.bytes])
      expect(pool.bytes).toBeLessThanOrEqual(model.limit + newestBytes)
      expect(budget.heldBytes).toBe(model.held)
      const holders = [...budget.holders()].map(([, held]) => ({ bytes: held }))
      expect(sum(holders)).toBe(model.held + model.bytes)
    }
  })
  await fc.assert(property, { seed: 120, numRuns: 200 })
})

it('evicts the least recently used entry at its limit of entries', () => {
  const pool = new CachePool()
  const cache = new ByteCache<string, number>({ pool, name: 'a', bytesMax: 100, entriesMax: 2 })
  cache.set('a', 1, 1)
  cache.set('b', 2, 1)
  cache.get('a')
  cache.peek('b')
  cache.set('c', 3, 1)
  expect([...cache.keys()]).toEqual(['a', 'c'])
})

it('has capacity in a full pool only if it would stay smaller than another cache', () => {
  const pool = new CachePool(100)
  const [large, small] = ['large', 'small'].map(
    name => new ByteCache<number, number>({ pool, name, bytesMax: 100 }),
  )
  for (let key = 0; key < 8; key++) large?.set(key, key, 10)
  small?.set(0, 0, 20)
  const capacities = [large?.hasCapacity(10), small?.hasCapacity(10), small?.hasCapacity(60)]
  expect(capacities).toEqual([false, true, false])
})
