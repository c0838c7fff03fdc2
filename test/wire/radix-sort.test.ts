import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { sortByKeys } from '../../wire/radix-sort.ts'

it('sorts like a stable comparison sort, for keys of any width', async () => {
  const keyLists = fc
    .constantFrom(1, 2047, 2048, 2 ** 32, Number.MAX_SAFE_INTEGER)
    .chain(max => fc.array(fc.integer({ min: 0, max }), { maxLength: 300, size: 'max' }))
  const property = fc.property(keyLists, keys => {
    const indexes = keys.map((_, i) => keys.length - 1 - i)
    const expected = indexes.toSorted((a, b) => (keys[a] as number) - (keys[b] as number))
    expect([...sortByKeys(Int32Array.from(indexes), Float64Array.from(keys))]).toEqual(expected)
  })
  await fc.assert(property, { seed: 75 })
})
