// Measures how much of the product the simulation enters: the share of compiled lines that are not in a function that
// was never called. It is an upper bound, because loading a module counts. Exits with code 1 if a goal is missed.
//
//   node coverage.js [--scenario NAME,NAME] [--seeds 3] [--files PREFIX]
//
// `--files` also lists the files whose path starts with the prefix.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { parseArgs } from 'node:util'

interface FileCoverage {
  /** Relative to the repository, without an extension. */
  readonly path: string
  readonly lines: number
  readonly entered: number
}

const dist = new URL('../../', import.meta.url)
const projects = ['broker', 'client', 'loglets', 'wire']
const percentMin = 60
const goals: Readonly<Record<string, RegExp>> = {
  'broker/service': /^broker\/service\//,
  "Kafka's groups":
    /^broker\/kafka\/(groups\/|share\/|apis\/(.*group|classic|offset|legacy-commit|share))/,
  "Kafka's transactions": /^broker\/kafka\/.*(txn|transaction|producer)/,
}

/** The compiled files that still have a source file. */
function productFiles(): readonly string[] {
  return projects
    .flatMap(project =>
      readdirSync(new URL(project, dist), { recursive: true, encoding: 'utf8' })
        .filter(name => name.endsWith('.js'))
        .map(name => `${project}/${name.slice(0, -'.js'.length)}`),
    )
    .filter(path => existsSync(new URL(`../${path}.ts`, dist)))
    .sort()
}

/** Blank lines and comments do not count. */
function measure(path: string, scripts: readonly Profiler.ScriptCoverage[]): FileCoverage {
  const url = new URL(`${path}.js`, dist)
  const script = scripts.find(each => each.url === url.href)
  const uncalled = script?.functions
    .flatMap(({ ranges }) => ranges)
    .filter(({ count }) => count === 0)
  const lines = [...readFileSync(url, 'utf8').matchAll(/^ *(?=\S)(?!\/\/|\/\*|\* |\*\/|\*$)/gm)]
  const entered = lines.filter(({ index, 0: indent }) => {
    const at = index + indent.length
    return uncalled?.every(({ startOffset, endOffset }) => at < startOffset || at >= endOffset)
  })
  return { path, lines: lines.length, entered: entered.length }
}

/** @returns the percentage */
function print(name: string, files: readonly FileCoverage[]): number {
  const lines = files.reduce((sum, file) => sum + file.lines, 0)
  const percent = (100 * files.reduce((sum, file) => sum + file.entered, 0)) / Math.max(1, lines)
  console.log(`${percent.toFixed(1).padStart(5)}% of ${String(lines).padStart(6)} lines  ${name}`)
  return percent
}

function folderOf({ path }: FileCoverage): string {
  const depth = path.startsWith('broker/applications/') ? 3 : 2
  return path.split('/').slice(0, -1).slice(0, depth).join('/')
}

const { values } = parseArgs({
  options: {
    scenario: { type: 'string' },
    seeds: { type: 'string', default: '3' },
    files: { type: 'string' },
  },
})
const session = new Session()
session.connect()
await session.post('Profiler.enable')
await session.post('Profiler.startPreciseCoverage', { callCount: false, detailed: false })
// V8 only reports the modules that are loaded after this point.
const { runSeeds, scenarios } = await import('./run.ts')
for (const name of values.scenario?.split(',') ?? Object.keys(scenarios)) {
  const { failure } = await runSeeds(name, 1, { seeds: Number(values.seeds) })
  if (failure !== undefined) {
    throw new Error(`seed ${failure.seed} of ${name} failed`, { cause: failure.error })
  }
}
const { result } = await session.post('Profiler.takePreciseCoverage')
const files = productFiles().map(path => measure(path, result))
for (const file of files) {
  if (values.files !== undefined && file.path.startsWith(values.files)) print(file.path, [file])
}
for (const folder of new Set(files.map(folderOf).sort())) {
  print(
    `${folder}/`,
    files.filter(file => folderOf(file) === folder),
  )
}
print('total', files)
console.log(`\nGoals, each over ${percentMin}%:`)
const shares = Object.entries(goals).map(([name, pattern]) =>
  print(
    name,
    files.filter(({ path }) => pattern.test(path)),
  ),
)
process.exit(shares.every(percent => percent > percentMin) ? 0 : 1)
