// Runs the compatibility guard (guard.ts). Exits with 1 if a difference is not accepted.
// Usage: node dist/test/compatibility/upgrade/programs/main.js [--release NAME] [--checkout DIR] [--match REGEXP]

import { parseArgs } from 'node:util'
import { isReleaseName, lastRelease } from '../releases.ts'
import { runGuard } from './guard.ts'

const { release, checkout, match } = parseArgs({
  options: {
    release: { type: 'string', default: lastRelease },
    checkout: { type: 'string', default: '.' },
    match: { type: 'string' },
  },
}).values
if (!isReleaseName(release))
  throw new Error(`test/compatibility/upgrade/releases.ts does not list ${release}`)

const { passed, accepted, failed } = await runGuard({
  release,
  checkout,
  match: match === undefined ? undefined : new RegExp(match),
})
for (const failure of failed) console.log(`FAILED: ${failure.slice(0, 1000)}`)
console.log(`${passed} passed, ${accepted.length} accepted, ${failed.length} failed`)
process.exitCode = failed.length === 0 ? 0 : 1
