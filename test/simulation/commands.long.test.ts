// The first seeds of the scenarios that test the commands. A new command fails this file until one of them applies it.

import { expect, it } from 'vitest'
import { applications } from '../../broker/applications/index.ts'
import { typeCodes } from '../../broker/state/entry/command-format.ts'
import { commandSeeds } from './first-seeds.ts'
import { testFirstSeeds } from './seed-tests.ts'

const reachedStates = testFirstSeeds(commandSeeds)

it('applies every command type of the core and of the applications', async () => {
  const types = [
    ...Object.keys(typeCodes),
    ...applications
      .flatMap(({ state }) => state ?? [])
      .flatMap(({ name, commands }) => Object.keys(commands).map(type => `${name}.${type}`)),
  ]
  const reached = await reachedStates()
  expect(types.filter(type => !reached.includes(`applied ${type}`))).toEqual([])
})
