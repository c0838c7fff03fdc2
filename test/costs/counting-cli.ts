// Runs the CLI of the build in LOGLOOM_TEST_BUILD from its unbundled modules, and counts JavaScript calls with V8's
// precise coverage. Each line on stdin has the number of equal steps that the load has made since the previous line.
// For each, it prints the calls as JSON: `[url, calls][]`.
//
// A function's calls are rounded down to a multiple of the steps. That removes most calls of periodic tasks, whose
// number depends on the elapsed time.
//
// Only the main thread is counted. Node's own modules are left out, because timers cause most of their calls.

import { Session } from 'node:inspector/promises'
import { createInterface } from 'node:readline'
import { importFrom } from '../compatibility/upgrade/release.ts'

const session = new Session()
session.connect()
await session.post('Profiler.enable')
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: false })

const folder = process.env['LOGLOOM_TEST_BUILD'] ?? ''
const cli = (await importFrom(
  folder,
  'broker/cli/main.js',
)) as typeof import('../../broker/cli/main.ts')
void cli.main(process.argv.slice(2))

for await (const line of createInterface({ input: process.stdin })) {
  const roundDown = (count = 0): number => count - (count % Number(line))
  const { result } = await session.post('Profiler.takePreciseCoverage')
  const calls = result
    .filter(({ url }) => url !== '' && !url.startsWith('node:') && url !== import.meta.url)
    .map(({ url, functions }) => [
      url,
      functions.reduce((sum, { ranges }) => sum + roundDown(ranges[0]?.count), 0),
    ])
  console.log(JSON.stringify(calls))
}
// Stdin ends when the parent has died.
process.exit(1)
