// Runs targets, prints their outcomes, and records them in results.tsv after each process, so that a run can resume.

import { availableParallelism } from 'node:os'
import { bundleCli } from '../support/broker/cli/one-file.ts'
import { sharePackages } from '../support/packages.ts'
import { type Counts, formatCounts, isGreen, sumCounts } from './counts.ts'
import { type Execution, execute, executeFiles } from './execute.ts'
import type { History } from './history.ts'
import { quickFiles, type Results, writeResults } from './results.ts'
import { type Batch, type Pool, runAll, runUntil } from './schedule.ts'
import { estimateSeconds } from './select.ts'
import type { Target } from './target.ts'

/** A program that has passed shows only the end of its output. */
const shownLinesMax = 20

export class Runner {
  readonly #results: Results
  readonly #history: History
  readonly #interrupt: AbortSignal
  readonly #counts: Counts[] = []
  #longTestEnv: Promise<Readonly<Record<string, string>>> | undefined

  /** @param interrupt stops the running processes, and starts no more */
  constructor(results: Results, history: History, interrupt: AbortSignal) {
    this.#results = results
    this.#history = history
    this.#interrupt = interrupt
  }

  get counts(): Counts {
    return sumCounts(this.#counts)
  }

  /** Runs the README's command. It builds, so nothing may run beside it. @returns the files that it included */
  async runNpmTest(): Promise<readonly string[]> {
    const files = quickFiles()
    const execution = await executeFiles(['npm', 'test', '--'], files, { signal: this.#interrupt })
    if (!this.#interrupt.aborted) this.#finish('npm test', execution)
    return files
  }

  runAll(targets: readonly Target[]): Promise<void> {
    return runAll(
      targets,
      this.#createPool(batch => this.#run(batch, this.#interrupt)),
    )
  }

  /**
   * Runs targets until `endSeconds` after the start of this process. A target with a known duration starts only if it
   * fits, and then runs to its end, so that a hang is a failure. One that has never run is stopped at the limit.
   * @returns those that it left out or stopped
   */
  async runUntil(targets: readonly Target[], endSeconds: number): Promise<readonly Target[]> {
    const timeout = AbortSignal.timeout(
      Math.max(0, Math.round((endSeconds - process.uptime()) * 1000)),
    )
    const limit = AbortSignal.any([this.#interrupt, timeout])
    const stopped: Target[] = []
    const pool = this.#createPool(async batch => {
      const isNew = batch[0].action.kind !== 'short' && !this.#results.has(batch[0].name)
      if (!(await this.#run(batch, isNew ? limit : this.#interrupt))) stopped.push(...batch)
    })
    const leftOut = await runUntil(targets, pool, endSeconds)
    // `AbortSignal.any` alone does not keep a timeout signal from being collected.
    if (timeout.aborted) console.log('== the time limit is reached')
    return [...stopped, ...leftOut]
  }

  /** Only a clean checkout can say that a commit has passed or failed. */
  record(
    name: string,
    seconds: number,
    hasPassed: boolean,
    isClean = this.#history.isClean(),
  ): void {
    const before = this.#results.get(name)
    const commit = hasPassed ? this.#history.head : undefined
    this.#results.set(name, {
      // A failure may end early or late.
      seconds: hasPassed || before === undefined ? seconds : before.seconds,
      passedAt: isClean ? commit : before?.passedAt,
    })
  }

  #createPool(run: (batch: Batch) => Promise<unknown>): Pool {
    return {
      cores: availableParallelism(),
      estimateSeconds: target => estimateSeconds(target, this.#results),
      run: async batch => void (await run(batch)),
      nowSeconds: () => process.uptime(),
    }
  }

  /** @returns false if it was stopped */
  async #run(batch: Batch, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return false
    const [{ name, action }] = batch
    const sharesCli = action.kind === 'vitest' || (action.kind === 'program' && action.sharesCli)
    const env = sharesCli ? await (this.#longTestEnv ??= prepareLongTests()) : {}
    const execution = await execute(batch, { env, signal })
    if (signal.aborted) {
      if (this.#interrupt.aborted) return false
      // It takes longer than this, so the next run must reserve more.
      this.record(name, 2 * execution.exit.seconds, false)
      writeResults(this.#results)
      return false
    }
    const more = batch.length > 1 ? ` and ${batch.length - 1} more` : ''
    this.#finish(`${name}${more}`, execution, action.kind === 'program')
    return true
  }

  #finish(title: string, { outcomes, exit }: Execution, showsOutput = false): void {
    const counts = sumCounts(outcomes.map(each => each.counts))
    this.#counts.push(counts)
    const isClean = this.#history.isClean()
    for (const each of outcomes) this.record(each.name, each.seconds, isGreen(each.counts), isClean)
    writeResults(this.#results)
    const verdict = isGreen(counts) ? 'ok' : 'FAILED'
    console.log(`${verdict} ${title}: ${formatCounts(counts)} in ${Math.round(exit.seconds)} s`)
    const lines = exit.output.trimEnd().split('\n')
    const shown = isGreen(counts) ? lines.slice(showsOutput ? -shownLinesMax : lines.length) : lines
    for (const line of shown) console.log(`    ${line}`)
  }
}

/** Runs the global setup of the long tests once for all their processes. @returns their environment */
async function prepareLongTests(): Promise<Readonly<Record<string, string>>> {
  const env = { LOGLOOM_TEST_PREPARED: '1' }
  process.once('exit', sharePackages(env))
  process.once('exit', await bundleCli(env))
  return env
}
