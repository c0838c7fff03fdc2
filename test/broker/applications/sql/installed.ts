// Locates the PostgreSQL clients and TPC-H. LOGLOOM_TEST_SQL names the directory that `setup.sh DIR` has created.

import { existsSync } from 'node:fs'
import { join } from 'node:path'

/** The directory, or undefined if the tests that need it must be skipped. @throws in CI if it is missing */
export function sqlToolsDirectory(): string | undefined {
  const root = process.env.LOGLOOM_TEST_SQL
  if (root !== undefined && existsSync(join(root, 'io/trino/tpch/queries'))) return root
  if (process.env.CI === undefined) return undefined
  throw new Error('run test/broker/applications/sql/setup.sh DIR and set LOGLOOM_TEST_SQL=DIR')
}
