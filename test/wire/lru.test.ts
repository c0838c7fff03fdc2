import { expect, it, vi } from 'vitest'
import { evictOldest, setRecent } from '../../wire/lru.ts'
import { FuzzRandom } from '../support/fuzz/random.ts'

it('evicts the first entry after any other changes to the map', () => {
  const random = new FuzzRandom(1)
  const map = new Map<number, number>()
  for (let step = 0; step < 20_000; step++) {
    const key = random.size(200)
    if (random.oneIn(500)) map.clear()
    if (random.oneIn(2)) map.delete(key)
    if (!random.oneIn(4)) map.set(key, step)
    if (map.size === 0 || !random.oneIn(4)) continue
    const [first] = map
    const evicted = evictOldest(map)
    expect([evicted, map.has(evicted[0])]).toEqual([first, false])
  }
})

it('uses one iterator for consecutive evictions', () => {
  const map = new Map<number, number>()
  const entries = vi.spyOn(map, 'entries')
  for (let key = 0; key < 1000; key++) setRecent(map, key, key, 2)
  expect(entries).toHaveBeenCalledTimes(1)
  expect([...map.keys()]).toEqual([998, 999])
})
