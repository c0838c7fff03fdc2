// What writers do after a reconnect has shown that the log lacks something which this client saw (protocol.md 1.8).
//
// Offsets, revisions and generations may then mean something else, so a request that refers to one must not be sent.
// It fails with the error that callers already handle for an outdated one.

import { type ErrorCode, LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'

interface Conditions {
  readonly commit?: unknown
  readonly ack?: unknown
  readonly tables?: readonly { readonly checks?: readonly { readonly revision?: unknown }[] }[]
}

/** An error with another code, which names the event and the remedy. */
export function divergedError(code: ErrorCode, divergence: LogloomError): LogloomError {
  const { message, details, hint } = divergence
  return new LogloomError(code, message, { event: details['event'] }, { cause: divergence, hint })
}

/** The error for a request from before the divergence, unless it is valid in each history. */
export function findOutdatedError(
  fields: Frame,
  divergence: LogloomError,
): LogloomError | undefined {
  const { commit, ack, tables } = fields as Conditions
  if (commit) return divergedError('STALE_GENERATION', divergence)
  if (ack) return divergedError('INVALID_RECORD_STATE', divergence)
  const hasRead = tables?.some(({ checks }) => checks?.some(({ revision }) => revision !== null))
  return hasRead ? divergedError('CONFLICT', divergence) : undefined
}
