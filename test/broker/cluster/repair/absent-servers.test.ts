// A new segment may include absent servers only if their replicas will be backfilled.

import { expect, it } from 'vitest'
import { Replication } from '../../../../broker/cluster/repair/replication.ts'
import { operationsLevel } from '../../../../broker/core/state/feature-level.ts'

type Options = ConstructorParameters<typeof Replication>[0]
const [before, from] = [operationsLevel - 1, operationsLevel]

it.each([
  { name: 'a finalized level', finalized: from, level: from, absent: 0, expected: true },
  { name: 'a new cluster', finalized: 0, level: from, absent: from, expected: true },
  { name: 'an old absent node', finalized: before, level: from, absent: before, expected: false },
  { name: 'an old live node', finalized: before, level: before, absent: from, expected: false },
])('expects a repair with $name: $expected', ({ finalized, level, absent, expected }) => {
  const options = { members: () => [{ finalized, level }] } as unknown as Options
  expect(new Replication(options).canRepairOnReturn([absent])).toBe(expected)
})
