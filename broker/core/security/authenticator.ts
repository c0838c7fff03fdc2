// Authenticates clients by token (protocol.md 12.1).
//
// The client gets the same error whatever the cause. The cause is only logged, and the token never is. Failures are
// counted, and each failure from an address delays the response further. A principal records its credential so that
// revocation can be detected (`isCurrent`). Sockets and authorization are handled elsewhere.

import type { Clock, Random } from '../../../loglets/ports/ports.ts'
import { sleepUnref } from '../../../loglets/ports/timers.ts'
import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { logUnexpected } from '../host/background-proposals.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { type AdminToken, administrator, enableAuthenticationHint } from './admin-token.ts'
import { checkApiKey, type KnownKeys, principalOf } from './api-keys.ts'
import { AuthThrottle } from './auth-throttle.ts'
import { FailureLog } from './failure-log.ts'
import type { Grant } from './grant.ts'
import type { JwtChecker, JwtSettings } from './jwt.ts'
import { anonymous, type Mechanism, type Principal } from './principal.ts'
import { inheritKeys, isWithin } from './scope.ts'
import type { ScopedTokens } from './scoped-tokens.ts'
import {
  fakeVerifier,
  fakeVerifierLike,
  mechanismOf,
  ScramError,
  ScramExchange,
  type ScramHash,
} from './scram.ts'
import type { ScramCredential, ScramMechanism, ScramVerifier } from './scram-credential.ts'
import { kindOf, type TokenKind, tokenCharactersMax } from './secrets.ts'
import { isSubjectRevoked, type Revocations } from './subject.ts'

export interface AuthenticatorOptions {
  readonly settings: JwtSettings & {
    readonly authentication: string
    readonly mintedTokenLifetimeMaxMs: number
  }
  readonly adminToken: AdminToken | undefined
  readonly scopedTokens: ScopedTokens
  readonly keys: KnownKeys & ScramUsers & Revocations
  /** Catches up with the log, so that keys created on other brokers are known. */
  readonly catchUp: () => Promise<void>
  readonly logger: BrokerLogger
  readonly clock: Clock
  readonly random: Random
}

export interface ScramUsers {
  scramCredential(principal: string, mechanism: ScramMechanism): ScramCredential | undefined
  scramCredentials(): Iterable<ScramCredential>
}

/** Failed authentications by mechanism. */
export type AuthFailures = Map<Mechanism | 'missing', number>

const mintTtlMsDefault = 900_000
const keysWarningIntervalMs = 30_000
const logUnreachable = Symbol('log unreachable')
const scramMissing = 'the key predates SCRAM support: use PLAIN, or create a new key'

export class Authenticator {
  /** Whether every client needs a token. */
  readonly required: boolean
  readonly failures: AuthFailures = new Map(
    (['missing', 'admin-token', 'api-key', 'jwt', 'scoped-token', 'scram'] as const).map(key => [
      key,
      0,
    ]),
  )
  private readonly options: AuthenticatorOptions
  /** Used to generate plausible SCRAM challenges for users that do not exist. */
  private readonly secret: Uint8Array
  private readonly clock: Clock
  private readonly throttle: AuthThrottle
  private readonly log: FailureLog
  private jwt: Promise<JwtChecker> | undefined
  private keysWarnedAt = Number.NEGATIVE_INFINITY

  constructor(options: AuthenticatorOptions) {
    this.options = options
    this.clock = options.clock
    this.throttle = new AuthThrottle(
      () => this.clock.now(),
      () => options.random.next(),
    )
    this.secret = options.scopedTokens.deriveKey('logloom scram challenges 1')
    this.required = options.settings.authentication === 'required'
    this.log = new FailureLog(options.logger, () => this.clock.now())
  }

  /**
   * Returns the token's principal, or {@link anonymous} if authentication is off. `address` is the client's address.
   * @throws AUTHENTICATION_REQUIRED, AUTHENTICATION_FAILED
   */
  async authenticate(token: string | undefined, address: string): Promise<Principal> {
    if (!this.required) return anonymous
    if (token === undefined || token === '') {
      this.count('missing')
      throw new LogloomError('AUTHENTICATION_REQUIRED', 'this broker requires a token')
    }
    const kind = kindOf(token)
    const found = await this.check(kind, token)
    if (typeof found === 'string') return this.reject(kind, address, found)
    if (typeof found !== 'symbol') return found
    const cause =
      found === logUnreachable
        ? 'the latest API keys cannot be read from the log'
        : 'the JWT signing keys are unavailable'
    return this.reject(kind, address, cause, true)
  }

  /** Logs the cause and, after a delay that grows with each failure, throws a generic AUTHENTICATION_FAILED. */
  async reject(
    mechanism: Mechanism,
    address: string,
    cause: string,
    retriable = false,
  ): Promise<never> {
    if (mechanism !== 'none') this.count(mechanism)
    this.log.add({ mechanism, address, cause })
    await sleepUnref(this.clock, this.throttle.recordFailure(address))
    throw authenticationFailed(retriable)
  }

