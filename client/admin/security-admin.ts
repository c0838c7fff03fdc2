// Admin operations for API keys, SCRAM users, ACLs and quotas (protocol.md 12).
//
// Changes take effect once even if they are retried. An API key's secret is generated here and never sent: the broker
// receives only its hash.

import { formatApiKey } from '../../wire/api-key.ts'
import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import type { RevokedSubject, ScramCredential } from '../../wire/responses/security.ts'
import {
  type AclBinding,
  grantKeyFields,
  type ScopeGrant,
  type TokenListing,
} from '../../wire/responses/security.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { type AdminOptions, commonOptions, type DestructiveOptions } from './admin-options.ts'
import type { AdminSender } from './admin-sender.ts'
import { scramVerifiers } from './scram-verifiers.ts'

export interface NewToken {
  /** The key's owner, such as `User:alice`. */
  readonly principal: string
  readonly description?: string | undefined
  /** When the key expires, as Unix time in ms. Default: never. */
  readonly expiresAt?: number | undefined
  /** The key's lifetime from now in ms, as an alternative to `expiresAt`. */
  readonly ttlMs?: number | undefined
}

export const newTokenFields: KnownOptions<NewToken> = {
  call: 'createToken',
  names: { principal: true, description: true, expiresAt: true, ttlMs: true },
  aliases: { ttl: 'ttlMs', expires: 'expiresAt', expiry: 'expiresAt', user: 'principal' },
}

export interface NewScopedToken {
  readonly grants: readonly ScopeGrant[]
  /** The end user, who gets their own quota and can be revoked. A token that is minted from this one inherits it. */
  readonly subject?: string
  /** The token's lifetime in ms. Default: 15 minutes. The broker's `mintedTokenLifetimeMaxMs` caps it. */
  readonly ttlMs?: number | undefined
}

export const newScopedTokenFields: KnownOptions<NewScopedToken> = {
  call: 'mintToken',
  names: { grants: true, subject: true, ttlMs: true },
  selectors: ['subject'],
  aliases: { ttl: 'ttlMs', sub: 'subject', user: 'subject' },
}

const scopeGrantFields: KnownOptions<ScopeGrant> = {
  call: 'mintToken: a grant',
  names: {
    resource: true,
    pattern: true,
    name: true,
    operations: true,
    key: true,
    readKey: true,
    readKeyPrefix: true,
  },
  selectors: grantKeyFields,
  aliases: { keyprefix: 'readKeyPrefix', prefix: 'readKeyPrefix' },
}

export interface RevokeSubjectOptions extends AdminOptions {
  /** The principal that minted the tokens, or `jwt` for JWTs. Default: this client's. Others need an administrator. */
  readonly minter?: string
  /** The longest lifetime of the issuer's JWTs in ms, after which the revocation is dropped. Default: it is kept. */
  readonly jwtLifetimeMs?: number | undefined
}

export const revokeSubjectOptions: KnownOptions<RevokeSubjectOptions> = {
  call: 'revokeSubject',
  names: { minter: true, jwtLifetimeMs: true, signal: true, timeoutMs: true },
  selectors: ['minter'],
  aliases: { principal: 'minter', issuer: 'minter', jwt: 'minter' },
}

export interface CreatedToken extends TokenListing {
  /** The API key. It cannot be retrieved again. */
  readonly token: string
}

/** `permission` defaults to `allow` and `pattern` to `literal`. The cluster resource needs no name. */
export type NewAclBinding = Pick<AclBinding, 'principal' | 'resource' | 'operation'> &
  Partial<AclBinding>

/**
 * Omitted fields match anything, except that a complete binding selects only itself, even without `host`. `host: '*'`
 * selects the bindings for all hosts, and `pattern: 'match'` those that apply to `name`.
 */
export type AclFilter = Partial<Omit<AclBinding, 'pattern'>> & {
  readonly pattern?: AclBinding['pattern'] | 'match'
}

const aclNames = {
  principal: true,
  permission: true,
  resource: true,
  pattern: true,
  name: true,
  operation: true,
  host: true,
} as const

export const aclFilterFields: KnownOptions<AclFilter> = {
  call: 'an ACL filter',
  names: aclNames,
  selectors: Object.keys(aclNames),
}

const aclBindingFields: KnownOptions<NewAclBinding> = {
  call: 'createAcls: a binding',
  names: aclNames,
  selectors: ['host'],
  aliases: { permissiontype: 'permission', resourcename: 'name', resourcepatterntype: 'pattern' },
}

const idAlphabet = 'abcdefghijklmnopqrstuvwxyz0123456789'
const idLength = 16
const secretBytes = 32
/** The broker's limit on bindings per request (aclsPerCommandMax). */
const bindingsPerRequest = 500

