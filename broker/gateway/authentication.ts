// `authenticate` and `mintToken` (protocol.md 12.1). API keys are managed in service/admin/security-admin.ts.

import { LogloomError } from '../../wire/errors.ts'
import { optUint, str } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { ServiceResponse } from '../../wire/responses/responses.ts'
import type { Grant } from '../core/security/grant.ts'
import type { Principal } from '../core/security/principal.ts'
import { readScope } from '../core/security/scope.ts'
import { tokenVersionFor } from '../core/security/scoped-tokens.ts'
import { checkSubject, isMinter } from '../core/security/subject.ts'
import type { HandlerContext } from '../service/context.ts'
import { principalReply } from './hello.ts'
import type { Session } from './session.ts'

interface MintRequest {
  readonly scope: readonly Grant[]
  readonly ttlMs: number | undefined
  readonly subject: string | undefined
}

export function parseMintRequest(frame: Frame): MintRequest {
  // Null is rejected, because a missing user id must not result in a token that cannot be revoked.
  const subject = 'subject' in frame ? checkSubject(str(frame, 'subject')) : undefined
  return { scope: readScope(frame), ttlMs: optUint(frame, 'ttlMs'), subject }
}

/** Replaces the connection's credential before it expires. */
export async function authenticate(
  context: HandlerContext,
  token: string | undefined,
  session: Session,
): Promise<Frame> {
  return principalReply(await session.authenticate(token), context.broker.clock)
}

/**
 * Creates a short-lived token with the requested scope, limited by the principal's own permissions.
 * @throws AUTHORIZATION_FAILED, UNSUPPORTED_VERSION, LOG_UNAVAILABLE, and the errors of `Authenticator.mint`
 */
export async function mintToken(
  context: HandlerContext,
  { scope, ttlMs, subject }: MintRequest,
  { principal }: Session,
): Promise<ServiceResponse<'mintToken'>> {
  const { authenticator } = context
  const tokenVersion = tokenVersionFor(subject, scope)
  if (!authenticator.required || tokenVersion === 1)
    return { ...authenticator.mint(principal, scope, ttlMs) }
  const isInherited = subject === undefined || subject === principal.subject
  const issuer = isInherited ? principal : await withSubject(context, principal, subject)
  return { ...authenticator.mint(issuer, scope, ttlMs), tokenVersion }
}

async function withSubject(
  { broker }: HandlerContext,
  principal: Principal,
  subject: string,
): Promise<Principal> {
  if (!isMinter(principal))
    throw new LogloomError(
      'AUTHORIZATION_FAILED',
      'mintToken: a scoped token or a JWT may not choose a subject',
      { principal: principal.name },
      { hint: 'omit the subject, or mint with an API key' },
    )
  // Another broker may just have revoked the subject.
  await broker.fresh()
  const revocation = broker.security.revocation(principal.name, subject)
  return { ...principal, subject, ...(revocation && { issuedAt: revocation.time }) }
}
