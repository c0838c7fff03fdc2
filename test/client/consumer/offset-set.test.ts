import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { OffsetSet } from '../../../client/consumer/offset-set.ts'

it('behaves like a Set, with gaps and removals in any order', async () => {
  const step = fc.tuple(fc.constantFrom(0, 1, 1, 3), fc.nat(8))
  await fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), steps => {
      const [set, model] = [new OffsetSet(), new Set<number>()]
      let last = -1
      for (const [distance, back] of steps) {
        last += distance
        if (distance > 0) for (const each of [set, model]) each.add(last)
        const offset = last + 1 - back
        expect([set.has(offset), set.delete(offset), set.size, set.first]).toEqual([
          model.has(offset),
          model.delete(offset),
          model.size,
          Math.min(...model),
        ])
      }
    }),
  )
})
