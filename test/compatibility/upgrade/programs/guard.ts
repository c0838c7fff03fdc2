// Checks that programs written for earlier releases work with another build: each release's exported types, its samples
// and examples, and its own SDK, HTTP and CLI tests.
//
// A test that several releases share runs only for the newest of them, whichever releases and parts are selected. So
// runs for different releases never repeat a test, and each accepted difference belongs to one release.

import { cpSync, realpathSync } from 'node:fs'
import { join } from 'node:path'
import { type Counts, sumCounts } from '../../../ci/counts.ts'
import { withDirectory } from '../../../support/temp-directory.ts'
import { buildRelease, type ReleaseName } from '../releases.ts'
import { acceptedDifferences, guardedReleases } from './accepted-differences.ts'
import { isCandidate, requiredAreas } from './candidates.ts'
import { checkExports } from './check-exports.ts'
import { checkSamples } from './check-samples.ts'
import { type DistinctTests, removeDuplicates } from './remove-duplicates.ts'
import { evaluateResults, type Folders, type Result } from './results.ts'
import { runTests } from './run-tests.ts'
import { selectTests } from './select-tests.ts'

export const parts = ['exports', 'samples', 'tests'] as const
export type Part = (typeof parts)[number]

export interface GuardOptions {
  /** Elements of `guardedReleases`. */
  readonly releases: readonly ReleaseName[]
  readonly parts: readonly Part[]
  /** A built checkout. */
  readonly checkout: string
  /** Selects test files by their paths in the release. Default: all. */
  readonly match?: RegExp | undefined
}

/** A copy of a release that has only the tests to run. */
interface PreparedTests extends DistinctTests {
  readonly copy: string
  /** The files that had tests before the duplicates were removed. */
  readonly selected: readonly string[]
}

/** Prints the counts of each release, and its accepted differences. These count neither as passed nor as failed. */
export async function runGuard(options: GuardOptions): Promise<Counts> {
  const { releases } = options
  const hasTests = options.parts.includes('tests')
  const oldest = guardedReleases.findLastIndex(name => releases.includes(name))
  const newer = new Set<string>()
  const counts: Counts[] = []
  for (const name of hasTests ? guardedReleases.slice(0, oldest + 1) : releases) {
    await withDirectory(async temporary => {
      const folders: Folders = {
        release: realpathSync(buildRelease(name)),
        checkout: realpathSync(options.checkout),
        temporary: realpathSync(temporary),
      }
      const tests = hasTests ? prepareTests(folders, newer) : undefined
      for (const fingerprint of tests?.fingerprints ?? []) newer.add(fingerprint)
      if (releases.includes(name)) counts.push(await checkRelease(name, folders, tests, options))
    })
  }
  const total = sumCounts(counts)
  return total.passed + total.failed.length > 0 ? total : { ...total, failed: ['no check ran'] }
}

function prepareTests({ release, temporary }: Folders, newer: ReadonlySet<string>): PreparedTests {
  const copy = join(temporary, 'release')
  cpSync(release, copy, { recursive: true, filter: path => path !== join(release, 'dist') })
  const selected = selectTests(copy, isCandidate)
  return { copy, selected, ...removeDuplicates(copy, selected, newer) }
}

async function checkRelease(
  name: ReleaseName,
  folders: Folders,
  tests: PreparedTests | undefined,
  { parts, match }: GuardOptions,
): Promise<Counts> {
  const isSelected = (part: string): boolean =>
    part.startsWith('test/')
      ? tests !== undefined && (match?.test(part) ?? true)
      : parts.some(each => each === part)
  const results: Result[] = []
  for (const [part, check] of Object.entries({ exports: checkExports, samples: checkSamples })) {
    if (!isSelected(part)) continue
    const checks = check(folders)
    console.log(`${name}: ${checks.length} checks of ${part}`)
    results.push(...(checks.length > 0 ? checks : [{ name: part, failure: 'no check ran' }]))
  }
  if (tests !== undefined) {
    const { copy, selected, files, distinct, duplicates } = tests
    console.log(
      `${name}: ${distinct + duplicates} test definitions in ${selected.length} files, ` +
        `of which ${distinct} in ${files.length} files are in no newer release`,
    )
    const missing = requiredAreas.filter(area => !selected.some(file => file.includes(area)))
    results.push(...missing.map(area => ({ name: area, failure: 'no test was selected' })))
    const ran = await runTests(copy, folders.checkout, files.filter(isSelected))
    console.log(`${name}: ${ran.length} tests ran`)
    results.push(...ran)
  }
  const verdict = evaluateResults(results, acceptedDifferences[name] ?? [], isSelected)
  for (const difference of verdict.accepted) console.log(`${name}: accepted: ${difference}`)
  return { ...verdict, failed: verdict.failed.map(failure => `${name}: ${failure}`) }
}
