// Tracks whether the body of a `for await` loop is running, from when it receives an item until it requests the next
// one or exits.
//
// `close()` waits for the body so that its work is committed. But the body itself may be awaiting `close()`, which
// cannot be detected. A close without a timeout therefore returns after a short wait and continues in the background.

import { isInHandler } from '../../wire/index.ts'
import { type ClientClock, sleep } from '../base/clock.ts'

/** How long a close without a timeout blocks its caller while the body is running, in ms. */
const callerMsMax = 1000
/** How long that close then waits for the body in the background, in ms. */
const bodyMsMax = 10_000

export class LoopBody {
  readonly #clock: ClientClock
  #isRunning = false
  /** Created lazily, because a close rarely waits for a body. */
  #done: AbortController | undefined

  constructor(clock: ClientClock) {
    this.#clock = clock
  }

  begin(): void {
    this.#isRunning = true
  }

  /** Call this when the body requests the next item or exits. */
  end(): void {
    this.#isRunning = false
    this.#done?.abort()
    this.#done = undefined
  }

  /** Resolves once the body is not running. Unless the close has its own timeout, it waits at most `bodyMsMax`. */
  async ended(hasTimeout: boolean): Promise<void> {
    if (!this.#isRunning) return
    this.#done ??= new AbortController()
    await sleep(this.#clock, hasTimeout ? Number.POSITIVE_INFINITY : bodyMsMax, this.#done.signal)
  }

  /**
   * The promise that a close without a timeout returns: `closing`, or only a short wait if the caller is a handler or
   * the body is still running.
   */
  async waitUnlessReentrant(closing: Promise<void>): Promise<void> {
    if (isInHandler()) {
      await waitBriefly(this.#clock, closing)
      return
    }
    if (this.#isRunning) {
      this.#done ??= new AbortController()
      await sleep(this.#clock, callerMsMax, this.#done.signal)
    }
    if (!this.#isRunning) await closing
  }
}

/** Waits for a close that may in turn be waiting for the caller. */
export async function waitBriefly(clock: ClientClock, closing: Promise<void>): Promise<void> {
  const done = new AbortController()
  const end = (): void => done.abort()
  closing.then(end, end)
  await sleep(clock, callerMsMax, done.signal)
  if (done.signal.aborted) await closing
}
