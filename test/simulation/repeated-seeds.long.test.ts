// The gate runs one seed of each scenario a second time. This repeats two more.
//
// Areas: broker, client, loglets

import { expect, it } from 'vitest'
import { commandSeeds, otherSeeds } from './first-seeds.ts'
import { runScenario } from './seed-tests.ts'

it.each(Object.keys({ ...otherSeeds, ...commandSeeds }))('%s is deterministic', async name => {
  expect(await runScenario(name, 2, 2)).toEqual(await runScenario(name, 2, 2))
})
