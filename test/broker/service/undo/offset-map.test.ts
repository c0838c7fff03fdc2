// A group's offsets in a replaced topic, against a list of all appended records.

import { expect, it } from 'vitest'
import { OffsetMap } from '../../../../broker/service/undo/offset-map.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'

const [sources, targets] = [3, 4]

/** Appends single records to random targets. @returns the origin of each record of each target */
function fill(map: OffsetMap, random: FuzzRandom, count: number) {
  const ends = Array<number>(sources).fill(0)
  const origins = Array.from({ length: targets }, (): [source: number, offset: number][] => [])
  for (let i = 0; i < count; i++) {
    const [source, target] = [random.below(sources), random.below(targets)]
    const offset = (ends[source] as number)++
    map.add(source, offset + 1, target, (origins[target] ?? []).push([source, offset]) - 1)
  }
  return { ends, origins }
}

it.each([
  ['exactly the first unread record', 1000, 0],
  ['no later record once its marks have been joined, and few earlier ones', 450_000, 200],
])('finds %s', (_, count, repeatedMax) => {
  const random = new FuzzRandom(1)
  const map = new OffsetMap()
  const { ends, origins } = fill(map, random, count)
  for (let round = 0; round < 10; round++) {
    const committed = ends.map(end => random.below(end - 100))
    for (const [target, records] of origins.entries()) {
      const exact = records.findIndex(([source, offset]) => offset >= (committed[source] ?? 0))
      const found = map.firstUnread(target, source => committed[source] ?? 0) ?? Infinity
      expect(found).toBeLessThanOrEqual(exact)
      expect(found).toBeGreaterThanOrEqual(exact - repeatedMax)
    }
  }
  expect(map.firstUnread(0, source => ends[source] ?? 0)).toBeUndefined()
})
