// Measures how Logloom and etcd respond to network faults, and prints a table for each fault
// (docs/internals/link-tests.md). It is not a scenario of `npm run bench`, because it needs root. Exits with 1 if a
// trial could not run.

import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { type FaultName, faults, isOverload } from './faults.ts'
import { faultReport, formatResult, type Row } from './report.ts'
import { roles, runTrials, systems, type Trial, trialName } from './trial.ts'

const { values } = parseArgs({
  options: {
    faults: {
      type: 'string',
      default: 'silent,inbound,outbound,firewall,slow,returns,flaps,full-links,busy-cpu',
    },
    systems: { type: 'string', default: systems.join() },
    nodes: { type: 'string', default: '3,5' },
    roles: { type: 'string', default: roles.join() },
    'load-seconds': { type: 'string', default: '600' },
    parallel: { type: 'string', default: '3' },
    checkout: { type: 'string' },
    logs: { type: 'string' },
  },
})

const chosenFaults = parseList('faults', Object.keys(faults) as FaultName[])
const parallel = parseCount('parallel')
const trials = chosenFaults.flatMap(trialsFor)
const rows: Row[] = []
// An overload would distort the trials of other faults.
await measure(trials.filter(({ fault }) => !isOverload(fault)))
for (const overload of chosenFaults.filter(isOverload)) {
  await measure(trials.filter(({ fault }) => fault === overload))
}
for (const fault of chosenFaults) {
  const matching = rows.filter(({ trial }) => trial.fault === fault)
  process.stdout.write(`${faultReport(fault, matching)}\n\n`)
}

function trialsFor(fault: FaultName): readonly Trial[] {
  const { checkout, logs } = values
  const seconds = isOverload(fault) ? parseCount('load-seconds') : undefined
  const checkouts = checkout === undefined ? undefined : [resolve(checkout)]
  const sizes = parseList('nodes', ['3', '4', '5', '6', '7']).map(Number)
  return sizes.flatMap(nodes =>
    parseList('systems', systems).flatMap(system =>
      rolesFor(fault, system).map(role => {
        const trial: Trial = { fault, system, nodes, role, seconds, checkouts }
        return { ...trial, logDirectory: logs && resolve(logs, trialName(trial)) }
      }),
    ),
  )
}

/** One role is enough where they do not differ. */
function rolesFor(fault: FaultName, system: Trial['system']): readonly Trial['role'][] {
  const chosen = parseList('roles', roles)
  return isOverload(fault) || system === 'striped' ? chosen.slice(0, 1) : chosen
}

async function measure(some: readonly Trial[]): Promise<void> {
  for (let from = 0; from < some.length; from += parallel) {
    const batch = some.slice(from, from + parallel)
    for (const [i, outcome] of (await runTrials(batch)).entries()) {
      const trial = batch[i] as Trial
      const isMeasured = outcome.status === 'fulfilled'
      if (isMeasured) rows.push({ trial, result: outcome.value })
      else process.exitCode = 1
      const text = isMeasured ? formatResult(outcome.value) : String(outcome.reason)
      process.stderr.write(`${trialName(trial)} ${text}\n`)
    }
  }
}

function parseList<T extends string>(
  flag: 'faults' | 'systems' | 'nodes' | 'roles',
  known: readonly T[],
): readonly T[] {
  const words = values[flag].split(',') as T[]
  const unknown = words.find(word => !known.includes(word))
  if (unknown !== undefined) throw new Error(`--${flag} ${unknown}: use ${known.join(', ')}`)
  return words
}

function parseCount(flag: 'parallel' | 'load-seconds'): number {
  if (/^[1-9]\d*$/.test(values[flag])) return Number(values[flag])
  throw new Error(`--${flag} ${values[flag]}: use a positive integer`)
}
