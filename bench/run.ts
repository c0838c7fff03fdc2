// Runs scenarios in sequence and saves their results. A scenario that fails or hangs does not affect the others: its
// processes are killed, its data is removed, and its earlier figures are stored with the failure.

import { rmSync } from 'node:fs'
import { NotRunError } from '../test/harness/not-run-error.ts'
import { killAll } from '../test/harness/processes.ts'
import { makeRunDirectory, withContext } from './context.ts'
import { Progress } from './progress.ts'
import { type Outcome, type Run, readResults, type StoredResult, writeResult } from './results.ts'
import { type Mode, type Scenario } from './scenario.ts'

/** Covers starting and stopping processes on a busy machine, which the estimates of tiny runs barely include. */
const defaultGraceSeconds = 150

export interface RunOptions {
  readonly mode: Mode
  readonly run: Run
  /** Results directory. */
  readonly results: string
  /** Receives progress reports. */
  readonly stream: { write(text: string): unknown; readonly isTTY?: boolean }
  /** A scenario is aborted after this multiple of its estimate, plus `graceSeconds`. */
  readonly timeoutFactor?: number
  readonly graceSeconds?: number
}

/** @returns the number of failed scenarios */
export async function runScenarios(
  scenarios: readonly Scenario[],
  options: RunOptions,
): Promise<number> {
  if (scenarios.length === 0) return 0
  const { mode, results, stream } = options
  const previous = readResults(results)
  const directory = makeRunDirectory()
  const cleanUp = (): void => {
    // A process that was just killed may still be writing.
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  }
  // Also clean up on an early exit, when processes.ts kills the children.
  process.once('exit', cleanUp)
  const progress = new Progress(
    scenarios.map(s => s.seconds(s.params[mode])),
    stream,
  )
  let failures = 0
  for (const scenario of scenarios) {
    const before = previous.get(scenario.name)?.measured
    const { outcome, measured = before } = await runOne(scenario, options, directory, progress)
    if (outcome.kind === 'failed') failures++
    writeResult(results, {
      scenario: scenario.name,
      outcome,
      ...(measured === undefined ? {} : { measured }),
    })
  }
  cleanUp()
  process.off('exit', cleanUp)
  return failures
}

async function runOne(
  scenario: Scenario,
  { mode, run, stream, timeoutFactor = 2, graceSeconds = defaultGraceSeconds }: RunOptions,
  directory: string,
  progress: Progress,
): Promise<{ readonly outcome: Outcome; readonly measured?: StoredResult['measured'] & {} }> {
  const params = scenario.params[mode]
  const estimate = scenario.seconds(params)
  progress.begin(scenario.name, estimate)
  const startedAt = performance.now()
  try {
    const work = withContext(
      directory,
      message => progress.tick(message),
      context => scenario.run(params, context),
    )
    const result = await withDeadline(work, timeoutFactor * estimate + graceSeconds)
    const seconds = (performance.now() - startedAt) / 1000
    // Round-trip through JSON and render the section now, so that a bad result fails its scenario and not the page.
    const stored = JSON.parse(JSON.stringify(result)) as unknown
    scenario.section(stored, params)
    progress.end('done')
    if (scenario.printout !== undefined) stream.write(`\n${scenario.printout(stored, params)}\n\n`)
    return { outcome: { kind: 'ok' }, measured: { run, mode, seconds, params, result: stored } }
  } catch (error) {
    const reason = (error as Error).message
    const kind = error instanceof NotRunError ? 'not run' : 'failed'
    progress.end(`${kind}: ${reason}`)
    if (kind === 'failed') stream.write(`${(error as Error).stack}\n`)
    return { outcome: { kind, reason, run } }
  } finally {
    // Kill any leftover processes, so that the next scenario has the machine to itself.
    killAll()
  }
}

async function withDeadline<T>(work: Promise<T>, seconds: number): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(
      () => reject(new Error(`timed out after ${Math.round(seconds)} s`)),
      seconds * 1000,
    )
  })
  try {
    return await Promise.race([work, timeout])
  } finally {
    clearTimeout(timer)
  }
}
