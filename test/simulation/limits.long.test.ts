// Lowering a limit that no seed reaches would prove nothing.
//
// Areas: loglets, broker/core/state, broker/core/engine

import { expect, it } from 'vitest'
import { knobs } from '../../loglets/knob.ts'
import { limitTable, realTimeKnobs } from './limit-table.ts'
import { drawLimits } from './lowered-limits.ts'
// The scenarios load each module that defines a knob.
import './run.ts'
import { runSeeds } from './seed-tests.ts'

/** Only those that lower the limit run, until one reaches it. */
const seedsMax = 300
const reached = new Set<string>()

it('lists each knob of the product, with values below its own', () => {
  expect([...Object.keys(limitTable), ...realTimeKnobs].sort()).toEqual([...knobs.keys()].sort())
  for (const [name, { values }] of Object.entries(limitTable)) {
    expect(knobs.get(name)?.value, name).toBeGreaterThan(Math.max(...values))
  }
})

it.each(Object.entries(limitTable))('reaches the limit %s', async (name, { reachedIn }) => {
  const expected = `${reachedIn} limit reached: ${name}`
  for (let seed = 1; seed <= seedsMax && !reached.has(expected); seed++) {
    if (!(name in drawLimits(reachedIn, seed))) continue
    const { failure, states } = await runSeeds(reachedIn, seed, { seeds: 1 })
    expect(failure).toBeUndefined()
    for (const state of states.keys()) reached.add(`${reachedIn} ${state}`)
  }
  expect(reached.has(expected)).toBe(true)
})