  /** Handles SCRAM's client-first message. @throws AUTHENTICATION_FAILED */
  async beginScram(hash: ScramHash, message: string, address: string): Promise<ScramExchange> {
    const { keys } = this.options
    const begin = (): ScramExchange =>
      new ScramExchange(
        hash,
        message,
        user => keys.apiKey(user)?.scram ?? this.userVerifier(user, mechanismOf[hash]),
      )
    try {
      const exchange = begin()
      if (keys.apiKey(exchange.user) !== undefined) return exchange
      await this.catchUp()
      return begin()
    } catch (error) {
      if (!(error instanceof ScramError)) throw error
      return this.reject('api-key', address, error.message)
    }
  }

  /**
   * Handles SCRAM's client-final message.
   * @returns the principal and the server signature
   * @throws AUTHENTICATION_FAILED
   */
  async endScram(
    exchange: ScramExchange,
    message: string,
    address: string,
  ): Promise<{ readonly principal: Principal; readonly proof: string }> {
    const { keys } = this.options
    const key = keys.apiKey(exchange.user)
    const user =
      key === undefined
        ? keys.scramCredential(`User:${exchange.user}`, mechanismOf[exchange.hash])
        : undefined
    const reject = (reason: string): Promise<never> =>
      this.reject(user === undefined ? 'api-key' : 'scram', address, reason)
    try {
      const proof = exchange.finish(message)
      if (user === exchange.verifier) return { principal: scramPrincipal(user), proof }
      if (key === undefined) throw new ScramError('the credential changed during the exchange')
      const principal = principalOf(key, this.clock.wall())
      if (principal !== undefined) return { principal, proof }
      return await reject(`API key ${exchange.user} has expired`)
    } catch (error) {
      if (!(error instanceof ScramError)) throw error
      const reason = key !== undefined && key.scram === undefined ? scramMissing : error.message
      return reject(
        `SCRAM for ${key === undefined ? 'user' : 'API key'} ${exchange.user.slice(0, 100)}: ${reason}`,
      )
    }
  }

  /** Whether the principal's credential is still valid: neither expired nor revoked. */
  isCurrent(principal: Principal): boolean {
    const { name, scram, tokenId, expiresAt } = principal
    if (scram !== undefined)
      return this.options.keys.scramCredential(name, scram.mechanism)?.createdAt === scram.createdAt
    const now = this.clock.wall()
    if (expiresAt !== undefined && expiresAt <= now) return false
    if (isSubjectRevoked(this.options.keys, principal)) return false
    if (tokenId === undefined) return true
    if (principal.superUser) return tokenId === this.options.adminToken?.id
    const key = this.options.keys.apiKey(tokenId)
    return (
      key !== undefined &&
      key.principal === principal.name &&
      (key.expiresAt === undefined || key.expiresAt > now)
    )
  }

