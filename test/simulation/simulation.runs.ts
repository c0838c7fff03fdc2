import { freshSeed, program, type Run } from '../ci/target.ts'
import { scenarios } from './run.ts'

const names = Object.keys(scenarios)
const seedsInTotal = 2000
const range = [
  '--from',
  String(freshSeed()),
  '--seeds',
  String(Math.ceil(seedsInTotal / names.length)),
]

export const runs: readonly Run[] = [
  ...names.map(
    (name): Run => ({
      name: `fresh seeds of ${name}`,
      when: 'full',
      action: program('simulation/run', '--scenario', name, ...range),
    }),
  ),
  { name: 'function coverage', areas: ['broker/service'], action: program('simulation/coverage') },
]
