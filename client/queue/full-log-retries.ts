// Retries a member's dead letters while the log is full, in offset order within each partition. Retention waits for the
// oldest record, and the broker keeps headroom for its dead letter, so no other one may delay that.

import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { sleep } from '../base/clock.ts'
import { asLogloomError } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import type { PartitionOffset } from '../base/positions.ts'
import type { Connection } from '../connection/connection.ts'

const retryDelayMs = 1000
/** A client's retries run one at a time, because a rejection costs a producer ID if later requests are in flight. */
const retryQueues = new WeakMap<Connection, SerialQueue>()

export class FullLogRetries {
  /**
   * How many records the member may hold beyond its window: one more per retry. The waiting dead letters could otherwise
   * fill the window while the oldest record is in backoff.
   */
  extraRecords = 0
  readonly #connection: Connection
  readonly #onRetry: () => void
  readonly #retries: SerialQueue
  readonly #waiting = new Set<PartitionOffset>()
  readonly #changed = new Notifier()

  constructor(connection: Connection, onRetry: () => void) {
    this.#onRetry = onRetry
    this.#connection = connection
    this.#retries = retryQueues.get(connection) ?? new SerialQueue()
    retryQueues.set(connection, this.#retries)
  }

  /** @throws other errors at once, and STORAGE_FULL once `mayWait` returns false */
  async send(
    record: PartitionOffset,
    write: () => Promise<void>,
    mayWait: (error: unknown) => boolean,
  ): Promise<void> {
    const isOlder = ({ topic, partition, offset }: PartitionOffset): boolean =>
      offset < record.offset && partition === record.partition && topic === record.topic
    try {
      for (;;) {
        try {
          return await (this.#waiting.has(record) ? this.#retries.run(write) : write())
        } catch (error) {
          if (asLogloomError(error).code !== 'STORAGE_FULL' || !mayWait(error)) throw error
        }
        this.#waiting.add(record)
        await sleep(this.#connection.clock, retryDelayMs)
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
