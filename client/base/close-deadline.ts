// The deadline shared by all steps of a `close()`.
//
//   close ──── in-flight work may finish ────┬── commit results and leave ──┤ deadline
//                                            └ the last quarter, at most one second
//
// A later `close()` can shorten the deadline but never extend it. No timer remains after `end`.

import { abortable } from '../../wire/async/abortable.ts'
import { checkOptions, type KnownOptions } from './check-options.ts'
import type { ClientClock } from './clock.ts'
import { numberOption } from './validate-number.ts'

declare global {
  /** Declared for applications whose TypeScript `lib` lacks `await using`, since the SDK's classes use it. */
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol
  }
}

export interface CloseOptions {
  /** Timeout of the whole close, in ms. Default: 30000. */
  readonly timeoutMs?: number | undefined
}

export const closeOptions: KnownOptions<CloseOptions> = {
  call: 'close',
  names: { timeoutMs: true },
}

const cleanupMsMax = 1000

export class CloseDeadline {
  readonly #clock: ClientClock
  readonly #work = new AbortController()
  readonly #all = new AbortController()
  #isSet = false
  #deadlineMs = Number.POSITIVE_INFINITY
  #cancel: readonly (() => void)[] = []

  constructor(clock: ClientClock) {
    this.#clock = clock
  }

  /** Aborts when the close stops waiting for in-flight work. */
  get work(): AbortSignal {
    return this.#work.signal
  }

  /** Time left for all remaining steps, in ms. */
  get leftMs(): number {
    return Math.max(0, this.#deadlineMs - this.#clock.nowMs())
  }

  /** Time left for in-flight work, in ms. */
  get workMs(): number {
    const { leftMs } = this
    return leftMs - cleanupMs(leftMs)
  }

  /** Moves the deadline to at most `timeoutMs` from now. Without `timeoutMs`, an earlier deadline is kept. */
  shorten(options: CloseOptions): void {
    checkOptions(closeOptions, options)
    const { timeoutMs } = options
    const ms = numberOption('timeoutMs', timeoutMs, 30_000, 0)
    if (timeoutMs === undefined && this.#isSet) return
    this.#isSet = true
    if (ms >= this.leftMs || this.#all.signal.aborted) return
    this.#deadlineMs = this.#clock.nowMs() + ms
    this.end()
    this.#cancel = [
      this.#clock.schedule(ms - cleanupMs(ms), () => this.#work.abort()),
      this.#clock.schedule(ms, () => this.#all.abort()),
    ]
  }

  /** Waits until `step` settles or `signal` aborts, which by default is at the deadline. */
  async wait(step: Promise<unknown>, signal: AbortSignal = this.#all.signal): Promise<void> {
    await Promise.allSettled([abortable(step, signal)])
  }

  /** Cancels the timers. Call it when the close has finished. */
  end(): void {
    for (const cancel of this.#cancel) cancel()
  }
}

const cleanupMs = (ms: number): number => Math.min(cleanupMsMax, ms / 4)
