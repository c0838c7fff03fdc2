// The first seeds of the scenarios that commands.long.test.ts does not run, and slow seeds that have found bugs.
//
// CI: gate

import { expect, it } from 'vitest'
import { commandSeeds, otherSeeds } from './first-seeds.ts'
import { scenarios } from './run.ts'
import { runSeeds, testFirstSeeds } from './seed-tests.ts'

it('lists each scenario in exactly one table', () => {
  const listed = [...Object.keys(otherSeeds), ...Object.keys(commandSeeds)]
  expect(listed.sort()).toEqual(Object.keys(scenarios).sort())
})

testFirstSeeds(otherSeeds)

it('replaces a stripe within 3 s if its node cannot dial, and its filler is sent late', async () => {
  const { failure } = await runSeeds('network', 401_974, { seeds: 1 })
  expect(failure).toBeUndefined()
})

it.each([200_037, 200_040])(
  'finds a slow disk whose first probe is unclear, seed %i',
  async seed => {
    const { failure } = await runSeeds('disks', seed, { seeds: 1 })
    expect(failure).toBeUndefined()
  },
)

it('frees the deleted records on a full disk that the open segment has left', async () => {
  const { failure } = await runSeeds('operator', 200_036, { seeds: 1 })
  expect(failure).toBeUndefined()
})

it('returns to ok once the node that has witnessed a rollback serves again', async () => {
  const { failure } = await runSeeds('procedures', 200_127, { seeds: 1 })
  expect(failure).toBeUndefined()
})

it.each([
  ['has one broken link and one slow link', 210_128],
  ['loses its quorum after an overload', 400_336],
])('moves the clients of a node that %s', async (_, seed) => {
  const { failure } = await runSeeds('network', seed, { seeds: 1 })
  expect(failure).toBeUndefined()
})
