// The error of an operation that has failed after it wrote a part of its input.

import { LogloomError } from './errors.ts'

/**
 * A copy of `error` that does not invite a retry of the whole operation, which would write that part twice.
 * @param remedy how to continue instead
 */
export function afterPartialWrite(error: LogloomError, remedy: string): LogloomError {
  // These hints speak of one request: "retry", or "nothing was written".
  const isAboutRequest = error.retriable || error.details['outcome'] !== undefined
  const hint = isAboutRequest || error.hint === '' ? remedy : `${error.hint}; ${remedy}`
  return LogloomError.fromWire({ ...error.toWire(), retriable: false, hint })
}
