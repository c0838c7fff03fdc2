// Runs the type checks of the compatibility guard (guard.ts). Exits with 1 if a difference is not accepted.
// Usage: node dist/test/compatibility/upgrade/programs/main.js [BUILT-CHECKOUT]

import { formatCounts, isGreen } from '../../../ci/counts.ts'
import { runGuard } from './guard.ts'

const verdict = await runGuard(process.argv[2] ?? '.')
for (const difference of verdict.accepted) console.log(`accepted: ${difference}`)
for (const failure of verdict.failed) console.log(`FAILED: ${failure.slice(0, 1000)}`)
console.log(formatCounts(verdict))
process.exitCode = isGreen(verdict) ? 0 : 1
