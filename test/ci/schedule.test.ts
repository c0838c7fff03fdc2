// The schedule of generated targets, on a simulated clock.

import * as fc from 'fast-check'
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { testSeed } from '../support/seed.ts'
import { type Batch, type Pool, runAll, runUntil } from './schedule.ts'
import { program, type Target } from './target.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

type Kind = Target['load'] | 'short'

/** The name of a target starts with its duration. */
function createTargets(list: readonly (readonly [Kind, number])[]): readonly Target[] {
  return list.map(([kind, seconds], i) => ({
    name: `${seconds}/${i}`,
    file: '',
    areas: [],
    when: 'changed',
    load: kind === 'short' ? 'light' : kind,
    action: kind === 'short' ? { kind } : program('x'),
  }))
}

function createPool(slowdown = 1): Pool & { readonly ran: Target[]; readonly overloads: string[] } {
  const startMs = Date.now()
  const running = new Set<Batch>()
  const [ran, overloads]: [Target[], string[]] = [[], []]
  const estimateSeconds = ({ name }: Target): number => Number.parseInt(name)
  return {
    ran,
    overloads,
    cores: 2,
    estimateSeconds,
    nowSeconds: () => (Date.now() - startMs) / 1000,
    async run(batch) {
      ran.push(...batch)
      const loads = [...running.add(batch)].map(([{ load }]) => load)
      const limit = loads.includes('timing') ? 1 : loads.includes('light') ? 3 : 2
      if (loads.length > limit) overloads.push(loads.join())
      const seconds = batch.reduce((sum, target) => sum + estimateSeconds(target), 0)
      await new Promise(resolve => setTimeout(resolve, 1000 * slowdown * seconds))
      running.delete(batch)
    },
  }
}

async function simulate<T>(run: Promise<T>): Promise<T> {
  await vi.runAllTimersAsync()
  return run
}

const lists = fc.array(
  fc.tuple(
    fc.constantFrom<Kind>('short', 'light', 'heavy', 'timing'),
    fc.integer({ min: 1, max: 200 }),
  ),
  { maxLength: 30 },
)

it('runs each target once or reports it, ends in time, and leaves out nothing that fits', async () => {
  const property = fc.property(lists, fc.nat(1500), async (list, limit) => {
    const [targets, pool] = [createTargets(list), createPool()]
    const leftOut = await simulate(runUntil(targets, pool, limit))
    expect([...pool.ran, ...leftOut].map(({ name }) => name).sort()).toEqual(
      targets.map(({ name }) => name).sort(),
    )
    expect(pool.overloads).toEqual([])
    expect(pool.nowSeconds()).toBeLessThanOrEqual(limit)
    for (const target of leftOut)
      expect(pool.nowSeconds() + pool.estimateSeconds(target)).toBeGreaterThan(limit)
  })
  await fc.assert(property, { seed: testSeed, numRuns: 60 })
})

it('starts the longest first on both cores, and timing tests last', async () => {
  const pool = createPool()
  const targets = createTargets([
    ['timing', 50],
    ['heavy', 10],
    ['heavy', 20],
    ['heavy', 30],
  ])
  await simulate(runAll(targets, pool))
  expect(pool.ran.map(pool.estimateSeconds)).toEqual([30, 20, 10, 50])
  expect(pool.nowSeconds()).toBe(80)
})

it('runs a preferred target on a slower machine, although longer ones start before it', async () => {
  const targets = createTargets([
    ['timing', 5],
    ...Array.from({ length: 20 }, () => ['heavy', 50] as const),
  ])
  const pool = createPool(1.5)
  expect(await simulate(runUntil(targets, pool, 500))).not.toContain(targets[0])
})
