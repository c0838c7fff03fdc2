// Checks that programs written for the last release type-check with another build: its exported types, and its samples
// and examples. samples.long.test.ts and sessions.long.test.ts run the samples.

import { realpathSync } from 'node:fs'
import { withDirectory } from '../../../support/temp-directory.ts'
import { buildRelease, lastRelease } from '../releases.ts'
import { acceptedDifferences } from './accepted-differences.ts'
import { checkExports } from './check-exports.ts'
import { checkSamples } from './check-samples.ts'
import { evaluateResults, type Folders, type Verdict } from './results.ts'

/** `checkout` must be built. */
export function runGuard(checkout: string): Promise<Verdict> {
  return withDirectory(async temporary => {
    const folders: Folders = {
      release: realpathSync(buildRelease(lastRelease)),
      checkout: realpathSync(checkout),
      temporary: realpathSync(temporary),
    }
    const results = Object.entries({ exports: checkExports, samples: checkSamples }).flatMap(
      ([name, check]) => {
        const checks = check(folders)
        return checks.length > 0 ? checks : [{ name, failure: 'no check ran' }]
      },
    )
    return evaluateResults(results, acceptedDifferences)
  })
}
