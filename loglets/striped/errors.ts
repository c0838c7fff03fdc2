// The errors of a striped loglet.

import {
  LogletClosedError,
  LogletError,
  LogletFailedError,
  LogletSealedError,
} from '../contract.ts'

/** A hole on one stripe could not be filled: appends after it are durable, but were not acked. Outcome `unknown`. */
export class LogletStalledError extends LogletError {
  readonly code = 'LOGLET_STALLED'
}

export function closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
  return new LogletClosedError('this striped loglet is closed', outcome)
}

export function sealedError(): LogletSealedError {
  return new LogletSealedError(
    'this striped loglet was sealed before the append was acked',
    'unknown',
  )
}

export function stalledError(): LogletStalledError {
  return new LogletStalledError(
    'an earlier position on another stripe cannot be filled: check whether that stripe has space',
    'unknown',
  )
}

/** The error for appends that are durable, but come after a position that will not be filled. */
export function blockedError(cause: unknown): LogletError {
  if (cause instanceof LogletClosedError) return closedError('unknown')
  const message = 'a stripe failed before earlier positions were filled'
  // Only a storage failure on a stripe is fatal for the whole loglet. Other failures, such as a seal on a full disk,
  // can be retried.
  return cause instanceof LogletFailedError
    ? new LogletFailedError(message, 'unknown', cause)
    : new LogletStalledError(message, 'unknown', cause)
}

export function asError(error: unknown): Error {
  return error instanceof Error ? error : new LogletFailedError(String(error), 'unknown')
}
