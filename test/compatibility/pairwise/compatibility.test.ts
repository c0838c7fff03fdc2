// Checks that the compatibility table covers all pairs, and runs a few of its cases; the long test runs all of them.

import { describe, expect, it } from 'vitest'
import { describeCases } from './runner.ts'
import { allCases, dimensions, exclusions, isPossible, quickCases } from './table.ts'

describe('the table', () => {
  const rows = dimensions.flat()

  it('contains a pair of rows from different dimensions unless it is excluded', () => {
    const cases = allCases().map(each => new Set<unknown>(each))
    const wrong = dimensions.flatMap(own =>
      own.flatMap(a =>
        rows
          .filter(b => !own.includes(b))
          .filter(b => cases.some(each => each.has(a) && each.has(b)) !== isPossible(a, b))
          .map(b => `${a.name} × ${b.name}`),
      ),
    )
    expect(wrong).toEqual([])
  })

  it('has unique names, and no exclusion that has lost its rows', () => {
    expect(new Set(rows.map(({ name }) => name)).size).toBe(rows.length)
    expect(exclusions.filter(({ others }) => others.length === 0)).toEqual([])
  })

  it('has every row that is not slow in its quick cases', () => {
    expect(new Set(quickCases().flat())).toEqual(new Set(rows.filter(row => !('isSlow' in row))))
  })
})

describeCases(quickCases())
