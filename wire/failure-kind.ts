// Classifies the errors of requests for retries (protocol.md 1 and 5), for the SDK and for SQL sessions.

import type { LogloomError } from './errors.ts'

/**
 * What a failed request means for its sender:
 * - `decided`: the broker rejected it for good, and its sequence number is consumed
 * - `refused`: it must not be resent, and had no side effects unless it was already in doubt
 * - `retry`: it had no side effects and may succeed later
 * - `outdated`: it had no side effects, and must be rebuilt for the new partition count
 * - `doubt`: it may or may not take effect
 * - `unknownProducer`: the producer ID has expired
 */
export type FailureKind = 'decided' | 'refused' | 'retry' | 'outdated' | 'doubt' | 'unknownProducer'

const inDoubtCodes: ReadonlySet<string> = new Set([
  'CONNECTION_CLOSED',
  'TIMEOUT',
  'OUTCOME_UNKNOWN',
])

/** Classifies the error of a request that may have had side effects. `isInDoubt`: an earlier attempt may have. */
export function classifyFailure(error: LogloomError, isInDoubt = false): FailureKind {
  if (error.details['decided'] === true) return 'decided'
  if (inDoubtCodes.has(error.code)) return 'doubt'
  // A bug can occur after the write. One resend may learn the outcome; more would only repeat the error.
  if (error.code === 'INTERNAL') return isInDoubt ? 'refused' : 'doubt'
  if (error.code === 'UNKNOWN_PRODUCER') return 'unknownProducer'
  if (error.code === 'STALE_PARTITIONS') return 'outdated'
  // A retry would be harmless, but the caller needs to know that it lost a race.
  if (error.code === 'RECONFIGURE_CONFLICT') return 'refused'
  // A queue retries its dead letters itself, the oldest first.
  return error.retriable && !error.details['deadLetter'] ? 'retry' : 'refused'
}

/** Upper bound on a broker's `retryAfterMs`. */
const retryAfterMsMax = 60_000

/** The error's `retryAfterMs`, or 0. */
export function retryAfterOf(error: LogloomError | undefined): number {
  const requested = error?.details['retryAfterMs']
  return typeof requested === 'number' && requested > 0 ? Math.min(requested, retryAfterMsMax) : 0
}
