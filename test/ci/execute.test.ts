// A run is green only if all its tests ran and passed.

import { expect, it, onTestFinished, vi } from 'vitest'
import { until } from '../support/until.ts'
import { countTests, type Report } from './counts.ts'
import { execute, splitReport } from './execute.ts'
import { runProcess } from './process.ts'
import type { Target } from './target.ts'

function report(message: string, ...statuses: readonly string[]): Report {
  const assertionResults = statuses.map(status => ({
    fullName: 'test',
    status,
    failureMessages: ['why'],
  }))
  return {
    testResults: [{ name: 'a.test.ts', message, startTime: 1000, endTime: 3000, assertionResults }],
  }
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

it.each([
  [0, []],
  [1, ['a.test.ts: its vitest process exited with 1']],
])('gives each file its outcome, if the process exits with %i', (exitCode, failed) => {
  expect(splitReport(report('', 'passed'), ['a.test.ts'], exitCode)).toEqual([
    { name: 'a.test.ts', seconds: 2, counts: { passed: 1, failed, skipped: [] } },
  ])
})

it.each([
  ['echo fine', 1, []],
  ['echo "7 passed, 0 failed, 0 skipped"', 7, []],
  ['echo "FAILED: why"; exit 3', 0, [expect.stringContaining('exited with 3: FAILED: why')]],
])('counts the program %s', async (script, passed, failed) => {
  const action = { kind: 'program', command: ['sh', '-c', script] } as const
  const target: Target = { name: 'a', file: 'a', areas: [], when: 'gate', load: 'light', action }
  expect((await execute([target], {})).outcomes).toMatchObject([{ counts: { passed, failed } }])
})

it('prints a failing test while its process still runs', async () => {
  const stop = new AbortController()
  const log = vi.spyOn(console, 'log').mockImplementation(() => stop.abort())
  onTestFinished(() => log.mockRestore())
  const script = 'echo other; echo "failing: a test"; sleep 600'
  await runProcess(['sh', '-c', script], { signal: stop.signal })
  expect(log.mock.calls).toEqual([['failing: a test']])
})

it('fails for a program that is not installed', async () => {
  expect(await runProcess(['/missing/node'], {})).toMatchObject({
    code: null,
    output: expect.stringContaining('ENOENT'),
  })
})

it('ends what a program has left running', async () => {
  const { output } = await runProcess(['sh', '-c', 'sleep 600 & echo $!'], {})
  // A zombie has ended too.
  const state = async (): Promise<string> =>
    (await runProcess(['ps', '-o', 'stat=', '-p', output.trim()], {})).output
  await until(async () => /^\s*(Z|$)/.test(await state()))
})

it('stops a program on request', async () => {
  const stop = new AbortController()
  const exit = runProcess(['sleep', '600'], { signal: stop.signal })
  stop.abort()
  expect((await exit).code).toBeNull()
})
