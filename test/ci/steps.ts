// Runs the steps of a stage, and counts their results. A test that was skipped or did not run fails its stage.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { delimiter, join, relative } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import type { ReleaseName } from '../compatibility/upgrade/releases.ts'
import { withDirectory } from '../support/temp-directory.ts'
import { type Stage, type TestList, toolsDirectory } from './stage.ts'

export interface Counts {
  readonly passed: number
  /** A description of each. */
  readonly failed: readonly string[]
  readonly skipped: readonly string[]
}

/** The part of vitest's JSON report that is used here. */
export interface Report {
  readonly testResults: readonly {
    readonly name: string
    readonly message: string
    readonly assertionResults: readonly {
      readonly fullName: string
      readonly status: string
      readonly failureMessages: readonly string[]
    }[]
  }[]
}

type Command = readonly [program: string, ...args: string[]]

/** Only detects hangs. */
const stepTimeoutMs = 45 * 60_000
/** A background step can last as long as all the stages beside it. */
const backgroundTimeoutMs = 2 * stepTimeoutMs
const outputLengthMax = 100_000
/** The cache saves each stage from transforming the sources again, if they share a config file. `npm ci` deletes it. */
const vitest = [
  'node',
  'node_modules/vitest/vitest.mjs',
  'run',
  '--experimental.fsModuleCache',
  '--config=vitest.all.config.ts',
] as const
/** Beside a busy process, it gets a tenth of a core: enough for vitest's own timeouts, but not for those of tests. */
const backgroundVitest = ['nice', '-n', '10', ...vitest, `--testTimeout=${stepTimeoutMs}`] as const

/**
 * Starts the stages in order, each after the previous one unless that runs in the background.
 * @returns their results, in the same order
 */
export async function scheduleStages<T>(
  list: TestList,
  run: (name: string, stage: Stage) => Promise<T>,
): Promise<readonly T[]> {
  const results: Promise<T>[] = []
  for (const [name, stage] of Object.entries(list)) {
    if (stage.schedule === 'exclusive') await Promise.all(results)
    const result = run(name, stage)
    results.push(result)
    if (stage.schedule !== 'background') await result
  }
  return Promise.all(results)
}

export async function runStage(stage: Stage): Promise<Counts> {
  const { script, onNode, files, longer, programs = [], guard, workers = 2, schedule } = stage
  const env = { VITEST_MAX_WORKERS: String(workers) }
  const counts: Counts[] = []
  if (script === 'check') counts.push(await runCommand(['npm', 'run', 'check']))
  if (script === 'test') counts.push(await runTests(['npm', 'test', '--'], [], {}))
  for (const major of onNode?.majors ?? []) {
    const quick = [...vitest, '--project=quick'] as const
    counts.push(await runTests(quick, onNode?.paths ?? [], { ...env, PATH: pathWithNode(major) }))
  }
  const all = schedule === 'background' ? backgroundVitest : vitest
  const timeoutMs = schedule === 'background' ? backgroundTimeoutMs : stepTimeoutMs
  if (files !== undefined) counts.push(await runTests(all, files, env, timeoutMs))
  if (longer !== undefined)
    counts.push(await runTests(all, longer.files, { ...env, ...longer.env }, timeoutMs))
  await forEachConcurrent(programs, workers, async ([module, ...args]) => {
    counts.push(await runCommand(['node', `dist/test/${module}.js`, ...args]))
  })
  if (guard !== undefined) counts.push(await runGuardStep(guard))
  return sumCounts(counts)
}

export function sumCounts(all: readonly Counts[]): Counts {
  return {
    passed: all.reduce((sum, { passed }) => sum + passed, 0),
    failed: all.flatMap(({ failed }) => failed),
    skipped: all.flatMap(({ skipped }) => skipped),
  }
}

/** Counts a vitest run that was started for `paths`. */
export function countTests(
  { testResults }: Report,
  paths: readonly string[],
  exitCode: number | null,
): Counts {
  const failed: string[] = []
  const skipped: string[] = []
  let passed = 0
  for (const { name, message, assertionResults } of testResults) {
    const file = relative('.', name)
    if (message !== '') failed.push(`${file}: ${message}`)
    for (const { fullName, status, failureMessages } of assertionResults) {
      if (status === 'passed') passed++
      else if (status === 'failed') failed.push(`${file}: ${fullName}: ${failureMessages[0]}`)
      else skipped.push(`${file}: ${fullName}`)
    }
  }
  for (const path of paths) {
    if (!testResults.some(({ name }) => name.includes(path))) failed.push(`${path} did not run`)
  }
  // An unhandled error, for example, fails no test.
  if (failed.length === 0 && (exitCode !== 0 || passed === 0)) {
    failed.push(`vitest exited with ${exitCode} after ${passed} passed tests`)
  }
  return { passed, failed, skipped }
}

function runTests(
  [program, ...args]: Command,
  paths: readonly string[],
  env: Readonly<Record<string, string>>,
  timeoutMs = stepTimeoutMs,
): Promise<Counts> {
  return withDirectory(async directory => {
    const file = join(directory, 'report.json')
    const reporters = ['--reporter=default', '--reporter=json', `--outputFile.json=${file}`]
    const child = spawn(program, [...args, ...paths, ...reporters], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'inherit', 'inherit'],
      timeout: timeoutMs,
    })
    const [code] = (await once(child, 'exit')) as [number | null]
    const report = existsSync(file)
      ? (JSON.parse(readFileSync(file, 'utf8')) as Report)
      : { testResults: [] }
    return countTests(report, paths, code)
  })
}

/** An error counts as one failure, so that the later stages still run. */
async function runGuardStep(release: ReleaseName): Promise<Counts> {
  try {
    const { runGuard } = await import('../compatibility/upgrade/programs/guard.ts')
    return await runGuard({ release })
  } catch (error) {
    return { passed: 0, failed: [`the guard for ${release}: ${inspect(error)}`], skipped: [] }
  }
}

/** Counts as one test. Its output is printed at the end, because others run beside it. */
async function runCommand(command: Command): Promise<Counts> {
  const [program, ...args] = command
  const startMs = performance.now()
  const child = spawn(program, args, { stdio: ['ignore', 'pipe', 'pipe'], timeout: stepTimeoutMs })
  let output = ''
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding('utf8').on('data', (text: string) => {
      output = (output + text).slice(-outputLengthMax)
    })
  }
  const closed = once(child, 'close')
  const [code] = (await once(child, 'exit')) as [number | null]
  // A process that it has left behind may keep the pipes open.
  await Promise.race([closed, sleep(5000, undefined, { ref: false })])
  for (const stream of [child.stdout, child.stderr]) stream.destroy()
  const name = command.join(' ')
  console.log(`-- ${name} (${Math.round((performance.now() - startMs) / 1000)} s)\n${output}`)
  if (code === 0) return { passed: 1, failed: [], skipped: [] }
  const reason = /^FAILED.*/ms.exec(output)?.[0] ?? output.slice(-500)
  return { passed: 0, failed: [`${name} exited with ${code}: ${reason}`], skipped: [] }
}

/** @throws if that version is not installed */
function pathWithNode(major: number): string {
  const bin = join(toolsDirectory, `node${major}/node_modules/.bin`)
  console.log(`-- Node ${execFileSync(join(bin, 'node'), ['--version'], { encoding: 'utf8' })}`)
  return `${bin}${delimiter}${process.env['PATH']}`
}
