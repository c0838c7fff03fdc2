// Builds and recognizes the SDK's errors. wire/failure-kind.ts decides which are retried.

import { defaultHint, type ErrorCode, LogloomError } from '../../wire/errors.ts'
import { classifyFailure } from '../../wire/failure-kind.ts'
import { afterPartialWrite } from '../../wire/partial-write.ts'

/** True if retrying a read-only request may help. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof LogloomError) || error.code === 'INTERNAL') return false
  const kind = classifyFailure(error)
  return kind === 'doubt' || kind === 'retry'
}

/** True if the topic does not exist, or no longer exists. */
export function isMissingTopic(error: unknown): error is LogloomError {
  return error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC'
}

/** A handler for `catch` that turns the error of a missing topic into `fallback`. */
export const ifMissing =
  <T>(fallback: T) =>
  (error: unknown): T => {
    if (!isMissingTopic(error)) throw error
    return fallback
  }

export const isTooLarge = (error: unknown): error is LogloomError =>
  error instanceof LogloomError && error.code === 'MESSAGE_TOO_LARGE'

/** Wraps anything other than a {@link LogloomError} in an INTERNAL error. */
export function asLogloomError(error: unknown): LogloomError {
  if (error instanceof LogloomError) return error
  const message = error instanceof Error ? error.message : String(error)
  return new LogloomError('INTERNAL', message, {}, { cause: error })
}

/** The error for calls on a closed client, producer or reader. */
export function closedError(what: string, cause?: unknown): LogloomError {
  return new LogloomError(
    'CONNECTION_CLOSED',
    `the ${what} is closed`,
    {},
    { hint: `open a new ${what}`, cause },
  )
}

/** Marks a CONNECTION_CLOSED error as `not-written`, for a call that was rejected before it started. */
export function notStarted(error: LogloomError): LogloomError {
  if (error.code !== 'CONNECTION_CLOSED') return error
  const { code, message, details, hint } = error
  return new LogloomError(
    code,
    message,
    { ...details, outcome: 'not-written' },
    { hint, cause: error },
  )
}

/** Adds the outcome of each record to the first error of a non-atomic batch. `results` holds acks and errors. */
export function partialFailure(cause: LogloomError, results: readonly unknown[]): LogloomError {
  const [written, notWritten, unknown]: [number[], number[], number[]] = [[], [], []]
  results.forEach((result, i) => {
    if (!(result instanceof LogloomError)) written.push(i)
    else if (result.code === 'OUTCOME_UNKNOWN' || result.details['outcome'] === 'unknown')
      unknown.push(i)
    else notWritten.push(i)
  })
  const isPartial = notWritten.length < results.length
  const details: Record<string, unknown> = { ...cause.details, written, notWritten, unknown }
  if (isPartial && details['outcome']) details['outcome'] = 'unknown'
  return new LogloomError(cause.code as ErrorCode, cause.message, details, {
    cause: cause.cause,
    hint: isPartial
      ? afterPartialWrite(cause, 'send only the records in details.notWritten again').hint
      : cause.hint,
    retriable: cause.retriable && !isPartial,
  })
}

/** A timeout that expired before anything was written. The message includes the broker's last error, if any. */
export function notSentError(message: string, cause?: unknown, connected = false): LogloomError {
  const brokerError = connected && cause instanceof LogloomError ? cause : undefined
  return new LogloomError(
    'TIMEOUT',
    brokerError === undefined ? message : `${message}: ${brokerError.code}, ${brokerError.message}`,
    { outcome: 'not-written' },
    {
      hint: connected
        ? 'nothing was written; the broker is reachable but is accepting records slowly or not at all: ' +
          'see `logloom health`'
        : `nothing was written; ${hintOf(cause) ?? 'is a broker running at this address?'}`,
      cause,
    },
  )
}

/** The error's hint, unless it is the generic one for its code. */
function hintOf(error: unknown): string | undefined {
  if (!(error instanceof LogloomError)) return undefined
  const { code, hint } = error
  return hint === '' || hint === defaultHint(code) ? undefined : hint
}
