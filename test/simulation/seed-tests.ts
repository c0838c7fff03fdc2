// Defines the tests of a table in first-seeds.ts.

import { describe, expect, it } from 'vitest'
import type { SeedTable } from './first-seeds.ts'
import type { RunResult } from './log-scenario.ts'

// Node runs the compiled simulation itself. In the sources, Vitest turns each use of an import into a getter call.
const compiled = new URL('../../dist/test/simulation/run.js', import.meta.url).href
export const { runSeeds } = (await import(compiled)) as typeof import('./run.ts')

/** @returns a function for the states that all scenarios reach. It runs only those that have not run yet. */
export function testFirstSeeds(table: SeedTable): () => Promise<readonly string[]> {
  const runs = Object.entries(table).map(([name, { seeds, states }]) => {
    let results: Promise<readonly RunResult[]> | undefined
    const runOnce = () => (results ??= runScenario(name, 1, seeds))
    describe(`the ${name} scenario`, () => {
      it('keeps every invariant through the first seeds, and reaches the required states', async () => {
        const reached = reachedStates(await runOnce())
        expect(states.filter(state => !reached.includes(state))).toEqual([])
      })

      it('is deterministic for one seed, and differs for another', async () => {
        const first = (await runOnce()).slice(0, 3)
        expect(await runScenario(name, 1, 1)).toEqual(first.slice(0, 1))
        expect(new Set(first.map(({ digest }) => digest)).size).toBe(3)
      })
    })
    return runOnce
  })
  return async () => {
    const results: RunResult[] = []
    for (const runOnce of runs) results.push(...(await runOnce()))
    return reachedStates(results)
  }
}

/** @throws if a seed fails */
export async function runScenario(
  name: string,
  from: number,
  seeds: number,
): Promise<readonly RunResult[]> {
  const results: RunResult[] = []
  const { failure } = await runSeeds(name, from, { seeds }, (_, result) => results.push(result))
  if (failure === undefined) return results
  const { seed, limits, error } = failure
  throw new Error(`seed ${seed} of ${name} failed with the limits ${JSON.stringify(limits)}`, {
    cause: error,
  })
}

function reachedStates(results: readonly RunResult[]): readonly string[] {
  return results.flatMap(({ states }) => [...states.keys()])
}
