// Prints how the browser bundles and the broker's calls per record have changed since the last release, and exits with
// 1 if a figure has grown by more than 10%. After `npm run build:all`, run `node dist/test/costs/main.js`.

import { buildRelease, lastRelease } from '../compatibility/upgrade/releases.ts'
import { rootDirectory } from '../repo/sources.ts'
import { measureCalls } from './calls.ts'
import { type Cost, compareCosts, keepLower } from './compare.ts'
import { measurePages } from './pages.ts'

/** An overloaded machine adds a few percent of calls, so a failure is confirmed by measuring again. */
const attemptsMax = 3

const release = buildRelease(lastRelease)
let before: readonly Cost[] = []
let after: readonly Cost[] = []
for (let attempt = 1; attempt <= attemptsMax; attempt++) {
  const [released, built] = await Promise.all([measure(release), measure(rootDirectory)])
  before = keepLower(released, before)
  after = keepLower(built, after)
  if (compareCosts(lastRelease, before, after).failures.length === 0) break
}
const { table, failures } = compareCosts(lastRelease, before, after)
console.log([...table, ...failures].join('\n'))
if (failures.length > 0) process.exitCode = 1

async function measure(folder: string): Promise<readonly Cost[]> {
  return [...(await measurePages(folder)), ...(await measureCalls(folder))]
}
