import { expect, it } from 'vitest'
import { type AcceptedDifference, evaluateResults, toResults, type Verdict } from './results.ts'

const differences: readonly AcceptedDifference[] = [
  { reason: 'intended', checks: [['exports: reads', 'expected 1']] },
]
const evaluate = (name: string, ...failures: readonly string[]): Verdict =>
  evaluateResults(toResults(name, failures), differences)

it('accepts a listed difference without counting it as passed', () => {
  expect(evaluate('exports: reads', 'expected 1 to be 2')).toMatchObject({
    passed: 0,
    accepted: [expect.stringContaining('intended')],
    failed: [],
  })
})

it('rejects another failure of a listed check', () => {
  expect(evaluate('exports: reads', 'expected 1', 'timeout').failed).toEqual([
    expect.stringContaining('timeout'),
  ])
})

it.each([
  ['exports: reads', 'does not fail'],
  ['exports: writes', 'did not run'],
])('rejects a stale entry if only %s passes', (name, problem) => {
  expect(evaluate(name).failed).toEqual([expect.stringContaining(problem)])
})
