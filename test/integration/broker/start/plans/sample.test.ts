// A seeded sample of table.long.test.ts.

import { hash } from 'node:crypto'
import { it } from 'vitest'
import { testSeed } from '../../../../support/seed.ts'
import { checkRow } from './check-row.ts'
import { expectedOf, nameOf, type Row, rows } from './oracle.ts'
import { World } from './world.ts'

it('a sample of starts serves the named log or fails without a write, as predicted', async () => {
  const world = await World.create()
  const rank = (row: Row): string => hash('sha1', `${testSeed} ${nameOf(row)}`)
  const counts = new Map<string, number>()
  for (const row of rows.toSorted((a, b) => rank(a).localeCompare(rank(b)))) {
    const expected = expectedOf(row)
    const kind = typeof expected === 'string' ? expected : expected.plan
    const count = counts.get(kind) ?? 0
    counts.set(kind, count + 1)
    if (count < (kind === 'rejected' ? 100 : 1)) await checkRow(world, row)
  }
})
