// The producers that a client must flush when it closes. It releases idle ones, least recently used first, so that
// `client.producer().send(…)` in a request handler does not leak. A released producer registers again when it is used.

import { UnobservedFailures } from './unobserved-failures.ts'

export interface RegisteredProducer {
  close(options: { timeoutMs?: number }): Promise<void>
}

/** An application with no more producers than this never has one released. */
const retainedMax = 32
/** More than one, so that the registry shrinks after a burst. */
const releaseChecks = 2

export class ProducerRegistry {
  /** Once it is set, a released producer closes instead of registering again. */
  isClosed = false
  /** Of all producers, including the released ones. */
  readonly unobserved = new UnobservedFailures()
  /** Least recently used first, each with the function that releases it if it is idle. */
  readonly #producers = new Map<RegisteredProducer, () => boolean>()

  /** Adds the producer or marks it as recently used, and releases others. */
  touch(producer: RegisteredProducer, tryRelease: () => boolean): void {
    const producers = this.#producers
    if (producers.size <= retainedMax && producers.has(producer)) return
    producers.delete(producer)
    producers.set(producer, tryRelease)
    let checks = 0
    for (const [oldest, release] of producers) {
      if (producers.size <= retainedMax || checks++ === releaseChecks) return
      producers.delete(oldest)
      if (!release()) producers.set(oldest, release)
    }
  }

  delete(producer: RegisteredProducer): void {
    this.#producers.delete(producer)
  }

  /** Closes all producers. The released ones have nothing to flush. A later call can shorten the timeout. */
  close(options: { timeoutMs?: number }): Promise<unknown> {
    this.isClosed = true
    return this.closeRegistered(options)
  }

  /** Like {@link close}, but others can still register. */
  closeRegistered(options: { timeoutMs?: number }): Promise<unknown> {
    return Promise.all([...this.#producers.keys()].map(producer => producer.close(options)))
  }
}
