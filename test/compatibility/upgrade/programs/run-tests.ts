// Runs a release's own tests against another build. In a copy of the release, the entry points and the CLI are replaced
// with those of that build.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import type { ViteUserConfig } from 'vitest/config'
import type { Report } from '../../../ci/counts.ts'
import { readEntryPoints } from './entry-points.ts'
import type { Result } from './results.ts'

const launcher = 'broker/cli/logloom.cjs'
/** These only detect hangs. */
const testTimeoutMs = 300_000
const runTimeoutMs = 45 * 60_000

/** @throws if vitest writes no report */
export async function runTests(
  copy: string,
  checkout: string,
  files: readonly string[],
): Promise<readonly Result[]> {
  if (files.length === 0) return []
  linkBuild(copy, checkout)
  writeConfig(copy, checkout, files)
  const vitest = spawn(
    process.execPath,
    ['node_modules/vitest/vitest.mjs', 'run', '--config', 'guard.config.ts'],
    {
      cwd: copy,
      // The releases were tested on Node 20, which kept no such cache in the temporary directory.
      env: { ...process.env, NODE_DISABLE_COMPILE_CACHE: '1' },
      stdio: ['ignore', 'inherit', 'inherit'],
      timeout: runTimeoutMs,
    },
  )
  await once(vitest, 'exit')
  return readResults(copy, files)
}

function linkBuild(copy: string, checkout: string): void {
  const current = readEntryPoints(checkout)
  for (const { specifier, source } of readEntryPoints(copy)) {
    const built = current.find(entryPoint => entryPoint.specifier === specifier)?.built
    if (built === undefined) throw new Error(`${checkout} does not export ${specifier}`)
    writeFileSync(join(copy, source), `export * from ${JSON.stringify(join(checkout, built))}\n`)
  }
  for (const path of [launcher, 'package.json', 'dist', 'node_modules']) {
    rmSync(join(copy, path), { force: true })
    symlinkSync(join(checkout, path), join(copy, path))
  }
}

/**
 * Extends the release's configuration for short tests, whose `env` turns off the probing of cloud metadata services. Up
 * to 0.23.0, that is the default export.
 */
function writeConfig(copy: string, checkout: string, files: readonly string[]): void {
  const test: ViteUserConfig['test'] = {
    include: [...files],
    exclude: [],
    // The tests wait about half of the time, so two workers use about one core.
    maxWorkers: 2,
    testTimeout: testTimeoutMs,
    hookTimeout: testTimeoutMs,
    silent: true,
    execArgv: ['--no-warnings'],
    cache: false,
    globalSetup: files.some(file => file.includes('/cli/'))
      ? [join(checkout, 'test/support/broker/cli/one-file.ts')]
      : [],
    outputFile: 'report.json',
  }
  // The JSON report lacks unhandled errors, and accepted differences make the exit code useless.
  const config = `import { writeFileSync } from 'node:fs'
import * as release from './vitest.config.ts'
const { default: whole, short: base = whole } = release
if (base.test.env.AWS_EC2_METADATA_DISABLED !== 'true') throw new Error('the release probes cloud metadata')
const format = error => [error.message, error.VITEST_TEST_PATH, error.VITEST_TEST_NAME].join(': ')
const onTestRunEnd = (_, errors) => writeFileSync('errors.json', JSON.stringify(errors.map(format)))
const reporters = ['json', { onTestRunEnd }]
const server = { deps: { external: [/\\/dist\\//] } }
export default { ...base, test: { ...base.test, ...${JSON.stringify(test)}, reporters, server } }
`
  writeFileSync(join(copy, 'guard.config.ts'), config)
}

function readResults(copy: string, files: readonly string[]): readonly Result[] {
  const read = (name: string): unknown => JSON.parse(readFileSync(join(copy, name), 'utf8'))
  const { testResults } = read('report.json') as Report
  const results: Result[] = (read('errors.json') as string[]).map(failure => ({
    name: 'unhandled error',
    failure,
  }))
  for (const file of files) {
    const { message = '', assertionResults = [] } =
      testResults.find(({ name }) => relative(copy, name) === file) ?? {}
    if (message !== '' || assertionResults.length === 0)
      results.push({ name: file, failure: message || 'no test ran' })
    for (const { fullName, status, failureMessages } of assertionResults) {
      const failure =
        status === 'passed' ? undefined : (failureMessages[0] ?? `the test was ${status}`)
      results.push({ name: `${file}: ${fullName}`, failure: failure?.replaceAll(`${copy}/`, '') })
    }
  }
  return results
}
