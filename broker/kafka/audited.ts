// Audit logging for admin changes that only Kafka's protocol offers, and that therefore have no service operation.

import { LogloomError } from '../../wire/errors.ts'
import { identityOf } from '../core/security/principal.ts'
import { auditLine, type Subject } from '../service/audit.ts'
import type { RequestContext } from './api-handler.ts'
import { ApiError, kafkaError } from './errors.ts'

/** Runs `change` and logs its outcome. service/audit.ts selects the fields of `subject` by `op`. */
export async function audited(
  { caller, context }: RequestContext,
  op: string,
  subject: Subject,
  change: () => Promise<unknown>,
): Promise<void> {
  const identity = { ...identityOf(caller.principal), address: caller.address, client: caller.name }
  const log = (error?: LogloomError): void =>
    context.onAudit({ ...identity, ...auditLine(context, op, subject, error) })
  try {
    await change()
  } catch (error) {
    log(error instanceof LogloomError ? error : new LogloomError('INTERNAL', String(error)))
    // The usual mapping is retriable, so a tool would time out without showing which nodes to upgrade.
    if (error instanceof LogloomError && error.code === 'UNSUPPORTED_VERSION')
      throw new ApiError(kafkaError.unsupportedVersion, error.message)
    throw error
  }
  log()
}
