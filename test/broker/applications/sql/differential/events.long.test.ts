// Random queries on a topic, a table and a file give the rows of a model. run.ts has the long run.

import { expect, it } from 'vitest'
import { testSeed } from '../../../../support/seed.ts'
import { runQueries } from './run.ts'

it('gives no wrong answer, and answers ordinary queries', { timeout: 300_000 }, async () => {
  const { counts, examples } = await runQueries(480, testSeed, 40)
  expect(examples).toEqual([])
  expect(counts.ordinary.equal).toBeGreaterThan(350)
})