export async function createToken(
  sender: AdminSender,
  token: NewToken,
  o: AdminOptions,
): Promise<CreatedToken> {
  const tokenId = randomKeyId()
  const secret = crypto
    .getRandomValues(new Uint8Array(secretBytes))
    .toBase64({ alphabet: 'base64url', omitPadding: true })
  const hash = await sha256(new TextEncoder().encode(secret))
  const { principal, description, expiresAt, ttlMs } = token
  const apiKey = formatApiKey({ id: tokenId, secret })
  const scram = await scramVerifiers(apiKey)
  const optional = withoutUndefined({ description, expiresAt, ttlMs })
  const fields = { tokenId, hash, scram, principal, ...optional }
  const created = await sender.mutate('createToken', fields, o)
  return { ...created, expiresAt: created.expiresAt ?? null, token: apiKey }
}

export async function mintToken(
  sender: AdminSender,
  token: NewScopedToken,
  o: AdminOptions,
): Promise<{ readonly token: string; readonly expiresAt: number }> {
  const { grants, subject, ttlMs } = token
  // Anything but a list of objects is left for the broker to reject.
  const objects = (Array.isArray(grants) ? grants : []).filter(
    (grant: unknown): grant is object => typeof grant === 'object' && grant !== null,
  )
  for (const grant of objects) checkOptions(scopeGrantFields, grant)
  const fields = withoutUndefined({ grants, subject, ttlMs })
  const { tokenVersion: _, ...minted } = await sender.query('mintToken', fields, o)
  return minted
}

export async function listTokens(
  sender: AdminSender,
  o: AdminOptions,
): Promise<readonly TokenListing[]> {
  const all: TokenListing[] = []
  for (;;) {
    const after = all.at(-1)?.tokenId
    const response = await sender.query('listTokens', withoutUndefined({ after }), o)
    const tokens = response.tokens
    all.push(...tokens)
    if (response.more !== true || tokens.length === 0) return all
  }
}

export async function createAcls(
  sender: AdminSender,
  bindings: readonly NewAclBinding[],
  o: AdminOptions,
): Promise<{ readonly created: number }> {
  if (!Array.isArray(bindings)) throw invalidRequest('createAcls expects an array of bindings')
  for (const binding of bindings) checkOptions(aclBindingFields, binding)
  let created = 0
  for (let at = 0; at < bindings.length; at += bindingsPerRequest) {
    const chunk = bindings.slice(at, at + bindingsPerRequest)
    created += (await sender.mutate('createAcls', { bindings: chunk }, o)).created
  }
  return { created }
}

export async function deleteAcls(
  sender: AdminSender,
  filter: AclFilter,
  o: AdminOptions & { readonly dryRun?: boolean | undefined },
): Promise<readonly AclBinding[]> {
  const { dryRun = false, ...options } = o
  if (dryRun) {
    const response = await sender.query('listAcls', { filter }, options)
    return response.bindings
  }
  const all: AclBinding[] = []
  for (;;) {
    const response = await sender.mutate('deleteAcls', { filter }, options)
    all.push(...response.deleted)
    if (response.more !== true) return all
  }
}

function randomKeyId(): string {
  let id = ''
  while (id.length < idLength)
    // 252 = 7 × 36. Using higher bytes would bias the result toward the first letters.
    for (const byte of crypto.getRandomValues(new Uint8Array(idLength)))
      if (byte < 252 && id.length < idLength) id += idAlphabet[byte % idAlphabet.length]
  return id
}

async function sha256(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  // Browsers provide Web Crypto only in secure contexts.
  if (globalThis.crypto?.subtle === undefined)
    throw invalidRequest(
      'creating an API key requires Web Crypto, which browsers provide only over https or on localhost',
    )
  return new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))
}

export async function revokeToken(
  sender: AdminSender,
  tokenId: string,
  options: DestructiveOptions,
): Promise<{ readonly tokenId: string; readonly principal: string }> {
  const common = commonOptions('revokeToken', options)
  if (!options.dryRun) return sender.mutate('revokeToken', { tokenId }, common)
  const found = (await listTokens(sender, common)).find(each => each.tokenId === tokenId)
  if (found !== undefined) return { tokenId, principal: found.principal }
  throw new LogloomError('UNKNOWN_TOKEN', `there is no API key ${tokenId}`, { tokenId })
}

export async function deleteScramCredential(
  sender: AdminSender,
  { principal, mechanism }: Pick<ScramCredential, 'principal' | 'mechanism'>,
  options: DestructiveOptions,
): Promise<void> {
  const common = commonOptions('deleteScramCredential', options)
  if (!options.dryRun)
    return void (await sender.mutate(
      'setScramCredential',
      { principal, mechanism, password: null },
      common,
    ))
  const all = await sender.list('listScramCredentials', 'credentials', {}, common)
  if (!all.some(each => each.principal === principal && each.mechanism === mechanism))
    throw new LogloomError('UNKNOWN_TOKEN', `${principal} has no password for ${mechanism}`, {
      principal,
    })
}

export async function revokeSubject(
  sender: AdminSender,
  subject: string,
  options: RevokeSubjectOptions,
): Promise<RevokedSubject> {
  checkOptions(revokeSubjectOptions, options)
  const { minter, jwtLifetimeMs, signal, timeoutMs } = options
  const fields = withoutUndefined({ subject, minter, jwtLifetimeMs })
  // A retry is harmless, and the wait for JWTs must not delay the commands of this client's lane.
  return sender.query('revokeSubject', fields, withoutUndefined({ signal, timeoutMs }))
}
