// Admin operations for API keys, SCRAM users, ACLs and quotas (protocol.md 12).
//
// Changes take effect once even if they are retried. An API key's secret is generated here and never sent: the broker
// receives only its hash.

import { formatApiKey } from '../../wire/api-key.ts'
import type { KnownOptions } from '../base/check-options.ts'
import { invalidRequest } from '../base/failures.ts'
import { withoutUndefined } from '../base/values.ts'
import type { AdminCalls, AdminOptions } from './admin-calls.ts'
import { scramVerifiers } from './scram-verifiers.ts'

export interface NewToken {
  /** The key's owner, such as `User:alice`. */
  readonly principal: string
  readonly description?: string
  /** When the key expires, as Unix time in ms. Default: never. */
  readonly expiresAt?: number
  /** The key's lifetime from now in ms, as an alternative to `expiresAt`. */
  readonly ttlMs?: number
}

export const newTokenFields: KnownOptions<NewToken> = {
  call: 'createToken',
  names: { principal: true, description: true, expiresAt: true, ttlMs: true },
  // A misspelled name would create a key that never expires.
  critical: ['principal', 'expiresAt', 'ttlMs'],
  aliases: { ttl: 'ttlMs', expires: 'expiresAt', expiry: 'expiresAt', user: 'principal' },
}

/** Operations that a scoped token may perform on matching resources. */
export interface ScopeGrant {
  /** `row` allows `read` or `write` on some rows of a table, named `TABLE/KEY`, and nothing on the table's topic. */
  readonly resource: 'topic' | 'group' | 'cluster' | 'row'
  readonly pattern: 'literal' | 'prefixed'
  readonly name: string
  readonly operations: readonly ('read' | 'write' | 'create' | 'delete' | 'alter' | 'describe')[]
}

export interface NewScopedToken {
  readonly grants: readonly ScopeGrant[]
  /** The token's lifetime in ms. Default: 15 minutes. The broker's `mintedTokenLifetimeMaxMs` caps it. */
  readonly ttlMs?: number
}

export const newScopedTokenFields: KnownOptions<NewScopedToken> = {
  call: 'mintToken',
  names: { grants: true, ttlMs: true },
  critical: ['grants', 'ttlMs'],
  aliases: { ttl: 'ttlMs' },
}

export interface TokenListing {
  readonly tokenId: string
  readonly principal: string
  readonly description: string
  /** Unix time in ms. */
  readonly createdAt: number
  readonly expiresAt: number | null
}

export interface CreatedToken extends TokenListing {
  /** The API key. It cannot be retrieved again. */
  readonly token: string
}

/** A password with which a Kafka client authenticates as `principal`. Kafka's tools create it. */
export interface ScramCredential {
  readonly principal: string
  readonly mechanism: 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  readonly iterations: number
  /** Unix time in ms. A password change keeps it. */
  readonly createdAt: number
}

