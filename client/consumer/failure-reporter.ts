// Reports the failures of a consumer group's member, a queue or a job worker: to the application, through `onError` or
// as warnings, and to the broker, which counts them for metrics and the console, and keeps the last error.
//
// Each kind of warning has its own rate limit, so that retries cannot hide a dropped record. Suppressed warnings are
// counted, and the last one is printed with that count when the interval ends or the reporter closes.

import type { WarningCode } from '../../wire/errors.ts'
import { warn } from '../../wire/index.ts'
import {
  type FailureKind,
  type FailureReport,
  shortenError,
} from '../../wire/responses/group-failures.ts'
import type { Unbranded } from '../../wire/responses/responses.ts'
import { isTransient } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import { errorMessage, errorStack } from './dead-letter.ts'

const warningIntervalMs = 10_000
const reportDelayMs = 1000

export interface RecordPosition {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

const outcomeKinds = {
  retry: 'retried',
  deadLetter: 'dead-lettered',
  dropped: 'dropped',
  stopped: 'stopped',
} as const satisfies Record<string, FailureKind>

/** A failed attempt, as `onError` gets it. */
export interface Attempt extends RecordPosition {
  readonly outcome: keyof typeof outcomeKinds
}

type Cause = Pick<FailureReport, 'message' | 'deadLetterTopic'>

export interface ReporterOptions<Info> {
  readonly group: string
  readonly type: 'group' | 'queue'
  readonly onError: ((error: unknown, info: Info) => unknown) | undefined
}

interface RateLimit {
  readonly cancelTimer: () => void
  suppressed: number
  lastMessage: () => string
}

export class FailureReporter<Info extends RecordPosition> {
  readonly #connection: Connection
  readonly #options: ReporterOptions<Info>
  readonly #limits = new Map<string, RateLimit>()
  /** The counts that the broker does not have yet. */
  readonly #unsent = new Map<FailureKind, Unbranded<FailureReport>>()
  #cancelSend: (() => void) | undefined
  #isClosed = false

  constructor(connection: Connection, options: ReporterOptions<Info>) {
    this.#connection = connection
    this.#options = options
  }

  /** `result` completes the warning after the record's position. Never throws, even if `onError` does. */
  reportAttempt(
    info: Info & Attempt,
    error: unknown,
    result: () => string,
    deadLetterTopic?: string,
  ): void {
    const kind = outcomeKinds[info.outcome]
    this.count(kind, info, 1, {
      message: shortenError(errorMessage(error)),
      ...(deadLetterTopic !== undefined && { deadLetterTopic }),
    })
    if (!this.callOnError(info, error))
      this.warn(kind, () => `${nameOf(info)} ${result()}: ${describeError(error)}`)
  }

  /** @returns false if the application has no `onError` */
  callOnError(info: Info, error: unknown): boolean {
    const { onError } = this.#options
    if (onError === undefined) return false
    const call = async (): Promise<unknown> => onError(error, info)
    call().catch((thrown: unknown) =>
      this.warn('onError', () => `onError threw ${describeError(thrown)}`),
    )
    return true
  }

  /** Counts a failure, and warns. `text` completes the warning after the record's position. */
  report(kind: FailureKind, record: RecordPosition, text: string, count = 1): void {
    const isStuck = kind === 'stopped' || kind === 'crashed' || kind === 'hung'
    this.count(kind, record, count, isStuck ? { message: shortenError(`the record ${text}`) } : {})
    this.warn(kind, () => `${nameOf(record)} ${text}`)
  }

  /** For records that retention has deleted. The application's `onGap` replaces the warning. */
  reportExpired(first: RecordPosition, next: number, count: number, hasOnGap: boolean): void {
    this.count('expired', first, count)
    if (hasOnGap) return
    const range = `${first.topic}[${first.partition}] [${first.offset}, ${next})`
    this.warn(
      'expired',
      () => `retention or a trim removed ${count} of the records in ${range} unfinished`,
    )
  }

  /** The warning for a topic that was deleted while it was being read. */
  warnDeleted(topic: string): void {
    this.warn(`deleted ${topic}`, () => `topic ${topic} was deleted, with any unread records`)
  }

  count(
    kind: FailureKind,
    { topic, partition, offset }: RecordPosition,
    count = 1,
    cause: Cause = {},
  ): void {
    const total = count + (this.#unsent.get(kind)?.count ?? 0)
    // The broker keeps the error of the last row.
    this.#unsent.delete(kind)
    this.#unsent.set(kind, { ...cause, kind, count: total, topic, partition, offset })
    this.#sendSoon()
  }

  warn(kind: string, message: () => string): void {
    const limit = this.#limits.get(kind)
    if (limit === undefined) {
      this.#print(kind, message())
      return
    }
    limit.suppressed++
    limit.lastMessage = message
  }

  /** Sends the counts now, so that they precede a later request. Without a link, they wait for the next one. */
  flush(): void {
    const { link, requestTimeoutMs: timeoutMs } = this.#connection
    this.#cancelSend?.()
    this.#cancelSend = undefined
    if (this.#unsent.size === 0) return
    if (link === undefined) {
      this.#sendSoon()
      return
    }
    const failures = [...this.#unsent.values()]
    this.#unsent.clear()
    link.channel
      .request('reportFailures', { group: this.#options.group, failures }, { timeoutMs })
      .catch((error: unknown) => {
        // The member's other requests report a denial.
        if (!isTransient(error)) return
        const newer = [...this.#unsent.values()]
        this.#unsent.clear()
        for (const row of [...failures, ...newer]) this.count(row.kind, row, row.count, row)
      })
  }

  close(): void {
    this.#isClosed = true
    this.flush()
    for (const kind of this.#limits.keys()) this.#endInterval(kind)
  }

  #sendSoon(): void {
    if (this.#isClosed) return
    this.#cancelSend ??= this.#connection.clock.schedule(reportDelayMs, () => this.flush())
  }

  #print(kind: string, message: string): void {
    const { group, type } = this.#options
    const code: WarningCode = type === 'queue' ? 'LOGLOOM_QUEUE' : 'LOGLOOM_GROUP'
    warn(`${type} ${group}: ${message}`, code)
    if (this.#isClosed) return
    const cancelTimer = this.#connection.clock.schedule(warningIntervalMs, () =>
      this.#endInterval(kind),
    )
    this.#limits.set(kind, { cancelTimer, suppressed: 0, lastMessage: () => message })
  }

  #endInterval(kind: string): void {
    const { cancelTimer, suppressed, lastMessage } = this.#limits.get(kind) as RateLimit
    cancelTimer()
    this.#limits.delete(kind)
    if (suppressed === 0) return
    const others = suppressed === 1 ? '' : `(${suppressed - 1} similar suppressed) `
    this.#print(kind, others + lastMessage())
  }
}

export const nameOf = ({ topic, partition, offset }: RecordPosition): string =>
  `${topic}[${partition}] ${offset}`

export function describeError(error: unknown): string {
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
