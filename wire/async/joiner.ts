// Joins concurrent calls, so that they share the cost of one request.
//
// A call never waits for a response or a timer. While its owner is idle, the calls leave when the microtasks
// have run, so a lone one loses no time. While the owner is busy, they leave at the end of the event loop iteration,
// which also joins those from different sockets and timers. The owner gives each call its own result.

import { afterMicrotasks, nextRealLoopIteration } from '#platform'

export class Joiner<Call> {
  readonly #send: (calls: Call[]) => void
  readonly #isBusy: () => boolean
  #calls: Call[] = []
  #isScheduled = false

  /**
   * @param send gets the calls in their order, and must not throw
   * @param isBusy whether earlier calls are still in flight
   */
  constructor(send: (calls: Call[]) => void, isBusy: () => boolean = () => false) {
    this.#send = send
    this.#isBusy = isBusy
  }

  /** The calls that have not been sent yet. */
  get waiting(): readonly Call[] {
    return this.#calls
  }

  add(call: Call): void {
    this.#calls.push(call)
    if (this.#isScheduled) return
    this.#isScheduled = true
    if (this.#isBusy()) void nextRealLoopIteration().then(this.#onDue)
    else afterMicrotasks(this.#onDue)
  }

  /** Sends the waiting calls now. */
  flush(): void {
    const calls = this.#calls
    if (calls.length === 0) return
    this.#calls = []
    this.#send(calls)
  }

  readonly #onDue = (): void => {
    this.#isScheduled = false
    this.flush()
  }
}
