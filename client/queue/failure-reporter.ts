// Reports a queue's failed attempts to `onError`, or else as warnings.
//
// Each outcome has its own rate limit, so that retries cannot hide a dropped record. Suppressed warnings are counted,
// and the last one is printed with that count when the interval ends or the queue closes.

import { warn } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { errorMessage, errorStack } from '../consumer/dead-letter.ts'
import { jobIdOf } from '../jobs/job-headers.ts'
import type { HeldRecord } from './held-record.ts'
import type { QueueErrorInfo, QueueSettings } from './queue-options.ts'

const warningIntervalMs = 10_000

type Outcome = QueueErrorInfo['outcome']
type WarningKind =
  | Outcome
  | 'expired'
  | 'onError'
  | 'settled'
  | 'lost'
  | 'progress'
  | 'suspect'
  | 'unavailable'

interface RateLimit {
  readonly cancelTimer: () => void
  suppressed: number
  lastMessage: () => string
}

export class FailureReporter {
  readonly #clock: ClientClock
  readonly #settings: QueueSettings
  readonly #limits = new Map<WarningKind, RateLimit>()
  #isClosed = false

  constructor(clock: ClientClock, settings: QueueSettings) {
    this.#clock = clock
    this.#settings = settings
  }

  /** Never throws, even if `onError` does. */
  report({ raw, deliveryCount }: HeldRecord, error: unknown, outcome: Outcome): void {
    const { onError, deliveryCountLimit, deadLetter } = this.#settings
    const { topic, partition, offset, value: bytes } = raw
    const id = jobIdOf(raw)
    if (onError !== undefined) {
      const call = async (): Promise<unknown> =>
        onError(error, {
          topic,
          partition,
          offset,
          ...(id !== undefined && { id }),
          bytes,
          deliveryCount,
          outcome,
        })
      call().catch((thrown: unknown) =>
        this.warn('onError', () => `onError threw ${describe(thrown)}`),
      )
      return
    }
    this.warn(outcome, () => {
      const attempt = `attempt ${Math.min(deliveryCount, deliveryCountLimit)} of ${deliveryCountLimit}`
      const result = {
        retry: 'will be retried',
        deadLetter: `was moved to ${deadLetter}`,
        dropped: 'was dropped (set deadLetter to keep such records)',
      }[outcome]
      const job = id === undefined ? '' : ` (job ${JSON.stringify(id)})`
      return `${topic}[${partition}] ${offset}${job} failed on ${attempt} and ${result}: ${describe(error)}`
    })
  }

  /** For an attempt whose outcome cannot be stored, because this member no longer holds the record. */
  reportLost(held: HeldRecord, error: unknown): void {
    const { onError, recordLockDurationMs } = this.#settings
    if (onError !== undefined) {
      this.report(held, error, 'retry')
      return
    }
    const { topic, partition, offset } = held.raw
    this.warn(
      'lost',
      () =>
        `${topic}[${partition}] ${offset} lost its lock before it was acknowledged, and may run twice. If a handler ` +
        `blocks the event loop, use a worker thread or raise recordLockDurationMs (${recordLockDurationMs})`,
    )
  }

  /** For an error that has no outcome, because the handler had already settled the record. */
  reportSettled({ raw: { topic, partition, offset } }: HeldRecord, error: unknown): void {
    const record = `${topic}[${partition}] ${offset}`
    this.warn(
      'settled',
      () => `the handler threw after it had settled ${record}: ${describe(error)}`,
    )
  }

  warn(kind: WarningKind, message: () => string): void {
    const limit = this.#limits.get(kind)
    if (limit === undefined) {
      this.#print(kind, message())
      return
    }
    limit.suppressed++
    limit.lastMessage = message
  }

  close(): void {
    this.#isClosed = true
    for (const kind of this.#limits.keys()) this.#endInterval(kind)
  }

  #print(kind: WarningKind, message: string): void {
    warn(`queue ${this.#settings.group}: ${message}`, 'LOGLOOM_QUEUE')
    if (this.#isClosed) return
    const cancelTimer = this.#clock.schedule(warningIntervalMs, () => this.#endInterval(kind))
    this.#limits.set(kind, { cancelTimer, suppressed: 0, lastMessage: () => message })
  }

  #endInterval(kind: WarningKind): void {
    const { cancelTimer, suppressed, lastMessage } = this.#limits.get(kind) as RateLimit
    cancelTimer()
    this.#limits.delete(kind)
    if (suppressed === 0) return
    const others = suppressed === 1 ? '' : `(${suppressed - 1} similar suppressed) `
    this.#print(kind, others + lastMessage())
  }
}

function describe(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined
  return cause === undefined
    ? withStack(error)
    : `${withStack(error)}\ncaused by: ${errorMessage(cause)}`
}

/** The stack, preceded by the message where the engine's stack lacks it. */
function withStack(error: unknown): string {
  const [message, stack = ''] = [errorMessage(error), errorStack(error)]
  return stack.includes(message) ? stack : `${message}\n${stack}`.trimEnd()
}
