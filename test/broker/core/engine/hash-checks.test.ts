// Which brokers must stop when their states diverge (invariant 8).

import { expect, it } from 'vitest'
import { HashChecks, hashCheckEvery } from '../../../../broker/core/engine/hash-checks.ts'

/** The other brokers have sessions 2, 3, … */
function checks(): HashChecks {
  const made = new HashChecks(0)
  made.sample(hashCheckEvery.value, () => 'mine')
  return made
}
const note = (hash: string): { at: number; hash: string } => ({ at: 1, hash })

it('of three brokers, only the one that differs stops, in any order of samples', () => {
  const good = checks()
  expect(good.compare(note('other'), 3, [2, 3])).toEqual({ same: false, outvoted: false })
  expect(good.compare(note('mine'), 2, [2, 3])).toEqual({ same: true, outvoted: false })
  const bad = checks()
  expect(bad.compare(note('other'), 2, [2, 3])).toEqual({ same: false, outvoted: false })
  expect(bad.compare(note('other'), 3, [2, 3])).toEqual({ same: false, outvoted: true })
})

it('of two brokers, both stop', () => {
  expect(checks().compare(note('other'), 2, [2])).toEqual({ same: false, outvoted: true })
})

it('a tie among four stops all, but only after all have reported', () => {
  const four = checks()
  expect(four.compare(note('other'), 2, [2, 3, 4]).outvoted).toBe(false)
  expect(four.compare(note('other'), 3, [2, 3, 4]).outvoted).toBe(false)
  expect(four.compare(note('mine'), 4, [2, 3, 4])).toEqual({ same: true, outvoted: true })
})

it('two of five members are no majority, even if only one other broker is running', () => {
  const two = checks()
  expect(two.compare(note('mine'), 2, [2, 3], 5).outvoted).toBe(false)
  expect(two.compare(note('other'), 3, [2, 3], 5).outvoted).toBe(true)
  const three = checks()
  three.compare(note('mine'), 2, [2, 3, 4], 5)
  three.compare(note('mine'), 3, [2, 3, 4], 5)
  expect(three.compare(note('other'), 4, [2, 3, 4], 5).outvoted).toBe(false)
})

it('ignores samples from closed sessions and samples that cannot be compared', () => {
  const left = checks()
  left.compare(note('other'), 2, [2, 3])
  expect(left.compare(note('mine'), 3, [3])).toEqual({ same: true, outvoted: false })
  expect(left.compare({ at: 7, hash: 'other' }, 3, [3])).toEqual({ same: true, outvoted: false })
})
