// Runs a client's updates of one row one at a time, in call order. Concurrent updates would mostly conflict, and so
// would concurrent attempts to acquire a lock.

import { abortable } from '../../wire/async/abortable.ts'
import { LogloomError } from '../../wire/index.ts'
import { keyText } from '../../wire/tables.ts'
import type { ClientClock } from '../base/clock.ts'

export class UpdateQueue {
  readonly #clock: ClientClock
  readonly #timeoutMs: number
  /** For each row with pending updates, resolves once they have all settled. */
  readonly #tails = new Map<string, Promise<unknown>>()

  constructor(clock: ClientClock, timeoutMs: number) {
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /** Runs `update` after the row's earlier updates. @throws TIMEOUT or the signal's reason if it never started */
  run<R>(
    table: string,
    key: Uint8Array,
    update: () => Promise<R>,
    ...signals: readonly (AbortSignal | undefined)[]
  ): Promise<R> {
    const id = `${table}/${keyText(key)}`
    const earlier = this.#tails.get(id)
    const done = earlier ? this.#waitFor(earlier, signals).then(update) : update()
    const tail: Promise<unknown> = Promise.allSettled([earlier, done]).then(
      () => this.#tails.get(id) === tail && this.#tails.delete(id),
    )
    this.#tails.set(id, tail)
    return done
  }

  async #waitFor(
    earlier: Promise<unknown>,
    signals: readonly (AbortSignal | undefined)[],
  ): Promise<void> {
    const timeout = new AbortController()
    const cancel = this.#clock.schedule(this.#timeoutMs, () => {
      const message = `update: earlier updates of this key took more than ${this.#timeoutMs} ms (deliveryTimeoutMs)`
      const hint =
        'nothing was written; an update function must not wait for an update of the same key'
      timeout.abort(new LogloomError('TIMEOUT', message, { outcome: 'not-written' }, { hint }))
    })
    await abortable(earlier, timeout.signal, ...signals).finally(cancel)
  }
}
