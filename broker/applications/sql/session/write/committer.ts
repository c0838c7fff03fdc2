// Sends a session's writes, each at most once. Over a network they go on a producer's command lane (protocol.md 5), so
// that a request whose response was lost can be resent to learn its outcome.

import { setTimeout as sleep } from 'node:timers/promises'
import { sleepUnless } from '../../../../../wire/async/abortable.ts'
import { fullJitterMs } from '../../../../../wire/async/backoff.ts'
import { LogloomError } from '../../../../../wire/errors.ts'
import {
  classifyFailure,
  type FailureKind,
  retryAfterOf,
} from '../../../../../wire/failure-kind.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'
import type { Requester } from '../read/requester.ts'

/** How long a request is resent, and how long a transaction is retried after conflicts. */
export const retryTimeoutMs = 30_000
const clock = { sleep: (ms: number, signal?: AbortSignal) => sleep(ms, undefined, { signal }) }

export function backOff(
  attempt: number,
  signal: AbortSignal | undefined,
  retryAfterMs = 0,
): Promise<void> {
  const jitterMs = fullJitterMs(attempt, { baseMs: 20, maxMs: 1000 }, Math)
  return sleepUnless(clock, retryAfterMs + jitterMs, signal)
}

export class Committer {
  /** How many requests have succeeded. */
  succeeded = 0
  private readonly request: Requester
  private readonly hasLane: boolean
  private producer: { id: unknown; epoch: unknown; sequence: number } | undefined

  constructor(request: Requester, hasLane: boolean) {
    this.request = request
    this.hasLane = hasLane
  }

  /**
   * One at a time. `signal` prevents further attempts, but does not abandon one that was sent.
   * @throws OUTCOME_UNKNOWN if the request may have taken effect. After any other error it has not.
   */
  async send(op: string, fields: Frame, signal: AbortSignal | undefined): Promise<Frame> {
    const deadline = performance.now() + retryTimeoutMs
    let isInDoubt = false
    for (let attempt = 0; ; attempt++) {
      if (this.hasLane && this.producer === undefined) {
        const { producerId, producerEpoch } = await this.request('initProducer', {}, signal)
        this.producer = { id: producerId, epoch: producerEpoch, sequence: 0 }
      }
      if (!isInDoubt) signal?.throwIfAborted()
      const { producer } = this
      try {
        const response = await this.request(op, { ...fields, ...(producer && { producer }) })
        this.producer = producer && { ...producer, sequence: producer.sequence + 1 }
        this.succeeded++
        return response
      } catch (error) {
        const failure = error instanceof LogloomError ? error : undefined
        const isUnsent = failure?.details['outcome'] === 'not-written'
        const kind: FailureKind = failure ? classifyFailure(failure, isInDoubt) : 'doubt'
        if (kind === 'decided')
          this.producer = producer && { ...producer, sequence: producer.sequence + 1 }
        if (kind === 'decided' || kind === 'outdated') throw error
        isInDoubt ||= kind === 'doubt' && !isUnsent
        const isLaneLost = kind === 'unknownProducer' || failure?.code === 'OUT_OF_ORDER_SEQUENCE'
        // A user waits for the statement, so it does not wait for an operator to free space.
        const isFinal = kind === 'refused' || isUnsent || failure?.code === 'STORAGE_FULL'
        const canResend = !isFinal && (!isInDoubt || (this.hasLane && !isLaneLost))
        const retryAfterMs = retryAfterOf(failure)
        const isLate = performance.now() + retryAfterMs > deadline
        const isLast = !canResend || signal?.aborted === true || isLate
        if (isLast || isLaneLost) this.producer = undefined
        if (isLast) throw isInDoubt ? outcomeUnknown(error) : error
        await backOff(attempt, signal, retryAfterMs)
      }
    }
  }
}

function outcomeUnknown(cause: unknown): LogloomError {
  const reason = cause instanceof Error ? cause.message : String(cause)
  const hint = 'check whether the write took effect before you run the statement again'
  const message = `the write may or may not have been committed: ${reason}`
  return new LogloomError('OUTCOME_UNKNOWN', message, {}, { cause, hint })
}
