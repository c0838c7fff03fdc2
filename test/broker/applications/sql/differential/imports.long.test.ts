// Random imports store the values of their files, or fail. LOGLOOM_TEST_STATEMENTS sets their number.

import { expect, it } from 'vitest'
import { testSeed } from '../../../../support/seed.ts'
import { type ImportResult, runImports } from './run-imports.ts'

const count = Number(process.env['LOGLOOM_TEST_STATEMENTS'] ?? 100)

it('changes no value, and accepts ordinary imports', {
  timeout: 600_000 + 1000 * count,
}, async () => {
  const results: ImportResult[] = []
  for await (const result of runImports(count, testSeed)) results.push(result)
  const ordinary = results.filter(({ isOrdinary }) => isOrdinary)
  const rejected = ordinary.filter(({ outcome }) => outcome === 'rejected')
  const different = results.filter(({ outcome }) => outcome === 'different')
  console.log(
    `seed ${testSeed}: ${different.length} different, ${rejected.length} of ${ordinary.length} rejected`,
  )
  expect(different.slice(0, 10)).toEqual([])
  expect(rejected.length / ordinary.length, JSON.stringify(rejected.slice(0, 10))).toBeLessThan(
    0.02,
  )
})