  /**
   * Mints a token for `issuer` and its subject, limited to `requestedScope`. It is valid for `requestedTtlMs` (default:
   * 15 minutes or the configured limit, whichever is lower) but never outlives the issuer's credential.
   * @throws INVALID_REQUEST, LIMIT_EXCEEDED; AUTHORIZATION_FAILED if the scope is wider than the issuer's
   */
  mint(
    issuer: Principal,
    requestedScope: readonly Grant[],
    requestedTtlMs?: number,
  ): { readonly token: string; readonly expiresAt: number } {
    if (!this.required)
      throw invalidRequest(
        'mintToken: authentication is off, so this broker would not enforce the grants of a token',
        { hint: enableAuthenticationHint },
      )
    const { mintedTokenLifetimeMaxMs: limit } = this.options.settings
    const ttlMs = requestedTtlMs ?? Math.min(mintTtlMsDefault, limit)
    if (limit === 0)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        'mintToken: minting is disabled on this broker (mintedTokenLifetimeMaxMs is 0)',
        { limit, actual: ttlMs },
        { hint: 'use an API key, or ask the operator to raise mintedTokenLifetimeMaxMs' },
      )
    if (ttlMs < 1 || ttlMs > limit)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `mintToken: ttlMs=${ttlMs} must be between 1 and ${limit} (mintedTokenLifetimeMaxMs)`,
        { limit, actual: ttlMs },
      )
    const scope = inheritKeys(requestedScope, issuer.scope ?? [])
    if (issuer.scope !== undefined && !isWithin(scope, issuer.scope))
      throw new LogloomError(
        'AUTHORIZATION_FAILED',
        'mintToken: the requested scope exceeds the permissions of the presented token',
        {},
        { hint: 'request a narrower scope, or mint with an API key' },
      )
    const expiresAt = Math.min(
      this.clock.wall() + ttlMs,
      issuer.expiresAt ?? Number.POSITIVE_INFINITY,
    )
    const token = this.options.scopedTokens.mint(issuer, scope, expiresAt)
    if (token.length > tokenCharactersMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `mintToken: the token has ${token.length} characters, the limit is ${tokenCharactersMax} (tokenCharactersMax)`,
        { limit: tokenCharactersMax, actual: token.length },
      )
    return { token, expiresAt }
  }

  private userVerifier(user: string, mechanism: ScramMechanism): ScramVerifier | Uint8Array {
    const { keys } = this.options
    // Computed for known users too, so that both cases take the same time.
    const real = [...keys.scramCredentials()].filter(each => each.mechanism === mechanism)
    const fake = fakeVerifierLike(real, user, this.secret) ?? fakeVerifier(user, this.secret)
    return keys.scramCredential(`User:${user}`, mechanism) ?? fake
  }

  private async check(kind: TokenKind, token: string): Promise<Principal | string | symbol> {
    if (token.length > tokenCharactersMax)
      return `${token.length} characters, the limit is ${tokenCharactersMax} (tokenCharactersMax)`
    const { adminToken, scopedTokens } = this.options
    if (kind === 'jwt') return this.checkJwt(token)
    if (kind === 'admin-token')
      return adminToken?.matches(token) === true
        ? { ...administrator, tokenId: adminToken.id }
        : 'not the admin token'
    if (kind === 'api-key')
      return this.withFreshKeys(() => checkApiKey(this.options.keys, token, this.clock.wall()))
    if (this.options.settings.mintedTokenLifetimeMaxMs === 0)
      return 'scoped tokens are disabled (mintedTokenLifetimeMaxMs is 0)'
    return this.withFreshKeys(() => {
      const found = scopedTokens.check(token, this.clock.wall())
      if (typeof found === 'string' || this.isCurrent(found)) return found
      if (isSubjectRevoked(this.options.keys, found)) return revokedReason(found)
      if (found.superUser) return 'the scoped token was minted with a different admin token'
      return `the API key ${found.tokenId} that minted the scoped token was revoked or has expired`
    })
  }

  /**
   * Catches up with the log and checks again before rejecting a token. This is done for every cause, so that all
   * failures take the same time.
   */
  private async withFreshKeys(
    check: () => Principal | string,
  ): Promise<Principal | string | symbol> {
    const found = check()
    if (typeof found !== 'string') return found
    const isFresh = await this.catchUp()
    const again = check()
    return isFresh || typeof again !== 'string' ? again : logUnreachable
  }

  /** @returns false if the log could not be read, so that recent keys may be unknown */
  private async catchUp(): Promise<boolean> {
    try {
      await this.options.catchUp()
      return true
    } catch (error) {
      logUnexpected(this.options.logger, 'read the latest credentials', ['SHUTTING_DOWN'])(error)
      return false
    }
  }

  private async checkJwt(token: string): Promise<Principal | string | symbol> {
    const { settings } = this.options
    if (settings.jwtJwksUrl === '' && settings.jwtJwksFile === '')
      return 'the token or password is not an API key, an admin token or a minted token, and JWTs are not configured'
    // Loaded lazily, since most brokers never see a JWT.
    this.jwt ??= import('./jwt.ts').then(
      ({ JwtChecker: Checker }) =>
        new Checker(
          settings,
          () => this.clock.wall(),
          reason => this.warnAboutKeys(reason),
        ),
    )
    const found = await (await this.jwt).check(token)
    const isRevoked = typeof found === 'object' && isSubjectRevoked(this.options.keys, found)
    return isRevoked ? revokedReason(found) : found
  }

  private count(kind: Mechanism | 'missing'): void {
    this.failures.set(kind, (this.failures.get(kind) ?? 0) + 1)
  }

  private warnAboutKeys(error: string): void {
    const now = this.clock.now()
    if (now - this.keysWarnedAt < keysWarningIntervalMs) return
    this.keysWarnedAt = now
    const { jwtJwksUrl, jwtJwksFile } = this.options.settings
    const from = jwtJwksUrl === '' ? jwtJwksFile : jwtJwksUrl
    this.options.logger.warn({ from, error }, 'cannot load the JWT signing keys')
  }
}

function revokedReason({ name, subject }: Principal): string {
  return `the token predates the revocation of ${subject === undefined ? '' : `subject ${subject} of `}${name}`
}

function scramPrincipal({ principal, mechanism, createdAt }: ScramCredential): Principal {
  return { name: principal, mechanism: 'scram', superUser: false, scram: { mechanism, createdAt } }
}

/** The same error for all causes. `retriable` means that the token cannot be checked right now. */
function authenticationFailed(retriable: boolean): LogloomError {
  const options = retriable ? { retriable } : {}
  return new LogloomError('AUTHENTICATION_FAILED', 'the token was not accepted', {}, options)
}
