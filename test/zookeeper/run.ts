// Runs third-party ZooKeeper clients and their own tests against a broker of this build, or against ZooKeeper as the
// baseline. Prints a line for each test and the counts of each suite, and exits with 1 if a test fails twice or a suite
// does not have the expected number of tests.
// Usage: node dist/test/zookeeper/run.js TOOLS [--server logloom|zookeeper] [--short] [--match REGEXP] [SUITE …],
// where TOOLS is a directory for setup.sh

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { setup as bundleCli } from '../broker/cli/one-file.ts'
import { run } from '../kafka/process.ts'
import { rotated } from '../rotation.ts'
import { curatorFramework, curatorRecipes } from './curator/suite.ts'
import { isExcluded } from './exclusions.ts'
import { kafka } from './kafka/suite.ts'
import { kazoo } from './kazoo/suite.ts'
import { type Environment, serverKinds } from './server.ts'
import type { Suite } from './suite.ts'
import { zkcli } from './zkcli/suite.ts'

interface Entry {
  readonly suite: Suite
  /** The number of tests that are not excluded. */
  readonly tests: number
  /** `--short` runs one of this many shards. */
  readonly shards: number
}

const suites: Readonly<Record<string, Entry>> = {
  kazoo: { suite: kazoo, tests: 227, shards: 6 },
  curator: { suite: curatorRecipes, tests: 262, shards: 50 },
  'curator-framework': { suite: curatorFramework, tests: 137, shards: 50 },
  zkcli: { suite: zkcli, tests: 2, shards: 2 },
  kafka: { suite: kafka, tests: 1, shards: 2 },
}

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    server: { type: 'string', default: 'logloom' },
    short: { type: 'boolean', default: false },
    match: { type: 'string', default: '' },
  },
})
const [folder, ...names] = positionals
const kind = serverKinds.find(each => each === values.server)
if (
  folder === undefined ||
  kind === undefined ||
  names.some(name => !Object.hasOwn(suites, name))
) {
  process.stderr.write(
    `usage: run.js TOOLS [--server ${serverKinds.join('|')}] [--short] [--match REGEXP] [SUITE …]\n` +
      `suites: ${Object.keys(suites).join(', ')}\n`,
  )
  process.exit(2)
}
if (values.short && process.env['LOGLOOM_TEST_ROTATION'] === undefined) {
  process.stderr.write('--short needs LOGLOOM_TEST_ROTATION=N, which selects the shards\n')
  process.exit(2)
}
// Exiting kills the child processes.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, () => process.exit(1))

// Curator starts a server for each test, and the bundle starts in a third of the time.
if (kind === 'logloom') process.once('exit', await bundleCli())
const cli = process.env['LOGLOOM_TEST_CLI'] ?? ''
const env: Environment = { kind, tools: resolve(folder), cli }
const setup = fileURLToPath(new URL('../../../test/zookeeper/setup.sh', import.meta.url))
const installed = await run([setup, env.tools], { timeoutMs: 600_000 })
if (installed.code !== 0) {
  process.stderr.write(`${installed.out}${installed.err}`)
  process.exit(1)
}
const print = (line: string): void => void process.stdout.write(`${line}\n`)
const total = { passed: 0, failed: 0 }
for (const [name, entry] of Object.entries(suites))
  if (names.length === 0 || names.includes(name))
    await runSuite(name, entry).catch((error: Error) => {
      total.failed++
      print(`FAILED ${name}: ${error.message}`)
    })
print(`${total.passed} passed, ${total.failed} failed`)
process.exit(total.failed === 0 && total.passed > 0 ? 0 : 1)

async function runSuite(name: string, { suite, tests, shards }: Entry): Promise<void> {
  const listed = await suite.list(env)
  const included = listed.filter(test => !isExcluded(test))
  if (included.length !== tests)
    throw new Error(`expected ${tests} tests, found ${included.length}`)
  const chosen = (values.short ? rotated(included, shards) : included).filter(test =>
    new RegExp(values.match).test(test),
  )
  // These tests have timeouts that a loaded machine can exceed, so a failed one runs again, and is counted as such.
  const retried = await runTests(suite, chosen, 'retrying')
  const failed = await runTests(suite, retried, 'FAILED')
  total.passed += chosen.length - failed.length
  total.failed += failed.length
  print(
    `${name} on ${kind}: ${chosen.length - failed.length} passed (${retried.length - failed.length} on retry), ` +
      `${failed.length} failed, ${included.length - chosen.length} not selected, ${listed.length - tests} excluded`,
  )
}

/** @returns the tests that failed */
async function runTests(
  suite: Suite,
  tests: readonly string[],
  failureLabel: string,
): Promise<readonly string[]> {
  const passed = new Set<string>()
  if (tests.length > 0)
    await suite.run(env, tests, ({ name, seconds, failure }) => {
      const test = `${name} (${seconds.toFixed(1)} s)`
      if (failure === undefined) passed.add(name)
      print(failure === undefined ? `ok ${test}` : `${failureLabel} ${test}: ${failure}`)
    })
  return tests.filter(test => !passed.has(test))
}
