// Runs the stages of a test list, in the root of a checkout that `.ci/setup` has prepared. The last line is
// `N passed, N failed, N skipped`. Exits with 1 if a test failed or was skipped.
// Usage: node dist/test/ci/main.js run|full [STAGE…]

import { fullList } from './full-list.ts'
import { runList } from './run-list.ts'
import { type Counts, runStage, scheduleStages, sumCounts } from './steps.ts'

const [listName, ...names] = process.argv.slice(2)
const list = listName === 'full' ? fullList() : runList
const unknown = names.filter(name => !Object.hasOwn(list, name))
if (unknown.length > 0) {
  console.error(`unknown: ${unknown.join(', ')}; choose from ${Object.keys(list).join(', ')}`)
  process.exit(2)
}

const format = ({ passed, failed, skipped }: Counts): string =>
  `${passed} passed, ${failed.length} failed, ${skipped.length} skipped`

const selected = Object.entries(list).filter(([name]) => names.length === 0 || names.includes(name))
const results = await scheduleStages(Object.fromEntries(selected), async (name, stage) => {
  console.log(`== ${name}`)
  const startMs = performance.now()
  const counts = await runStage(stage)
  const seconds = Math.round((performance.now() - startMs) / 1000)
  const note = stage.schedule === 'background' ? ', in the background' : ''
  return { counts, summary: `== ${name}: ${format(counts)} in ${seconds} s${note}` }
})

// Failures come last, where a truncated log still shows them.
const total = sumCounts(results.map(({ counts }) => counts))
for (const { summary } of results) console.log(summary)
if (list === runList) {
  const parts = Object.values(fullList())
  const count = (kind: 'files' | 'programs'): number =>
    parts.reduce((sum, part) => sum + (part[kind]?.length ?? 0), 0)
  console.log(
    `not run: the ${count('files')} test files and ${count('programs')} programs of .ci/full`,
  )
}
for (const test of total.skipped) console.log(`SKIPPED: ${test}`)
for (const failure of total.failed) console.log(`FAILED: ${failure.slice(0, 1000)}`)
console.log(format(total))
process.exitCode = total.failed.length + total.skipped.length === 0 ? 0 : 1
