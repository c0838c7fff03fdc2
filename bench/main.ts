// `npm run bench`: runs scenarios, writes their results to bench/results, and generates docs/internals/benchmarks.md
// and its pages from all results.
//
// Exits with 0, with 1 if a scenario failed (the page says so), or with 2 for invalid arguments. It never leaves
// processes or data behind, however it ends.

import { ArgumentError, argumentsOf, type BenchArguments, usage } from './arguments.ts'
import { compareWith } from './compare/compare.ts'
import { commit, machine, version } from './machine.ts'
import { writePage } from './report/write-page.ts'
import { type Run, readResults, type StoredResult } from './results.ts'
import { runScenarios } from './run.ts'
import type { Mode } from './scenario.ts'
import { scenarios } from './scenarios.ts'

/** Environment variables that affect what is measured; see arguments.ts. */
const variables = ['NATS_SERVER', 'NEWER_NATS_SERVER', 'REDIS_SERVER', 'KAFKA_HOME'] as const

/** Broker logs are not part of the result. */
process.env.LOGLOOM_LOG_LEVEL ??= 'fatal'

for (const [signal, code] of [
  ['SIGINT', 130],
  ['SIGTERM', 143],
  ['SIGHUP', 129],
] as const)
  process.once(signal, () => process.exit(code))

try {
  const options = argumentsOf(process.argv.slice(2), scenarios)
  if (options.list) list(options)
  else if (options.page) generatePage(options)
  else if (options.compare !== undefined) await compareWith(options.compare, options.mode)
  else process.exit(await measure(options))
} catch (error) {
  if (!(error instanceof ArgumentError)) throw error
  process.stderr.write(`${error.message}\n\n${usage}\n`)
  process.exitCode = 2
}

function list({ chosen, mode }: BenchArguments): void {
  for (const scenario of chosen) {
    const { name, group, title, params, needsRoot, isOptIn } = scenario
    const note = needsRoot ? ' (needs root)' : isOptIn ? ' (opt-in)' : ''
    const estimate = `${Math.round(scenario.seconds(params[mode]))} s`
    process.stdout.write(
      `${name.padEnd(18)} ${group.padEnd(7)} ${estimate.padStart(7)}  ${title}${note}\n`,
    )
  }
}

async function measure(options: BenchArguments): Promise<number> {
  const { mode, results } = options
  const run: Run = {
    begun: new Date().toISOString(),
    command: commandOf(process.argv.slice(2)),
    commit: commit(),
    version: version(),
    machine: machine(),
  }
  const stored = readResults(results)
  const todo = options.chosen.filter(
    s => !(options.resume && isDone(stored.get(s.name), run.commit, mode)),
  )
  const failures = await runScenarios(todo, { mode, run, results, stream: process.stderr })
  generatePage(options)
  return failures === 0 ? 0 : 1
}

function generatePage({ results, docs }: BenchArguments): void {
  writePage(scenarios, readResults(results), docs)
  process.stderr.write(`generated ${docs}/benchmarks.md from ${results}\n`)
}

function isDone(stored: StoredResult | undefined, commitNow: string, mode: Mode): boolean {
  const { outcome, measured } = stored ?? {}
  return outcome?.kind === 'ok' && measured?.run.commit === commitNow && measured.mode === mode
}

function commandOf(words: readonly string[]): string {
  const rest = words.filter(
    (word, i) =>
      !/^--(full$|results|docs)/.test(word) && !/^--(results|docs)$/.test(words[i - 1] ?? ''),
  )
  const command = words.includes('--full') ? 'npm run bench:full' : 'npm run bench'
  // Paths are specific to this machine: record only which variables were set, and omit the output directories.
  const assignments = variables
    .filter(name => (process.env[name] ?? '') !== '')
    .map(name => `${name}=… `)
  return `${assignments.join('')}${command}${rest.length === 0 ? '' : ` -- ${rest.join(' ')}`}`
}
