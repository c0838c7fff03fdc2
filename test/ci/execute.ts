// Runs a batch of targets in a process, and reads the outcome of each.

import { existsSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { withDirectory } from '../support/temp-directory.ts'
import { type Counts, countTests, isGreen, type Report, sumCounts } from './counts.ts'
import { type Exit, type ProcessOptions, runProcess } from './process.ts'
import type { Batch } from './schedule.ts'
import type { Command, VitestAction } from './target.ts'

export interface Outcome {
  /** The name of the target. */
  readonly name: string
  readonly seconds: number
  readonly counts: Counts
}

export interface Execution {
  readonly outcomes: readonly Outcome[]
  readonly exit: Exit
}

const vitest = ['node', 'node_modules/vitest/vitest.mjs', 'run'] as const
const shortTests = [...vitest, '--project=short'] as const
/** The runner decides how many run at once. Unlike `--maxWorkers`, this also overrides a project's setting. */
const oneWorker = { VITEST_MAX_WORKERS: '1' }

/** `options.env` is for long tests and programs. */
export async function execute(batch: Batch, options: ProcessOptions): Promise<Execution> {
  const [{ name, action }] = batch
  const { env, ...limits } = options
  if (action.kind === 'short') {
    const files = batch.map(({ file }) => file)
    return executeFiles([...shortTests, ...files], files, { ...limits, env: oneWorker })
  }
  const { exit, counts } =
    action.kind === 'program'
      ? await runProgram(action.command, options)
      : await runVitestAction(action, { ...limits, env: { ...oneWorker, ...env, ...action.env } })
  return { exit, outcomes: [{ name, seconds: exit.seconds, counts }] }
}

/** Runs a vitest command that includes `files`, and returns an outcome for each. */
export async function executeFiles(
  command: Command,
  files: readonly string[],
  options: ProcessOptions,
): Promise<Execution> {
  const { exit, report } = await runVitest(command, options)
  return { exit, outcomes: splitReport(report, files, exit.code) }
}

export function splitReport(
  report: Report,
  files: readonly string[],
  exitCode: number | null,
): readonly Outcome[] {
  const outcomes = files.map((name): Outcome => {
    const testResults = report.testResults.filter(each => relative('.', each.name) === name)
    const { startTime = 0, endTime = 0 } = testResults[0] ?? {}
    const counts = countTests({ testResults }, [name], 0)
    return { name, seconds: (endTime - startTime) / 1000, counts }
  })
  if (exitCode === 0 || !outcomes.every(({ counts }) => isGreen(counts))) return outcomes
  // An unhandled error fails no test, so none of the files is known to be good.
  return outcomes.map(outcome => {
    const failed = [`${outcome.name}: its vitest process exited with ${exitCode}`]
    return { ...outcome, counts: sumCounts([outcome.counts, { passed: 0, failed, skipped: [] }]) }
  })
}

async function runVitestAction(
  { paths }: VitestAction,
  options: ProcessOptions,
): Promise<{ exit: Exit; counts: Counts }> {
  const { exit, report } = await runVitest([...vitest, ...paths], options)
  return { exit, counts: countTests(report, paths, exit.code) }
}

function runVitest(
  command: Command,
  options: ProcessOptions,
): Promise<{ exit: Exit; report: Report }> {
  return withDirectory(async directory => {
    const file = join(directory, 'report.json')
    // The output is shown only after a failure, so it leaves out the tests that have passed.
    const reporters = ['minimal', 'json', './test/ci/failure-reporter.ts']
    const flags = [...reporters.map(each => `--reporter=${each}`), `--outputFile.json=${file}`]
    const exit = await runProcess([...command, ...flags], options)
    const report = existsSync(file)
      ? (JSON.parse(readFileSync(file, 'utf8')) as Report)
      : { testResults: [] }
    return { exit, report }
  })
}

/** A program counts as one test, unless its last line has counts. */
async function runProgram(
  command: Command,
  options: ProcessOptions,
): Promise<{ exit: Exit; counts: Counts }> {
  const exit = await runProcess(command, options)
  const { code, output } = exit
  const passed = Number(
    /^(\d+) passed, \d+ failed.*\n?$(?!\n)/m.exec(output)?.[1] ?? (code === 0 ? 1 : 0),
  )
  const reason = /^FAIL.*/ms.exec(output)?.[0] ?? output.slice(-500)
  const failed = code === 0 ? [] : [`${command.join(' ')} exited with ${code}: ${reason}`]
  return { exit, counts: { passed, failed, skipped: [] } }
}
