import { expect, it } from 'vitest'
import { type AcceptedDifference, evaluateResults, toResults, type Verdict } from './results.ts'

const differences: readonly AcceptedDifference[] = [
  { reason: 'intended', checks: [['a.test.ts: reads', 'expected 1']] },
]
const evaluate = (name: string, ...failures: readonly string[]): Verdict =>
  evaluateResults(toResults(name, failures), differences, part => part === 'a.test.ts')

it('accepts a listed difference without counting it as passed', () => {
  expect(evaluate('a.test.ts: reads', 'expected 1 to be 2')).toMatchObject({
    passed: 0,
    accepted: [expect.stringContaining('intended')],
    failed: [],
  })
})

it('rejects another failure of a listed check', () => {
  expect(evaluate('a.test.ts: reads', 'expected 1', 'timeout').failed).toEqual([
    expect.stringContaining('timeout'),
  ])
})

it.each(['a.test.ts: reads', 'a.test.ts: writes'])(
  'rejects a stale entry if only %s passes',
  name => {
    expect(evaluate(name).failed).toEqual([expect.stringContaining('does not fail')])
  },
)

it('ignores the entries of parts that are not selected', () => {
  expect(evaluateResults(toResults('exports: x', []), differences, () => false)).toMatchObject({
    passed: 1,
    failed: [],
  })
})

it('fails without results', () => {
  expect(evaluateResults([], [], () => true).failed).toEqual(['no check ran'])
})
