// Stores the progress of one attempt. An outage must not fail the job, so a handler waits for a write only briefly.
// While a write is overdue, only the newest value is kept, and stored once the broker responds again.

import { sleep } from '../base/clock.ts'
import { errorMessage } from '../consumer/dead-letter.ts'
import { isLost } from '../queue/ack-requests.ts'
import type { RecordOrigin } from '../queue/delivered-record.ts'
import type { JobAction, JobClient } from './job-client.ts'

const waitMsMax = 10_000
/** The part of its attempt's remaining time that a handler may spend waiting for one write. */
const waitFraction = 1 / 4
const retryDelayMs = 100

export class ProgressWriter {
  readonly #client: JobClient
  readonly #origin: RecordOrigin
  #newest: JobAction | undefined
  /** Undefined while no write is in flight. */
  #lastSent: JobAction | undefined
  #isOverdue = false

  constructor(client: JobClient, origin: RecordOrigin) {
    this.#client = client
    this.#origin = origin
  }

  /** Resolves once the action is stored or overdue. @throws a permanent error that precedes this */
  async write(action: JobAction): Promise<void> {
    const { held } = this.#origin
    const { clock } = this.#client.options.connection
    this.#newest = action
    // A handler that awaits nothing else must still let the client reconnect.
    if (this.#isOverdue) return sleep(clock, 0)
    const stored = this.#store(action)
    held.pendingWrite = stored
    const waitMs = Math.min(waitMsMax, (held.deadlineMs - clock.nowMs()) * waitFraction)
    await new Promise<void>((resolve, reject) => {
      const cancel = clock.schedule(waitMs, () => {
        this.#isOverdue = this.#lastSent !== undefined
        stored.catch((error: unknown) => this.#warn(action, `: ${errorMessage(error)}`))
        resolve()
      })
      void stored.then(resolve, reject).finally(cancel)
    })
  }

  async #store(first: JobAction): Promise<void> {
    let action = first
    try {
      for (;;) {
        this.#lastSent = action
        const isDone = await this.#commit(action)
        // A later write may have taken over.
        if (this.#lastSent !== action || this.#origin.held.isAborted) return
        if (isDone && this.#newest === action) return
        action = this.#newest as JobAction
      }
    } finally {
      if (this.#lastSent === action) {
        this.#lastSent = undefined
        this.#isOverdue = false
      }
    }
  }

  /** @returns false after a transient error */
  async #commit(action: JobAction): Promise<boolean> {
    const { held } = this.#origin
    try {
      await this.#client.commit(action)
    } catch (error) {
      // The queue reports the end of the attempt.
      if (held.isAborted || isLost(error, held.raw)) return true
      if (!this.#client.isOutage(error)) throw error
      this.#warn(action, ` yet: ${errorMessage(error)}`)
      await sleep(this.#client.options.connection.clock, retryDelayMs)
      return false
    }
    return true
  }

  #warn({ id }: JobAction, reason: string): void {
    const message = `cannot store the progress of job ${JSON.stringify(id)}${reason}`
    this.#origin.member.reporter.warn('progress', () => message)
  }
}
