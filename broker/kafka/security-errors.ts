// Error codes of the APIs that manage ACLs, quotas and SCRAM users.

import { LogloomError } from '../../wire/errors.ts'
import { errorFields, type RequestContext } from './api-handler.ts'
import { kafkaError } from './errors.ts'

/** Like {@link errorFields}, but a feature that waits for an upgrade is reported as such rather than as transient. */
export function securityErrorFields(
  ctx: RequestContext,
  error: unknown,
): ReturnType<typeof errorFields> {
  const fields = errorFields(ctx, error)
  const isUnsupported = error instanceof LogloomError && error.code === 'UNSUPPORTED_VERSION'
  return isUnsupported ? { ...fields, errorCode: kafkaError.unsupportedVersion } : fields
}
