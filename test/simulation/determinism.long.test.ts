// The first seeds of the scenarios that test the log and the stored state. commands.long.test.ts has the others.

import { expect, it } from 'vitest'
import { commandSeeds, storageSeeds } from './first-seeds.ts'
import { scenarios } from './run.ts'
import { testFirstSeeds } from './seed-tests.ts'

it('lists each scenario in exactly one table', () => {
  const listed = [...Object.keys(storageSeeds), ...Object.keys(commandSeeds)]
  expect(listed.sort()).toEqual(Object.keys(scenarios).sort())
})

testFirstSeeds(storageSeeds)
