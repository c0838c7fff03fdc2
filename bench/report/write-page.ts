// Writes the report, and deletes pages and plots that are no longer used.

import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { StoredResult } from '../results.ts'
import type { Scenario } from '../scenario.ts'
import { benchmarksReport } from './page.ts'

/** Writes `docs/internals/benchmarks.md` and the files in `docs/internals/benchmarks/`. */
export function writePage(
  scenarios: readonly Scenario[],
  results: ReadonlyMap<string, StoredResult>,
  docs: string,
): void {
  const { markdown, files } = benchmarksReport(scenarios, results)
  const directory = join(docs, 'benchmarks')
  mkdirSync(directory, { recursive: true })
  for (const name of readdirSync(directory))
    if (/\.(md|svg)$/.test(name) && !files.has(name)) rmSync(join(directory, name))
  for (const [name, text] of files) writeFileSync(join(directory, name), text)
  writeFileSync(join(docs, 'benchmarks.md'), markdown)
}