export interface AclBinding {
  /** A principal such as `User:alice`, or `User:*` for all principals. */
  readonly principal: string
  /** `deny` takes precedence. */
  readonly permission: 'allow' | 'deny'
  /** `delegationToken` and `user` come from Kafka's tools and have no effect. */
  readonly resource: 'topic' | 'group' | 'cluster' | 'transactionalId' | 'delegationToken' | 'user'
  readonly pattern: 'literal' | 'prefixed'
  /** The literal name `*` matches every name. The cluster's name is `logloom`. */
  readonly name: string
  /** `describe` includes `describeConfigs`, and `alter` includes `alterConfigs`, unless the broker has `strictAcls`. */
  readonly operation:
    | ScopeGrant['operations'][number]
    | 'describeConfigs'
    | 'alterConfigs'
    | 'clusterAction'
    | 'idempotentWrite'
    | 'createTokens'
    | 'describeTokens'
    | 'twoPhaseCommit'
  /** The client's IP address, or a CIDR range. Absent if the binding applies to all hosts. */
  readonly host?: string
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

/** A principal's limits. Rates are per second; the others limit concurrent use. */
export interface Quota {
  readonly producerByteRate?: number
  readonly consumerByteRate?: number
  readonly requestRate?: number
  readonly connections?: number
  readonly inFlightBytes?: number
  readonly topics?: number
  readonly partitions?: number
}

/** What a client quota applies to: a principal, a Kafka `client.id`, both, or an IP address. */
export interface QuotaEntity {
  /** `User:*` is the default for all principals. */
  readonly principal?: string
  /** null is the default for all client ids. */
  readonly clientId?: string | null
  /** null is the default for all addresses. */
  readonly ip?: string | null
}

/** Limits for Kafka clients. The byte rates need a `clientId`, and never lift the principal's {@link Quota}. */
export interface ClientQuota {
  readonly producerByteRate?: number
  readonly consumerByteRate?: number
  /** Stored for Kafka's tools; has no effect. */
  readonly requestPercentage?: number
  /** Stored for Kafka's tools; has no effect. */
  readonly controllerMutationRate?: number
  /** Of an `ip`. Stored for Kafka's tools; has no effect. */
  readonly connectionCreationRate?: number
}

export interface ClientQuotaListing {
  readonly entity: QuotaEntity
  readonly quota: ClientQuota
}

const idAlphabet = 'abcdefghijklmnopqrstuvwxyz0123456789'
const idLength = 16
const secretBytes = 32
/** The broker's limit on bindings per request (aclsPerCommandMax). */
const bindingsPerRequest = 500

export async function createToken(
  calls: AdminCalls,
  token: NewToken,
  o: AdminOptions,
): Promise<CreatedToken> {
  const tokenId = randomKeyId()
  const secret = base64url(crypto.getRandomValues(new Uint8Array(secretBytes)))
  const hash = await sha256(new TextEncoder().encode(secret))
  const { principal, description, expiresAt, ttlMs } = token
  const apiKey = formatApiKey({ id: tokenId, secret })
  const scram = await scramVerifiers(apiKey)
  const optional = withoutUndefined({ description, expiresAt, ttlMs })
  const fields = { tokenId, hash, scram, principal, ...optional }
  const created = (await calls.mutate('createToken', fields, o)) as unknown as TokenListing
  return { ...created, expiresAt: created.expiresAt ?? null, token: apiKey }
}

export async function listTokens(
  calls: AdminCalls,
  o: AdminOptions,
): Promise<readonly TokenListing[]> {
  const all: TokenListing[] = []
  for (;;) {
    const after = all.at(-1)?.tokenId
    const response = await calls.query('listTokens', withoutUndefined({ after }), o)
    const tokens = response['tokens'] as readonly TokenListing[]
    all.push(...tokens)
    if (response['more'] !== true || tokens.length === 0) return all
  }
}

export async function createAcls(
  calls: AdminCalls,
  bindings: readonly NewAclBinding[],
  o: AdminOptions,
): Promise<{ readonly created: number }> {
  let created = 0
  for (let at = 0; at < bindings.length; at += bindingsPerRequest) {
    const chunk = bindings.slice(at, at + bindingsPerRequest)
    created += Number((await calls.mutate('createAcls', { bindings: chunk }, o))['created'])
  }
  return { created }
}

export async function deleteAcls(
  calls: AdminCalls,
  filter: AclFilter,
  o: AdminOptions & { readonly dryRun?: boolean },
): Promise<readonly AclBinding[]> {
  const { dryRun = false, ...options } = o
  if (dryRun) {
    const response = await calls.query('listAcls', { filter }, options)
    return response['bindings'] as readonly AclBinding[]
  }
  const all: AclBinding[] = []
  for (;;) {
    const response = await calls.mutate('deleteAcls', { filter }, options)
    all.push(...(response['deleted'] as readonly AclBinding[]))
    if (response['more'] !== true) return all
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

function base64url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '')
}

async function sha256(bytes: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  // Browsers provide Web Crypto only in secure contexts.
  if (globalThis.crypto?.subtle === undefined)
    throw invalidRequest(
      'creating an API key requires Web Crypto, which browsers provide only over https or on localhost',
    )
  return new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))
}
