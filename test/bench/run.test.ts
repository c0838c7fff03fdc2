// The scenario runner isolates failures and cleans up.

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { BenchContext } from '../../bench/context.ts'
import { type Run, readResults } from '../../bench/results.ts'
import { runScenarios } from '../../bench/run.ts'
import { type Scenario, scenario } from '../../bench/scenario.ts'
import { NotRunError } from '../harness/not-run-error.ts'
import { startProgram } from '../harness/processes.ts'
import { temporaryDirectory } from '../support/test-directory.ts'

const run: Run = {
  begun: '2026-01-01T10:00:00.000Z',
  command: 'npm run bench',
  commit: 'abc',
  version: '1.0.0',
  machine: { cpu: 'x', memoryGb: 1, system: 'linux', node: 'v20', fileSystem: 'ext4' },
}

const fakeScenario = (name: string, work: (context: BenchContext) => Promise<number>): Scenario =>
  scenario<null, number>({
    name,
    group: 'limits',
    title: name,
    params: { tiny: null, short: null, full: null },
    seconds: () => 0.05,
    run: async (_, context) => work(context),
    section: () => ({ body: '' }),
  })

const isAlive = (pid: number): boolean => {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

describe('running scenarios', () => {
  const { BENCH_DIR } = process.env
  let results = ''
  let output = ''
  const options = () => ({
    mode: 'tiny' as const,
    run,
    results,
    stream: { write: (text: string) => (output += text) },
    timeoutFactor: 1,
    graceSeconds: 0.2,
  })

  beforeEach(() => {
    const root = temporaryDirectory()
    process.env.BENCH_DIR = root
    results = join(root, 'results')
    output = ''
  })
  afterEach(() => {
    if (BENCH_DIR === undefined) delete process.env.BENCH_DIR
    else process.env.BENCH_DIR = BENCH_DIR
  })

  it('continues after a failed scenario and counts it', async () => {
    const failing = fakeScenario('failing', async () => {
      throw new Error('broken on purpose')
    })
    const failures = await runScenarios([failing, fakeScenario('good', async () => 7)], options())
    expect(failures).toBe(1)
    const stored = readResults(results)
    expect(stored.get('failing')?.outcome).toMatchObject({
      kind: 'failed',
      reason: 'broken on purpose',
    })
    expect(stored.get('good')).toMatchObject({ outcome: { kind: 'ok' }, measured: { result: 7 } })
    expect(output).toContain('failing: failed: broken on purpose')
  })

  it('does not count a scenario that cannot run as a failure', async () => {
    const absent = fakeScenario('absent', async () => {
      throw new NotRunError('not installed')
    })
    expect(await runScenarios([absent], options())).toBe(0)
    expect(readResults(results).get('absent')?.outcome).toMatchObject({ kind: 'not run' })
  })

  it('keeps earlier figures after a failure', async () => {
    await runScenarios([fakeScenario('one', async () => 1)], options())
    const failing = fakeScenario('one', async () => {
      throw new Error('now it fails')
    })
    await runScenarios([failing], options())
    expect(readResults(results).get('one')).toMatchObject({
      outcome: { kind: 'failed' },
      measured: { result: 1 },
    })
  })

  it('stops the processes and removes the data of a failed scenario', async () => {
    let pid = 0
    let directory = ''
    const failing = fakeScenario('failing', async context => {
      directory = context.directory('data')
      const child = startProgram('sleep', ['1000'])
      ;({ pid } = child)
      context.defer(() => child.stop())
      throw new Error('broken on purpose')
    })
    await runScenarios([failing], options())
    expect(pid).toBeGreaterThan(0)
    expect(isAlive(pid)).toBe(false)
    expect(existsSync(directory)).toBe(false)
    expect(readdirSync(process.env.BENCH_DIR ?? '')).toEqual(['results'])
  })

  it('times out a hanging scenario and kills its processes', async () => {
    let pendingLine: Promise<string> | undefined
    const hanging = fakeScenario('hanging', async () => {
      const child = startProgram('sleep', ['1000'])
      pendingLine = child.line()
      await pendingLine
      return 0
    })
    const failures = await runScenarios([hanging, fakeScenario('next', async () => 2)], options())
    expect(failures).toBe(1)
    expect(readResults(results).get('hanging')?.outcome).toMatchObject({
      reason: expect.stringContaining('timed out'),
    })
    expect(readResults(results).get('next')?.outcome).toEqual({ kind: 'ok' })
    await expect(pendingLine).rejects.toThrow('exited')
  })
})
