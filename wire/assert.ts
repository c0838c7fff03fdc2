// Assertions of invariants, which stay on in production. They detect bugs, and never validate input.

import { LogloomError } from './errors.ts'

/** Each is called before a failure is thrown. The simulation adds one, so that no retry loop can hide a failure. */
export const assertionListeners = new Set<(error: Error) => void>()

/**
 * Pass a string literal, so that a passing check allocates nothing. `at` is the offset, position or sequence number
 * concerned. The caller must treat a failure as fatal, unless the check precedes all effects of its operation.
 * @throws INTERNAL
 */
export function assert(condition: boolean, invariant: string, at?: number): asserts condition {
  if (condition) return
  const where = at === undefined ? '' : ` at ${at}`
  const error = new LogloomError('INTERNAL', `assertion failed${where}: ${invariant}`)
  for (const listener of assertionListeners) listener(error)
  throw error
}
