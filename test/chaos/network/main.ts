// Checks that a healthy majority keeps serving while a network fault lasts, with real processes in network namespaces
// (docs/internals/link-tests.md). Exits with 1 if a case fails.
//
//   node dist/test/chaos/network/main.js [--match REGEXP] [--logs DIR]

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { buildRelease, lastRelease } from '../../compatibility/upgrade/releases.ts'
import { thisCheckout } from '../../harness/processes.ts'
import { type Case, cases, findViolations } from './cases.ts'
import { isOverload } from './faults.ts'
import { runTrials, type Trial, type TrialResult, trialName } from './trial.ts'

const { match, logs } = parseArgs({
  options: { match: { type: 'string', default: '' }, logs: { type: 'string' } },
}).values
const chosen = cases.filter(each => new RegExp(match).test(caseName(each)))
if (chosen.length === 0) throw new Error(`--match ${match}: use ${cases.map(caseName).join(', ')}`)

while (chosen.length > 0) {
  // An overload runs alone, so that the links are the bottleneck and not the CPU.
  const isAlone = chosen.slice(0, 2).some(({ fault }) => isOverload(fault))
  const batch = chosen.splice(0, isAlone ? 1 : 2)
  for (const [i, outcome] of (await runTrials(batch.map(toTrial))).entries()) {
    const each = batch[i] as Case
    if (outcome.status === 'rejected') report(each, ['the trial runs'], String(outcome.reason))
    else report(each, findViolations(each, outcome.value), formatResult(outcome.value))
  }
}

function caseName(each: Case): string {
  return `${trialName(each)}${each.isMixed ? '/mixed' : ''}`
}

function toTrial(each: Case): Trial {
  return {
    ...each,
    graceSeconds: 20,
    checkouts: each.isMixed && [thisCheckout, buildRelease(lastRelease)],
    logDirectory: logs && resolve(logs, caseName(each)),
  }
}

function report(each: Case, violations: readonly string[], details: string): void {
  if (violations.length > 0) process.exitCode = 1
  const verdict = violations.length === 0 ? 'ok' : `FAILED, expected that ${violations.join('; ')}`
  process.stdout.write(`${caseName(each)}: ${verdict}\n  ${details}\n`)
}

/** All figures of one trial, as a line of JSON. */
function formatResult(result: TrialResult): string {
  return JSON.stringify(result, (_, value: unknown) =>
    typeof value === 'number' ? Math.round(value) : value,
  )
}
