// Assertions of invariants, which stay on in production. They detect bugs, and never validate input.

import { LogloomError } from './errors.ts'

/**
 * Pass a string literal, so that a passing check allocates nothing. `at` is the offset, position or sequence number
 * concerned. The caller must treat a failure as fatal.
 * @throws INTERNAL
 */
export function assert(condition: boolean, invariant: string, at?: number): asserts condition {
  if (condition) return
  const where = at === undefined ? '' : ` at ${at}`
  throw new LogloomError('INTERNAL', `assertion failed${where}: ${invariant}`)
}
