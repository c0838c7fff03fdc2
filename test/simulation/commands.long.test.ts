// The first seeds of the scenarios that test the commands. A new command fails this file until one of them applies it.
//
// CI: gate

import { expect, it } from 'vitest'
import { commandTypes } from './applied-commands.ts'
import { commandSeeds } from './first-seeds.ts'
import { testFirstSeeds } from './seed-tests.ts'

const reachedStates = testFirstSeeds(commandSeeds)

it('applies every command type of the core and of the applications', async () => {
  const reached = await reachedStates()
  expect(commandTypes.filter(type => !reached.includes(`applied ${type}`))).toEqual([])
})
