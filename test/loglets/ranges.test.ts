// The operations on ranges agree with those on sets of positions.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { intersect, isRanges, type Ranges, span, subtract, union } from '../../loglets/ranges.ts'

const all = Array.from({ length: 16 }, (_, i) => i)
const toRanges = (positions: readonly number[]): Ranges =>
  union(positions.map(at => span(at, at + 1)))

it('unites, subtracts and intersects like sets', async () => {
  await fc.assert(
    fc.property(fc.subarray(all), fc.subarray(all), (a, b) => {
      const check = (ranges: Ranges, has: (at: number) => boolean): void => {
        expect(isRanges(ranges)).toBe(true)
        expect(ranges.flatMap(([from, to]) => all.slice(from, to))).toEqual(all.filter(has))
      }
      check(union([toRanges(a), toRanges(b)]), at => a.includes(at) || b.includes(at))
      check(subtract(toRanges(a), toRanges(b)), at => a.includes(at) && !b.includes(at))
      check(intersect(toRanges(a), toRanges(b)), at => a.includes(at) && b.includes(at))
    }),
  )
})
