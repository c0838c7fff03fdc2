// Verifies JSON Web Tokens (RFC 7519) against the issuer's keys. This is the only file that imports jose.
//
// Only public-key signatures are accepted, never `none` or an HMAC. Issuer, audience and expiry are always checked, and
// a token without an expiry is rejected. Existing connections survive an issuer outage (jwks.ts).

import { createLocalJWKSet, errors, type JWTPayload, jwtVerify } from 'jose'
import { everyone } from './acl.ts'
import { administrator } from './admin-token.ts'
import type { Grant } from './grant.ts'
import { KeySet } from './jwks.ts'
import { anonymous, type Principal } from './principal.ts'
import { parseGrant, scopeGrantsMax } from './scope.ts'

export interface JwtSettings {
  readonly jwtJwksUrl: string
  readonly jwtJwksFile: string
  readonly jwtIssuer: string
  readonly jwtAudience: readonly string[]
  readonly jwtPrincipalClaim: string
  readonly jwtScopeClaim: string
  readonly jwtAlgorithms: readonly string[]
  readonly jwtClockToleranceMs: number
}

/** The keys could not be loaded, so the token cannot be checked. */
export const keysMissing = Symbol('keys missing')

const principalPattern = /^[^\p{C}\s]{1,200}$/u
/** Reserved principal names. Users who can choose their own name at the issuer must not be able to claim them. */
const reserved = new Set([everyone, anonymous.name, administrator.name])

export class JwtChecker {
  private readonly settings: JwtSettings
  private readonly keySet: KeySet
  private readonly now: () => number

  constructor(settings: JwtSettings, now: () => number, onError: (reason: string) => void) {
    this.settings = settings
    this.now = now
    const source =
      settings.jwtJwksUrl === '' ? { file: settings.jwtJwksFile } : { url: settings.jwtJwksUrl }
    this.keySet = new KeySet(source, now, onError)
  }

  /** Returns the token's principal, or the failure reason, which is for the broker's log only. */
  async check(token: string): Promise<Principal | string | typeof keysMissing> {
    try {
      return this.principalOf(await this.verify(token))
    } catch (error) {
      if (error === keysMissing) return keysMissing
      return `JWT: ${(error as Error).message}`
    }
  }

  private async verify(token: string): Promise<JWTPayload> {
    try {
      return await this.verifyWith(token, false)
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error
      return this.verifyWith(token, true)
    }
  }

  private async verifyWith(token: string, unknownKey: boolean): Promise<JWTPayload> {
    const keys = await this.keySet.keys(unknownKey)
    if (keys === undefined) throw keysMissing
    const { jwtIssuer, jwtAudience, jwtAlgorithms, jwtClockToleranceMs } = this.settings
    const { payload } = await jwtVerify(token, createLocalJWKSet(keys), {
      issuer: jwtIssuer,
      audience: [...jwtAudience],
      algorithms: [...jwtAlgorithms],
      requiredClaims: ['exp'],
      clockTolerance: jwtClockToleranceMs / 1000,
      currentDate: new Date(this.now()),
    })
    return payload
  }

  private principalOf(payload: JWTPayload): Principal {
    const { jwtIssuer, jwtPrincipalClaim, jwtScopeClaim, jwtClockToleranceMs } = this.settings
    const name = payload[jwtPrincipalClaim]
    if (typeof name !== 'string' || !principalPattern.test(name) || reserved.has(`User:${name}`))
      throw new Error(
        `claim ${jwtPrincipalClaim} is not a name of 1 to 200 visible characters, or it is reserved`,
      )
    return {
      name: `User:${name}`,
      mechanism: 'jwt',
      superUser: false,
      issuer: jwtIssuer,
      ...(payload.iat === undefined ? {} : { issuedAt: payload.iat * 1000 }),
      expiresAt: Number(payload.exp) * 1000 + jwtClockToleranceMs,
      ...(jwtScopeClaim === '' ? {} : { scope: scopeOf(payload[jwtScopeClaim]) }),
    }
  }
}

/** Ignores entries that are not Logloom grants (`openid`, `email`). A token without the claim has no permissions. */
function scopeOf(claim: unknown): readonly Grant[] {
  const entries = typeof claim === 'string' ? claim.split(' ') : Array.isArray(claim) ? claim : []
  const grants = entries.flatMap(text => parseGrant(String(text)) ?? [])
  if (grants.length > scopeGrantsMax)
    throw new Error(`the scope has ${grants.length} grants, the limit is ${scopeGrantsMax}`)
  return grants
}
