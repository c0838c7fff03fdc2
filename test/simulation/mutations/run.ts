// Plants each bug and reports how many seeds it takes to detect it. Exits with 1 if a bug is not detected.
// Usage: node dist/test/simulation/mutations/run.js [--seeds 1000] [--only WORD] [--folder FOLDER] [--jobs 2]

import { dirname } from 'node:path'
import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { plantedBugs } from './bugs.ts'
import { hunt } from './plant.ts'
import { runTest } from './run-test.ts'

/** Only detects hangs. */
const timeoutS = 600

function option(name: string): string | undefined {
  const at = process.argv.indexOf(`--${name}`)
  return at < 0 ? undefined : process.argv[at + 1]
}

const seeds = Number(option('seeds') ?? 1000)
const only = option('only') ?? ''
let missed = 0
const folder = option('folder')
const bugs = plantedBugs.filter(
  ({ name, file }) => name.includes(only) && (folder === undefined || dirname(file) === folder),
)
if (bugs.length === 0)
  throw new Error(`no planted bug has "${only}" in its name, in ${folder ?? 'any folder'}`)

await forEachConcurrent(bugs, Number(option('jobs') ?? 2), async bug => {
  const { test, scenario, name } = bug
  const verdict = await (test === undefined ? hunt(bug, seeds, timeoutS) : runTest(bug, test))
  if (verdict.outcome !== 'found') missed++
  const foundBy = test === undefined ? `seed ${verdict.seeds}` : 'test'
  const result = verdict.outcome === 'found' ? foundBy : verdict.outcome
  console.log(`${result.padEnd(10)} ${test ?? scenario} ${name}  ${verdict.message}`)
})
process.exit(missed === 0 ? 0 : 1)
