// results.tsv has each target's duration and the commit at which it last passed. The runner writes it, and it is
// committed, so that each checkout knows what is slow and what is stale.

import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootDirectory, sourceFiles } from '../repo/sources.ts'

export interface Result {
  readonly seconds: number
  /** Undefined if its last run failed, or if it has never passed on a clean checkout. */
  readonly passedAt: string | undefined
}

/** By the name of the target. */
export type Results = Map<string, Result>

export const resultsFile = 'test/ci/results.tsv'
/** The row for `.ci/run` as a whole. The next run looks at the changes since its commit. */
export const landingRow = '.ci/run'

const path = join(rootDirectory, resultsFile)
/** With three workers and their imports, `npm test` then takes about half of its 90 seconds. */
const quickSecondsMax = 40

export function readResults(): Results {
  const [, ...rows] = readFileSync(path, 'utf8').trimEnd().split('\n')
  return new Map(
    rows.map(row => {
      const [name = '', seconds, commit] = row.split('\t')
      return [name, { seconds: Number(seconds), passedAt: commit === '-' ? undefined : commit }]
    }),
  )
}

export function writeResults(results: Results): void {
  const rows = [...results].map(
    ([name, { seconds, passedAt }]) => `${name}\t${seconds.toFixed(2)}\t${passedAt ?? '-'}\n`,
  )
  const temporary = join(rootDirectory, 'dist', `results-${process.pid}.tsv`)
  writeFileSync(temporary, `target\tseconds\tlast passed\n${rows.sort().join('')}`)
  renameSync(temporary, path)
}

/** What `npm test` runs: test/repo/, new short tests, and as many of the fastest as fit. */
export function quickFiles(): readonly string[] {
  const results = readResults()
  const cost = (file: string): number =>
    file.startsWith('test/repo/') ? 0 : (results.get(file)?.seconds ?? 0)
  let seconds = 0
  return sourceFiles('test')
    .filter(file => /(?<!\.long)\.test\.ts$/.test(file))
    .sort((a, b) => cost(a) - cost(b))
    .filter(file => (seconds += cost(file)) <= quickSecondsMax)
}
