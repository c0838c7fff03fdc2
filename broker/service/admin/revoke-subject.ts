// `revokeSubject`: invalidates the tokens that an end user has been given so far (protocol.md 12.2,
// security/subject.ts). Each broker closes the user's connections when it applies the command.
//
// A JWT has only its `iat`, in whole seconds of the issuer's clock. The revocation covers the tolerated skew, and the
// response waits for its end, so that a JWT which is issued afterward is accepted.
//
//   ──── revoked ────┬─ jwtClockToleranceMs ─┬─ to a whole second ─┬──── accepted ────►  iat
//                 request                                      response

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { checkPrincipal } from '../../core/security/principal-name.ts'
import { mintedTokenLifetimeMsMax } from '../../core/security/scoped-tokens.ts'
import { checkSubject, isMinter, jwtMinter } from '../../core/security/subject.ts'
import type { Call, Caller } from '../caller.ts'
import type { HandlerContext, OpHandler } from '../context.ts'
import { rejectionError } from '../propose.ts'
import type { Requests } from '../requests.ts'

/** A revocation is kept this much longer than its tokens can live, in case a broker's clock is wrong. */
const clockMarginMs = 3_600_000
const jwtLifetimeMsMax = 3650 * 86_400_000
/** Well below the default timeout of a request. */
const waitMsMax = 10_000

/** @throws AUTHORIZATION_FAILED, INVALID_REQUEST, LIMIT_EXCEEDED */
export const revokeSubject: OpHandler<'revokeSubject'> = async (context, request, caller, call) => {
  const { broker, settings } = context
  const minter = authorizeMinter(context, request, caller)
  const subject = checkSubject(request.subject)
  const isJwt = minter === jwtMinter
  const lifetimeMs = tokenLifetimeMs(isJwt, request)
  const { clientTime, wait } = broker.clockGuard
  const latestIat = Math.floor((clientTime + settings.jwtClockToleranceMs) / 1000)
  const time = isJwt ? (latestIat + 1) * 1000 : Math.floor(Math.max(broker.now, clientTime))
  // It must not expire at once if a clock that was set back returns.
  const marginMs = clockMarginMs + (wait.kind === 'behind' ? wait.ms : 0)
  const keep = lifetimeMs === undefined ? {} : { keepMs: lifetimeMs + marginMs }
  const decision = await broker.propose({ type: 'revokeSubject', minter, subject, time, ...keep })
  if (!decision.ok) {
    if (decision.code !== 'LIMIT_EXCEEDED') throw rejectionError(decision)
    const hint = isJwt
      ? 'revoke earlier subjects again with jwtLifetimeMs (--jwt-lifetime), so that their revocations expire'
      : 'revocations expire after 25 hours; until then, revoke the API key that minted the tokens'
    throw new LogloomError(decision.code, decision.message, decision.details, { hint })
  }
  if (!isJwt) return { subject, minter }
  const issuedBefore = Number(decision.result?.['time'])
  await waitUntil(context, issuedBefore, caller, call)
  return { subject, minter, issuedBefore }
}

function authorizeMinter(
  { authenticator }: HandlerContext,
  request: Requests['revokeSubject'],
  { access, principal }: Caller,
): string {
  if (!authenticator.required)
    throw new LogloomError(
      'INVALID_REQUEST',
      'revokeSubject: authentication is off, so there are no tokens to revoke',
      {},
      { hint: 'start the broker with --authentication required' },
    )
  const { minter = principal.name } = request
  if (minter !== principal.name || !isMinter(principal)) access?.requireCluster('alter')
  return minter === jwtMinter ? minter : checkPrincipal(minter)
}

/** How long the revoked tokens can live; undefined if that is unknown. */
function tokenLifetimeMs(
  isJwt: boolean,
  { jwtLifetimeMs }: Requests['revokeSubject'],
): number | undefined {
  if (jwtLifetimeMs === undefined) return isJwt ? undefined : mintedTokenLifetimeMsMax
  if (isJwt && jwtLifetimeMs >= 1 && jwtLifetimeMs <= jwtLifetimeMsMax) return jwtLifetimeMs
  const remedy = isJwt ? `use 1 to ${jwtLifetimeMsMax}, or omit it` : `it needs minter ${jwtMinter}`
  throw invalidRequest(`revokeSubject: field jwtLifetimeMs is ${jwtLifetimeMs}: ${remedy}`, {
    field: 'jwtLifetimeMs',
  })
}

async function waitUntil(
  { broker: { clock }, timers }: HandlerContext,
  time: number,
  caller: Caller,
  call: Call,
): Promise<void> {
  const start = clock.now()
  const remainingMs = (): number => Math.min(time - clock.wall(), start + waitMsMax - clock.now())
  // A timer may fire before the wall clock has advanced as far.
  while (remainingMs() > 0 && !caller.isClosing) {
    await new Promise<void>(resolve => {
      const wake = (): void => {
        for (const stop of stops) stop()
        resolve()
      }
      const stops = [timers.after(Math.ceil(remainingMs()), wake), caller.onClosing(wake)]
    })
  }
  call.parkedMs += clock.now() - start
}
