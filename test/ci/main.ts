// The program behind `.ci/run` and `.ci/full` (docs/internals/contributing/tests.md), in a checkout that `.ci/setup`
// has prepared. The last line is `N passed, N failed, N skipped`. It exits with 1 if a test failed or was skipped.

import { formatCounts, isGreen } from './counts.ts'
import { findTargets } from './discover.ts'
import { History } from './history.ts'
import { type Plan, parsePlan, usage } from './plan.ts'
import { landingRow, readResults, resultsFile, writeResults } from './results.ts'
import { Runner } from './runner.ts'
import { estimateSeconds } from './select.ts'
import type { Target } from './target.ts'

const targets = await findTargets()
const history = new History()
const known = new Set([landingRow, ...targets.map(({ name }) => name)])
const results = new Map([...readResults()].filter(([name]) => known.has(name)))

const plan = parsePlanOrExit()
if (plan.isListOnly) {
  printTargets('always', plan.required)
  printTargets(plan.optionalTitle, plan.optional.flat())
} else {
  await run(plan)
}

function parsePlanOrExit(): Plan {
  try {
    return parsePlan(process.argv.slice(2), targets, { results, history })
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`)
    return process.exit(2)
  }
}

async function run({ isLanding, required, optional, optionalTitle, minutes }: Plan): Promise<void> {
  const interrupt = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => interrupt.abort())
  const runner = new Runner(results, history, interrupt.signal)
  const setupSeconds = Number(process.env['LOGLOOM_TEST_SETUP_SECONDS'] ?? 0)
  const elapsed = (): string => `${((setupSeconds + process.uptime()) / 60).toFixed(1)} minutes`

  const done = new Set(isLanding ? await runner.runNpmTest() : [])
  await runner.runAll(required.filter(({ name }) => !done.has(name)))
  if (isLanding) console.log(`== the gate: ${formatCounts(runner.counts)} after ${elapsed()}`)

  console.log(`== ${optionalTitle}: ${summarize(optional.flat())}`)
  const leftOut: Target[] = []
  for (const stage of optional) {
    if (minutes === undefined) await runner.runAll(stage)
    else leftOut.push(...(await runner.runUntil(stage, minutes * 60 - setupSeconds)))
  }
  printTargets('left out', leftOut)

  const { counts } = runner
  const hasPassed = isGreen(counts) && !interrupt.signal.aborted
  if (isLanding && hasPassed) {
    runner.record(landingRow, setupSeconds + process.uptime(), true)
    writeResults(results)
  }
  const ending = interrupt.signal.aborted ? 'interrupted' : 'finished'
  const hint = history.isClean() ? `; commit ${resultsFile} to keep the results` : ''
  console.log(`== ${ending} after ${elapsed()}${hint}`)
  // Failures come last, where a truncated log still shows them.
  for (const test of counts.skipped) console.log(`SKIPPED: ${test}`)
  for (const failure of counts.failed) console.log(`FAILED: ${failure.slice(0, 1000)}`)
  console.log(formatCounts(counts))
  process.exitCode = hasPassed ? 0 : 1
}

function summarize(list: readonly Target[]): string {
  const seconds = list.reduce((sum, target) => sum + estimateSeconds(target, results), 0)
  return `${list.length} targets, ${Math.ceil(seconds / 60)} minutes if run one at a time`
}

function printTargets(title: string, list: readonly Target[]): void {
  if (list.length === 0) return
  console.log(`== ${title}: ${summarize(list)}`)
  for (const { name } of list) {
    const result = results.get(name)
    const passed =
      result?.passedAt === undefined ? 'has not passed' : `passed at ${result.passedAt}`
    console.log(
      `   ${name} (${result === undefined ? 'never run' : `${Math.ceil(result.seconds)} s, ${passed}`})`,
    )
  }
}
