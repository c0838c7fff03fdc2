// Retries the appends of idempotent producers while the broker sheds load or the log fails over. The protocol's own
// producer does not retry a 429 or 503: it drops the batch, and all later ones.
//
// While the bodies that wait for a retry take too much memory, no further ones are read, which applies backpressure.

import { LogloomError } from '../../../../wire/errors.ts'
import { retryAfterOf } from '../../../../wire/failure-kind.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { appendOrTimeout } from '../../../service/read/fetch.ts'
import type { ProducerRequest } from './producer-order.ts'

/** A full disk is left to the client, because it lasts until an operator acts. */
const transientCodes: ReadonlySet<string> = new Set([
  'THROTTLED',
  'LOG_UNAVAILABLE',
  'OUTCOME_UNKNOWN',
])
const waitingBytesMax = 32 << 20
const backoffMsMin = 100
const backoffMsMax = 1000

export class ProducerRetries {
  private waitingBytes = 0

  /** Resolves when the request's body may be read, or at its deadline. */
  async waitForMemory(request: ProducerRequest): Promise<void> {
    while (this.waitingBytes > waitingBytesMax && mayWait(request)) await backOff(request.http, 0)
  }

  /** Repeats `append`, which holds a body of `bytes`. @throws its error, if that is final or no time is left */
  async run<T>(request: ProducerRequest, bytes: number, append: () => Promise<T>): Promise<T> {
    let heldBytes = 0
    try {
      for (;;) {
        try {
          return await append()
        } catch (error) {
          const isTransient = error instanceof LogloomError && transientCodes.has(error.code)
          if (!isTransient || !mayWait(request)) throw error
          this.waitingBytes += bytes - heldBytes
          heldBytes = bytes
          await backOff(request.http, retryAfterOf(error))
        }
      }
    } finally {
      this.waitingBytes -= heldBytes
    }
  }
}

function mayWait({ http, deadline }: ProducerRequest): boolean {
  return !http.caller.isInterrupted && http.context.broker.clock.now() < deadline
}

/** Ends early on a disconnect or shutdown. */
function backOff({ context, caller }: ApplicationRequest, retryAfterMs: number): Promise<void> {
  const ms = Math.min(Math.max(retryAfterMs, backoffMsMin), backoffMsMax)
  return appendOrTimeout(context, caller, [], ms * (0.5 + context.broker.random.next()))
}
