import { expect, it } from 'vitest'
import type { Inspection } from '../../../loglets/contract.ts'
import { combineInspections } from '../../../loglets/striped/inspect-stripes.ts'

const empty: Inspection = { trimPoint: 0, tail: 0, sealed: false, missing: [] }
const damaged: Inspection = { ...empty, missing: [{ from: 0, to: Infinity, detail: 'missing' }] }
const absent: Inspection = { ...damaged, absence: 'unknown' }

it.each([
  ['an empty stripe', empty, true],
  ['an unfinished striped loglet', combineInspections([absent, empty]), true],
  ['a stripe with an entry', { ...empty, tail: 1 }, undefined],
  ['a sealed stripe', { ...empty, sealed: true }, undefined],
  ['a stripe with blocks but no marker', damaged, undefined],
])('tells whether an absent stripe beside %s may be unfinished', (_, stripe, expected) => {
  expect(combineInspections([absent, stripe]).mayBeUnfinished).toBe(expected)
})
