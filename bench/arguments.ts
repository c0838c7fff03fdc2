// Parses the benchmark command line.

import { parseArgs } from 'node:util'
import type { Mode, Scenario } from './scenario.ts'

export interface BenchArguments {
  readonly mode: Mode
  readonly chosen: readonly Scenario[]
  /** Skips scenarios that were already measured at this commit in this mode. */
  readonly resume: boolean
  readonly list: boolean
  /** Only regenerates the page. */
  readonly page: boolean
  /** A commit to compare this build with, instead of running scenarios. */
  readonly compare: string | undefined
  /** Results directory. */
  readonly results: string
  /** Directory that contains benchmarks.md. */
  readonly docs: string
}

/** An unknown option or scenario. */
export class ArgumentError extends Error {
  override readonly name = 'ArgumentError'
}

export const usage = `npm run bench -- [--only NAME,…] [--full | --tiny] [--set NAME=VALUE]… [--resume] [--results DIR] [--docs DIR]
npm run bench -- --list | --page
npm run bench -- --compare REV [--full | --tiny]

--only     scenarios or groups to run (default: all); a scenario that needs root or is opt-in runs only if it is named
--full     more rounds and larger sizes; takes hours
--tiny     smoke test; takes seconds, and the figures are meaningless
--set      override a parameter, such as rounds=1 or workloads=keyed:1000,tail; results list them under "params"
--resume   skip scenarios that already have a result for this commit and mode
--list     list the scenarios
--page     regenerate docs/internals/benchmarks.md from the stored results
--compare  build another commit and print this build's speed relative to it

BENCH_DIR                  data directory (default: the system's temporary directory)
KAFKA_HOME                 Kafka installation to start brokers from (needs Java)
ZOOKEEPER_HOME             directory with the ZooKeeper jars
LOGLOOM_TEST_ENGINES       directory with MinIO, from test/support/backends/install.sh
NATS_SERVER, REDIS_SERVER  executables (default: nats-server, redis-server)
NEWER_NATS_SERVER          a second version of NATS for the fan-out of the sdk scenario`

/** @throws ArgumentError */
export function argumentsOf(
  args: readonly string[],
  scenarios: readonly Scenario[],
): BenchArguments {
  const values = parseOptions(args)
  const names = (values.only ?? '').split(',').filter(name => name !== '')
  for (const name of names)
    if (!scenarios.some(s => s.name === name || s.group === name))
      throw new ArgumentError(
        `--only ${name}: no such group or scenario. Groups: ${[...new Set(scenarios.map(s => s.group))].join(', ')}. ` +
          `Scenarios: ${scenarios.map(s => s.name).join(', ')}`,
      )
  if (values.full && values.tiny) throw new ArgumentError('--full or --tiny, not both')
  const mode = values.full ? 'full' : values.tiny ? 'tiny' : 'short'
  const chosen = scenarios.filter(
    s =>
      names.includes(s.name) ||
      ((values.list || !(s.needsRoot || s.isOptIn)) &&
        (names.length === 0 || names.includes(s.group))),
  )
  return {
    mode,
    chosen: values.set.reduce((all, assignment) => withParam(all, mode, assignment), chosen),
    resume: values.resume,
    list: values.list,
    page: values.page,
    compare: values.compare,
    results: values.results,
    docs: values.docs,
  }
}

/** @throws ArgumentError if a list parameter has an unknown item */
export function checkNames(
  parameter: string,
  given: readonly string[],
  known: readonly string[],
): void {
  const unknown = given.find(name => !known.includes(name))
  if (unknown !== undefined)
    throw new ArgumentError(`--set ${parameter}: ${unknown} is unknown. Use ${known.join(', ')}`)
}

/** Applies `NAME=VALUE` to the scenarios that have this parameter. Lists are separated by commas. */
function withParam(chosen: readonly Scenario[], mode: Mode, assignment: string): Scenario[] {
  const [name = '', text = ''] = assignment.split('=')
  const paramsOf = (s: Scenario) => s.params[mode] as Readonly<Record<string, unknown>>
  const known = new Set(chosen.flatMap(s => Object.keys(paramsOf(s))))
  if (!known.has(name))
    throw new ArgumentError(`--set ${name}: no such parameter. Use ${[...known].join(', ')}`)
  const parse = (word: string, like: unknown): unknown => {
    if (Array.isArray(like)) return word.split(',').map(item => parse(item, like[0]))
    if (typeof like === 'string' && word !== '') return word
    if (typeof like === 'number' && word !== '' && Number(word) >= 0) return Number(word)
    throw new ArgumentError(`--set ${assignment}: expected a value like ${JSON.stringify(like)}`)
  }
  return chosen.map(s => {
    const params = paramsOf(s)
    if (!(name in params)) return s
    return {
      ...s,
      params: { ...s.params, [mode]: { ...params, [name]: parse(text, params[name]) } },
    }
  })
}

function parseOptions(args: readonly string[]) {
  try {
    return parseArgs({
      args: [...args],
      options: {
        only: { type: 'string' },
        full: { type: 'boolean', default: false },
        tiny: { type: 'boolean', default: false },
        set: { type: 'string', multiple: true, default: [] },
        resume: { type: 'boolean', default: false },
        list: { type: 'boolean', default: false },
        page: { type: 'boolean', default: false },
        compare: { type: 'string' },
        results: { type: 'string', default: 'bench/results' },
        docs: { type: 'string', default: 'docs/internals' },
      },
    }).values
  } catch (cause) {
    throw new ArgumentError((cause as Error).message, { cause })
  }
}
