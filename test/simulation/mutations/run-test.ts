// Runs a test file with a planted bug.

import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JsonTestResults } from 'vitest/node'
import { withDirectory } from '../../support/temp-directory.ts'
import type { PlantedBug } from './bugs.ts'
import { root, type Verdict } from './plant.ts'

/** The run of each file without a bug. */
const controls = new Map<string, Promise<JsonTestResults>>()

/** The bug is found if a test in `file` fails with it, and all of them pass without it. */
export async function runTest(bug: PlantedBug, file: string): Promise<Verdict> {
  if (!(await controls.getOrInsertComputed(file, () => runVitest(file))).success)
    return { outcome: 'broken', seeds: 0, message: 'also fails without the bug' }
  const { success, testResults } = await runVitest(file, bug)
  const failed = testResults
    .flatMap(({ assertionResults }) => assertionResults)
    .find(({ status }) => status === 'failed')
  if (failed !== undefined) return { outcome: 'found', seeds: 0, message: failed.fullName }
  const message = testResults[0]?.message ?? ''
  return { outcome: success ? 'survived' : 'broken', seeds: 0, message }
}

function runVitest(file: string, bug?: PlantedBug): Promise<JsonTestResults> {
  const config = bug === undefined ? 'vitest.config.ts' : 'vitest.mutation.config.ts'
  const vitest = join(root, 'node_modules/vitest/vitest.mjs')
  const args = [vitest, 'run', '--config', config, '--reporter=json', '--silent', '--bail=1', file]
  const options = { cwd: root, env: { ...process.env, LOGLOOM_TEST_BUG: bug?.name } }
  return withDirectory(async directory => {
    const report = join(directory, 'report.json')
    // A failing test also sets the exit code, so only a missing report is an error.
    const cause = await new Promise(resolve => {
      execFile(process.execPath, [...args, `--outputFile=${report}`], options, resolve)
    })
    if (!existsSync(report)) throw new Error(`vitest wrote no report for ${file}`, { cause })
    return JSON.parse(readFileSync(report, 'utf8')) as JsonTestResults
  })
}
