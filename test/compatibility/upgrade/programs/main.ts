// Runs the compatibility guard (guard.ts), by default all parts for all releases. Exits with 1 if a difference is not
// accepted.
// Usage: node dist/test/compatibility/upgrade/programs/main.js [--release NAME]… [--part NAME]… [--match REGEXP]
//   [--checkout DIR]

import { parseArgs } from 'node:util'
import { formatCounts, isGreen } from '../../../ci/counts.ts'
import { guardedReleases } from './accepted-differences.ts'
import { parts, runGuard } from './guard.ts'

const { release, part, match, checkout } = parseArgs({
  options: {
    release: { type: 'string', multiple: true },
    part: { type: 'string', multiple: true },
    match: { type: 'string' },
    checkout: { type: 'string', default: '.' },
  },
}).values

const counts = await runGuard({
  releases: choose('--release', guardedReleases, release),
  parts: choose('--part', parts, part),
  match: match === undefined ? undefined : new RegExp(match),
  checkout,
})
for (const failure of counts.failed) console.log(`FAILED: ${failure.slice(0, 1000)}`)
console.log(formatCounts(counts))
process.exitCode = isGreen(counts) ? 0 : 1

/** @throws if a value is not among the choices */
function choose<T extends string>(
  flag: string,
  choices: readonly T[],
  values: readonly string[] = choices,
): readonly T[] {
  const unknown = values.find(value => !choices.some(choice => choice === value))
  if (unknown === undefined) return choices.filter(choice => values.includes(choice))
  throw new Error(`${flag} must be one of ${choices.join(', ')}, not "${unknown}"`)
}
