// Retries a member's dead letters while the log is full, in offset order within each partition. Retention waits for the
// oldest record, and the broker keeps headroom for its dead letter, so no other one may delay that.

import { type ClientClock, sleep } from '../base/clock.ts'
import { asLogloomError } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import type { PartitionOffset } from '../base/positions.ts'

const retryDelayMs = 1000

export class FullLogRetries {
  /**
   * How many records the member may hold beyond its window: one more per retry. The waiting dead letters could
   * otherwise fill the window while the oldest record is in backoff.
   */
  extraRecords = 0
  readonly #clock: ClientClock
  readonly #onRetry: () => void
  readonly #waiting = new Set<PartitionOffset>()
  readonly #changed = new Notifier()

  constructor(clock: ClientClock, onRetry: () => void) {
    this.#onRetry = onRetry
    this.#clock = clock
  }

  /** @throws other errors at once, and STORAGE_FULL once `mayWait` returns false */
  async send<R>(
    record: PartitionOffset,
    write: () => Promise<R>,
    mayWait: (error: unknown) => boolean,
  ): Promise<R> {
    const isOlder = ({ topic, partition, offset }: PartitionOffset): boolean =>
      offset < record.offset && partition === record.partition && topic === record.topic
    try {
      for (;;) {
        try {
          return await write()
        } catch (error) {
          if (asLogloomError(error).code !== 'STORAGE_FULL' || !mayWait(error)) throw error
        }
        this.#waiting.add(record)
        await sleep(this.#clock, retryDelayMs)
        while ([...this.#waiting].some(isOlder)) await this.#changed.wait()
        this.extraRecords = Math.min(this.extraRecords + 1, this.#waiting.size)
        this.#onRetry()
      }
    } finally {
      if (this.#waiting.delete(record)) this.#changed.notify()
      this.extraRecords = Math.min(this.extraRecords, this.#waiting.size)
    }
  }
}
