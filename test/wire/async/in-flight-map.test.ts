import { expect, it } from 'vitest'
import { InFlightMap } from '../../../wire/async/in-flight-map.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'

it.each([1, 2, 3, 4])('behaves like a Map with sorted keys (seed %i)', seed => {
  const random = new FuzzRandom(seed)
  const map = new InFlightMap<{ step: number }>()
  const model = new Map<number, { step: number }>()
  let next = 0
  for (let step = 0; step < 3000; step++) {
    const known = [...model.keys()].sort((a, b) => a - b)
    // Usually the oldest key is deleted and a newer one added, but not always.
    const old = random.oneIn(4) ? random.below(next + 2) : (known[0] ?? 0)
    const action = random.below(10)
    if (action < 5) {
      const number = random.oneIn(5) ? random.below(next + 2) : (next += 1 + random.below(3))
      const value = { step }
      map.set(number, value)
      model.set(number, value)
    } else if (action < 9) expect(map.delete(old)).toBe(model.delete(old))
    else if (random.oneIn(50)) {
      map.clear()
      model.clear()
    }
    expect(map.get(old)).toBe(model.get(old))
    expect(map.size).toBe(model.size)
    if (step % 50 > 0) continue
    const left = [...model].sort(([a], [b]) => a - b)
    expect(map.keys()).toEqual(left.map(([number]) => number))
    expect(map.values()).toEqual(left.map(([, value]) => value))
  }
})

it('deletes in any order in amortized constant time', () => {
  const count = 100_000
  const map = new InFlightMap<object>()
  for (let i = 0; i < count; i++) map.set(i, {})
  // Keep the oldest key. Shifting the others on each delete took 18 s.
  for (let i = 1; i < count; i++) map.delete(i)
  expect(map.keys()).toEqual([0])
}, 10_000)
