// A stage is green only if all its tests ran and passed.

import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { countTests, type Report, runStage, scheduleStages } from './steps.ts'

function report(message: string, ...statuses: readonly string[]): Report {
  const assertionResults = statuses.map(status => ({
    fullName: 'test',
    status,
    failureMessages: ['why'],
  }))
  return { testResults: [{ name: 'a.test.ts', message, assertionResults }] }
}

it('counts passed, failed and skipped tests', () => {
  expect(countTests(report('', 'passed', 'failed', 'todo'), ['a.test.ts'], 1)).toEqual({
    passed: 1,
    failed: ['a.test.ts: test: why'],
    skipped: ['a.test.ts: test'],
  })
})

it.each([
  ['a file that does not load', report('syntax error'), [], 1],
  ['a file that did not run', report('', 'passed'), ['b.test.ts'], 0],
  ['an error outside the tests', report('', 'passed'), [], 1],
  ['a run without tests', { testResults: [] }, [], 0],
])('fails for %s', (_, results, paths, exitCode) => {
  expect(countTests(results, paths, exitCode).failed).toHaveLength(1)
})

it('fails for a program that exits with an error', async () => {
  expect(await runStage({ programs: [['compatibility/kafka/run']] })).toMatchObject({
    passed: 0,
    failed: [expect.stringContaining('exited with 2: usage')],
  })
})

it('overlaps a background stage with the next ones, but not with an exclusive one', async () => {
  const events: string[] = []
  const list = {
    a: { schedule: 'background' },
    b: {},
    c: {},
    d: { schedule: 'exclusive' },
  } as const
  const results = await scheduleStages(list, async name => {
    events.push(`start ${name}`)
    for (let turns = name === 'a' ? 5 : 1; turns > 0; turns--) await setImmediate()
    events.push(`end ${name}`)
    return name
  })
  expect(events.join(', ')).toBe('start a, start b, end b, start c, end c, end a, start d, end d')
  expect(results).toEqual(['a', 'b', 'c', 'd'])
})
