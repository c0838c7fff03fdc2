// Counts the enqueued records that have failed without anyone learning of it, so that `flush` and `close` can reject.
//
// A failure is observed if `onRejected` gets it, or once its ticket's `acked` is read, even afterwards. The counts are
// by error code, so the memory is bounded. Each failure is reported once: by its producer, or else by the client.

import { LogloomError } from '../../wire/errors.ts'
import { pluralize } from '../../wire/text/plural.ts'
import type { FailureCount } from '../base/records.ts'

interface Entry extends FailureCount {
  /** The first one with its code. */
  readonly error: LogloomError
  count: number
}

export class UnobservedFailures {
  readonly #client: UnobservedFailures | undefined
  readonly #byCode = new Map<string, Entry>()

  /** A producer's failures also count for its client, which outlives it. */
  constructor(client?: UnobservedFailures) {
    this.#client = client
  }

  /** @returns the count to lower when one of these records is observed */
  add(error: LogloomError, count: number): FailureCount {
    const shared = this.#client?.add(error, count)
    let entry = this.#byCode.get(error.code)
    if (entry === undefined || entry.count === 0) {
      const created: Entry = {
        error,
        count: 0,
        subtract: observed => {
          const removed = Math.min(observed, created.count)
          created.count -= removed
          shared?.subtract(removed)
        },
      }
      entry = created
      this.#byCode.set(error.code, entry)
    }
    entry.count += count
    return entry
  }

  /** The error for all failures since the last call, if there are any. */
  take(): LogloomError | undefined {
    const entries = [...this.#byCode.values()].filter(({ count }) => count > 0)
    const [first] = entries
    if (first === undefined) return undefined
    const codes = Object.fromEntries(entries.map(({ error, count }) => [error.code, count]))
    const total = entries.reduce((sum, { count }) => sum + count, 0)
    const causes = entries.map(
      ({ error, count }) => `${count} with ${error.code} (${error.message})`,
    )
    for (const entry of entries) entry.subtract(entry.count)
    const message = `${pluralize(total, 'enqueued record')} failed: ${causes.join(', ')}`
    return new LogloomError(
      'RECORDS_REJECTED',
      message,
      { count: total, codes },
      { cause: first.error },
    )
  }

  /** @throws RECORDS_REJECTED */
  readonly report = (): void => {
    const error = this.take()
    if (error !== undefined) throw error
  }
}
