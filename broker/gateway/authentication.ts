// `authenticate` and `mintToken` (protocol.md 12.1). API keys are managed in service/security-admin.ts.

import { optUint } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { ServiceResponse } from '../../wire/responses/responses.ts'
import type { Grant } from '../security/grant.ts'
import { readScope } from '../security/scope.ts'
import type { GatewayContext } from '../service/context.ts'
import { principalReply } from './hello.ts'
import type { Session } from './session.ts'

interface MintRequest {
  readonly scope: readonly Grant[]
  readonly ttlMs: number | undefined
}

export function parseMintRequest(frame: Frame): MintRequest {
  return { scope: readScope(frame), ttlMs: optUint(frame, 'ttlMs') }
}

/** Replaces the connection's credential before it expires. */
export async function authenticate(
  context: GatewayContext,
  token: string | undefined,
  session: Session,
): Promise<Frame> {
  return principalReply(await session.authenticate(token), context.broker.clock)
}

/** Creates a short-lived token with the requested scope, limited by the principal's own permissions. */
export function mintToken(
  { authenticator }: GatewayContext,
  { scope, ttlMs }: MintRequest,
  { principal }: Session,
): ServiceResponse<'mintToken'> {
  return { ...authenticator.mint(principal, scope, ttlMs) }
}
