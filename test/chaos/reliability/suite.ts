// A suite is a program that tests one guarantee of docs/internals/reliability.md and reports whether it held.
//
// Each suite exports `run: Suite` and ends with `await suiteMain(import.meta.url, run)`. vitest runs its short form and
// soak.ts its long form. To run one directly:
//   node dist/test/chaos/reliability/NAME.js [--short] [--seed N] [--seconds N] [--json]

import { pathToFileURL } from 'node:url'

export interface SuiteOptions {
  /** `short` takes seconds and runs in CI; `long` takes minutes and runs in `npm run test:soak`. */
  readonly form: 'short' | 'long'
  readonly seed: number
  /** Duration of the load or attack. The default depends on the suite and form. */
  readonly seconds?: number
}

export interface SuiteResult {
  /** The name of the suite's module. */
  readonly name: string
  /** The command that repeats the run. */
  readonly command: string
  readonly seconds: number
  /** Counters: attempted, acked, read, lost, duplicate, unseen, refused, … */
  readonly counts: Readonly<Record<string, number>>
  /** Measurements, units last: `p99Ms`, `rssGrowthMiB`. */
  readonly figures: Readonly<Record<string, number>>
  readonly passed: boolean
  /** What the run did not cover, and why it failed if it did. */
  readonly notes?: string
}

export type Suite = (options: SuiteOptions) => Promise<SuiteResult>

/**
 * If the module is the entry point, runs the suite and prints the result (one JSON line with `--json`). Exits with 1 if
 * it failed.
 */
export async function suiteMain(moduleUrl: string, run: Suite): Promise<void> {
  if (moduleUrl !== pathToFileURL(process.argv[1] ?? '').href) return
  const seconds = option('seconds')
  const result = await run({
    form: process.argv.includes('--short') ? 'short' : 'long',
    seed: Number(option('seed') ?? 1),
    ...(seconds === undefined ? {} : { seconds: Number(seconds) }),
  })
  const isLine = process.argv.includes('--json')
  process.stdout.write(`${JSON.stringify(result, undefined, isLine ? undefined : 1)}\n`, () =>
    // Exit even if the suite left handles open.
    process.exit(result.passed ? 0 : 1),
  )
}

function option(name: string): string | undefined {
  const at = process.argv.indexOf(`--${name}`)
  return at < 0 ? undefined : process.argv[at + 1]
}
