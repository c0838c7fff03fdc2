// Temporary directories that vitest removes. Cleanup hooks run in reverse order, so get the directory before
// registering the hook that stops its broker or process.

import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, onTestFinished, type TestContext } from 'vitest'
import { createDirectory, removeDirectory } from './temp-directory.ts'

/**
 * Creates a directory that is removed when the test finishes, after all `afterEach` hooks. Call it in a test or in
 * `beforeEach`. A concurrent test must pass its context.
 */
export function temporaryDirectory(context?: Pick<TestContext, 'onTestFinished'>): string {
  const directory = createDirectory()
  const register = context?.onTestFinished ?? onTestFinished
  register(() => removeDirectory(directory))
  return directory
}

/**
 * The path of a directory that exists while the file or `describe` runs. Call it above their other hooks. It is created
 * in `beforeAll`, because a skipped suite runs no hooks and would leave it behind.
 */
export function suiteDirectory(): string {
  const directory = join(tmpdir(), `logloom-${randomBytes(6).toString('hex')}`)
  beforeAll(() => mkdirSync(directory, { mode: 0o700 }))
  afterAll(() => removeDirectory(directory))
  return directory
}
