import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { ReadPositions } from '../../../client/reader/read-positions.ts'

it('each version keeps its positions, whatever is changed afterwards', async () => {
  const changes = fc.array(fc.tuple(fc.nat(), fc.nat()), { maxLength: 40, size: 'max' })
  const property = fc.property(fc.integer({ min: 1, max: 8 }), changes, (count, all) => {
    const partitions = Array.from({ length: count }, (_, partition) => ({ topic: 't', partition }))
    let nexts = partitions.map(() => 0)
    let positions = new ReadPositions(partitions, nexts)
    const versions = all.map(([at, next]) => {
      nexts = nexts.with(at % count, next)
      positions = positions.with(at % count, next)
      return { nexts, positions }
    })
    for (const version of versions)
      expect(version.positions.list().map(({ next }) => next)).toEqual(version.nexts)
  })
  await fc.assert(property, { seed: 1 })
})
