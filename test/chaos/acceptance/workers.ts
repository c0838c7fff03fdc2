// Workloads that repeat a step in the background. Every wait fails as soon as a step has thrown.

import { until } from '../../support/until.ts'
import type { Tally } from './table-workload.ts'

const stallMs = 180_000

export class Workers {
  private readonly tally: Tally
  /** Aborted with the first error of a step. */
  private readonly failure = new AbortController()
  private isStopping = false
  private running = 0

  constructor(tally: Tally) {
    this.tally = tally
  }

  repeat(step: () => Promise<void>): void {
    const run = async (): Promise<void> => {
      while (!this.isStopping) await step()
      this.running--
    }
    this.running++
    run().catch(error => this.failure.abort(error))
  }

  async until(holds: () => boolean | Promise<boolean>): Promise<void> {
    await until(() => {
      this.failure.signal.throwIfAborted()
      return holds()
    }, stallMs)
  }

  /** Settles like `work`, unless a step throws or `work` stalls. */
  async wait(work: Promise<unknown>): Promise<void> {
    let isSettled = false
    void Promise.allSettled([work]).then(() => {
      isSettled = true
    })
    await this.until(() => isSettled)
    await work
  }

  /** Waits until the tally has `steps` more of each kind, so a slow machine checks as much as a fast one. */
  async progress(kinds: readonly string[], steps: number, phase: string): Promise<void> {
    const before = { ...this.tally.counts }
    const missing = (): string[] =>
      kinds.filter(kind => this.tally.of(kind) < (before[kind] ?? 0) + steps)
    try {
      await this.until(() => missing().length === 0)
    } catch (cause) {
      const what = this.failure.signal.aborted
        ? String(cause)
        : `too few of ${missing().join(', ')}`
      throw new Error(`${phase}: ${what}`, { cause })
    }
  }

  /** Lets the current steps finish. */
  async stop(): Promise<void> {
    this.abandon()
    await this.until(() => this.running === 0)
  }

  /** Starts no more steps, and does not wait. */
  abandon(): void {
    this.isStopping = true
  }
}
