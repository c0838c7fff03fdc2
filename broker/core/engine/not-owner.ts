// The error and the health finding for a broker that can read the log's remote storage but does not own it.

import { LogloomError } from '../../../wire/errors.ts'
import { type Finding, finding } from '../host/health.ts'

const remedy =
  'if this directory replaces the other one, stop both brokers and run `logloom log takeover --data DIR`'

/** Converts a `NotOwnerError` to a protocol error. */
export function notOwner(cause: Error): LogloomError {
  if (cause.cause instanceof LogloomError) return cause.cause
  return new LogloomError('DATA_DIR_FOREIGN', cause.message, {}, { cause, hint: remedy })
}

/** For `health`. */
export function ownershipFindings(problem: Error | undefined): readonly Finding[] {
  return problem === undefined ? [] : [finding('LOG_NOT_OWNED', `${remedy}: ${problem.message}`)]
}
