// The first seeds of the scenarios that commands.long.test.ts does not run.

import { expect, it } from 'vitest'
import { commandSeeds, otherSeeds } from './first-seeds.ts'
import { scenarios } from './run.ts'
import { testFirstSeeds } from './seed-tests.ts'

it('lists each scenario in exactly one table', () => {
  const listed = [...Object.keys(otherSeeds), ...Object.keys(commandSeeds)]
  expect(listed.sort()).toEqual(Object.keys(scenarios).sort())
})

testFirstSeeds(otherSeeds)
