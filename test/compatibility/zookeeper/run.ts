// Runs third-party ZooKeeper clients and their own tests against a broker of this build, or against ZooKeeper as the
// baseline. Prints a line for each test and the counts of each suite, and exits with 1 if a test fails or a suite
// does not have the expected number of tests.
// Usage: node dist/test/compatibility/zookeeper/run.js TOOLS [--server logloom|zookeeper] [--shard I/N] [--match
// REGEXP] [SUITE …], where TOOLS is a directory for setup.sh

import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { ensureCliBundle } from '../../support/broker/cli/one-file.ts'
import { run } from '../kafka/process.ts'
import { isExcluded } from './exclusions.ts'
import { type Environment, serverKinds } from './server.ts'
import { type Entry, suites } from './suites.ts'

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    server: { type: 'string', default: 'logloom' },
    shard: { type: 'string', default: '1/1' },
    match: { type: 'string', default: '' },
  },
})
const [folder, ...names] = positionals
const kind = serverKinds.find(each => each === values.server)
const [shard = 0, shards = 0] = values.shard.split('/').map(Number)
if (
  !(shard >= 1 && shard <= shards) ||
  folder === undefined ||
  kind === undefined ||
  names.some(name => !Object.hasOwn(suites, name))
) {
  process.stderr.write(
    `usage: run.js TOOLS [--server ${serverKinds.join('|')}] [--shard I/N] [--match REGEXP] [SUITE …]\n` +
      `suites: ${Object.keys(suites).join(', ')}\n`,
  )
  process.exit(2)
}
// Exiting kills the child processes.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, () => process.exit(1))

// Curator starts a server for each test, and the bundle starts in a third of the time.
if (kind === 'logloom') await ensureCliBundle()
const cli = process.env['LOGLOOM_TEST_CLI'] ?? ''
const env: Environment = { kind, tools: resolve(folder), cli }
const setup = fileURLToPath(
  new URL('../../../../test/compatibility/zookeeper/setup.sh', import.meta.url),
)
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

async function runSuite(name: string, { suite, tests }: Entry): Promise<void> {
  const listed = await suite.list(env)
  const included = listed.filter(test => !isExcluded(test))
  if (included.length !== tests)
    throw new Error(`expected ${tests} tests, found ${included.length}`)
  const chosen = included.filter(
    (test, i) => i % shards === shard - 1 && new RegExp(values.match).test(test),
  )
  if (chosen.length === 0) return
  const passed = new Set<string>()
  await suite.run(env, chosen, ({ name, seconds, failure }) => {
    const test = `${name} (${seconds.toFixed(1)} s)`
    if (failure === undefined) passed.add(name)
    print(failure === undefined ? `ok ${test}` : `FAILED ${test}: ${failure}`)
  })
  const failed = chosen.filter(test => !passed.has(test)).length
  total.passed += chosen.length - failed
  total.failed += failed
  print(
    `${name} on ${kind}: ${chosen.length - failed} passed, ${failed} failed, ` +
      `${included.length - chosen.length} not selected, ${listed.length - tests} excluded`,
  )
}
