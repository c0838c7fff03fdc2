// What `npm test` runs within its 90 seconds on two cores: the unit tests, and one broker test for each protocol and
// application. The `components` stage of `.ci/run` has the other files that are not long tests.

import { importsOf, sourceFiles } from '../repo/sources.ts'
import { testFiles } from './stage.ts'

/** A test that imports one of these, also through its helpers, is not a unit test. */
const brokerOrProcess =
  /^(broker\/(index|broker|start\/start-broker)\.ts|bench\/launch\/.*|node:child_process)$/

const brokerTests = testFiles({
  'broker/applications': `jobs/protocol leases/operations streams/http tables/operations verifiable/records
    zookeeper/watches`,
  'broker/gateway': 'http-records',
  'broker/kafka': 'records',
  client: 'real-broker',
  sql: 'postgres/detection server',
})

/** They start no broker, but each takes more than about half a second. */
const slowTests = testFiles({})

export interface TestFiles {
  readonly quick: readonly string[]
  readonly components: readonly string[]
}

/** Divides the files that are not long tests. @throws if a listed file does not exist */
export function divideTestFiles(): TestFiles {
  const files = sourceFiles('test').filter(file => /(?<!\.long)\.test\.ts$/.test(file))
  const missing = [...brokerTests, ...slowTests].filter(file => !files.includes(file))
  if (missing.length > 0)
    throw new Error(`test/ci/quick-list.ts lists missing files: ${missing.join(', ')}`)
  const excluded = new Set([...findBrokerUsers(), ...slowTests])
  for (const file of brokerTests) excluded.delete(file)
  return {
    quick: files.filter(file => !excluded.has(file)),
    components: files.filter(file => excluded.has(file)),
  }
}

function findBrokerUsers(): ReadonlySet<string> {
  const imports = importsOf('test')
  const users = new Set(
    imports.filter(({ target }) => brokerOrProcess.test(target)).map(({ file }) => file),
  )
  // The loop also visits the files that it adds.
  for (const user of users) {
    for (const { file, target } of imports) if (target === user) users.add(file)
  }
  return users
}
