// Maps availability errors from the lower layers to protocol errors.

import { LogElsewhereError } from '../../../loglets/chain.ts'
import { LogletRefusedError } from '../../../loglets/contract.ts'
import { MetaStoreUnavailableError } from '../../../loglets/metastore/metastore.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { isUnavailable } from './healer.ts'

/** Whether the error means that part of the log or the metastore is temporarily unreachable. */
export function isTransient(error: unknown): boolean {
  if (error instanceof LogElsewhereError) return error.notice.notice === 'expected'
  return isUnavailable(error) || error instanceof MetaStoreUnavailableError
}

/** Whether a loglet refused an append because too many are waiting. */
export function isBacklog(error: unknown): error is LogletRefusedError {
  return error instanceof LogletRefusedError && error.reason === 'backlog'
}

/** Returns LOG_UNAVAILABLE for a transient error (see {@link isTransient}), and undefined for any other. */
export function asUnavailable(error: unknown): LogloomError | undefined {
  if (!isTransient(error)) return undefined
  return new LogloomError('LOG_UNAVAILABLE', (error as Error).message, {}, { cause: error })
}
