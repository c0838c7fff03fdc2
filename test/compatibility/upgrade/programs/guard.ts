// Checks that programs written for a release work with another build: the release's exported types, its samples and
// examples, and its own SDK, HTTP and CLI tests.

import { realpathSync } from 'node:fs'
import { withDirectory } from '../../../support/temp-directory.ts'
import { buildRelease, type ReleaseName } from '../releases.ts'
import { acceptedDifferences } from './accepted-differences.ts'
import { isCandidate } from './candidates.ts'
import { checkExports } from './check-exports.ts'
import { checkSamples } from './check-samples.ts'
import { evaluateResults, type Folders, type Result, type Verdict } from './results.ts'
import { runTests } from './run-tests.ts'

export interface GuardOptions {
  readonly release: ReleaseName
  /** A built checkout. Default: the working directory. */
  readonly checkout?: string
  /** Selects among the parts: `exports`, `samples`, and the paths of test files. Default: all. */
  readonly match?: RegExp | undefined
}

/** A complete run must have results in each of these, so that a renamed folder cannot drop its tests unnoticed. */
const requiredAreas =
  `exports: samples: /client/producer/ /client/reader/ /client/consumer/ /client/queue/
  /client/table/ /applications/ /gateway/http /cli/`.split(/\s+/)

/** Prints the count of each part, and the accepted differences. */
export function runGuard({ release, checkout = '.', match }: GuardOptions): Promise<Verdict> {
  const isSelected = (part: string): boolean => match?.test(part) ?? true
  return withDirectory(async temporary => {
    const folders: Folders = {
      release: realpathSync(buildRelease(release)),
      checkout: realpathSync(checkout),
      temporary: realpathSync(temporary),
    }
    const exports = isSelected('exports') ? checkExports(folders) : []
    const samples = isSelected('samples') ? checkSamples(folders) : []
    const tests = await runTests(folders, file => isCandidate(file) && isSelected(file))
    console.log(
      `${release}: ${exports.length} checks of exports, ${samples.length} of samples, ${tests.length} tests`,
    )
    const results: Result[] = [...exports, ...samples, ...tests]
    for (const area of match === undefined ? requiredAreas : []) {
      if (!results.some(({ name }) => name.includes(area)))
        results.push({ name: area, failure: 'no check ran' })
    }
    const verdict = evaluateResults(results, acceptedDifferences[release] ?? [], isSelected)
    for (const difference of verdict.accepted) console.log(`accepted: ${difference}`)
    return verdict
  })
}
