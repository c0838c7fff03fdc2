// Tests each protocol against each overload, on a broker with a memory limit of 512 MiB
// (docs/internals/reliability.md).
//
//   node dist/test/chaos/overload/main.js [--checkout DIR] [--match REGEXP] [--operations REGEXP] [--verbose]
//
// `--checkout` tests the broker of another built checkout. `--match` selects cases by name, and `--operations` the
// operations within them. `--verbose` prints each step. It exits with 1 if a case is wrong.

import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { cliPath } from '../../support/broker-process.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { type Case, listCases } from './cases.ts'
import { Deployment } from './deployment.ts'
import { formatResult } from './report.ts'
import { type Result, Trial } from './trial.ts'

const { values: options } = parseArgs({
  options: {
    checkout: { type: 'string' },
    match: { type: 'string', default: '' },
    operations: { type: 'string', default: '' },
    verbose: { type: 'boolean', default: false },
  },
})

function print(line: string): void {
  process.stdout.write(`${line}\n`)
}

const { checkout } = options
const cli = checkout === undefined ? cliPath : join(resolve(checkout), 'broker/cli/logloom.cjs')
const match = new RegExp(options.match)
const operations = new RegExp(options.operations)
const cases = listCases(name => operations.test(name)).filter(({ name }) => match.test(name))
if (cases.length === 0) throw new Error(`no case matches ${match}`)

const sharedRssMbMax = 300

function log(line: string): void {
  if (options.verbose) print(`    ${line}`)
}

/** Runs cases that share a deployment. @returns the results of those that had something to send */
async function runCases(deployment: Deployment, list: readonly Case[]): Promise<Result[]> {
  const trial = new Trial(deployment, log)
  const results: Result[] = []
  try {
    for (const each of list) {
      const start = performance.now()
      await each.run(trial)
      const result = await trial.finish()
      // For example, a protocol without lists has no request with too many elements.
      if (result.steps === 0) continue
      results.push(result)
      print(formatResult(each.name, result, performance.now() - start))
      // The allocator keeps freed memory, which would count toward the peak of the next case.
      if (each.growsState || result.peakRssMb > sharedRssMbMax) await trial.reset()
    }
  } finally {
    await trial.reset()
  }
  return results
}

const results: Result[] = []
await withDirectory(async directory => {
  for (const kind of new Set(cases.map(({ deployment }) => deployment))) {
    const list = cases.filter(({ deployment }) => deployment === kind)
    results.push(...(await runCases(new Deployment(cli, directory, kind), list)))
  }
})
const wrong = results.filter(({ problems }) => problems.length > 0).length
print(`${wrong} of ${results.length} cases are wrong`)
process.exitCode = wrong === 0 && results.length > 0 ? 0 : 1
