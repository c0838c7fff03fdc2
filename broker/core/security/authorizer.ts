// Authorization (protocol.md 12.3). Access is denied by default, and super users bypass ACLs. A token's scope is an
// additional restriction that applies to super users too. A transactional id is the exception: until a binding allows
// some principal to write it, any principal may use it that is neither denied nor limited to describing it.
//
// `Access` holds one connection's permissions. It caches decisions until the ACLs change, so a request costs one
// lookup. It knows nothing about protocol operations.

import { deadLetterSourceOf } from '../../../wire/dead-letters.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { replayedTopicName } from '../../../wire/topic-name.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { AclBinding } from './acl.ts'
import { AclIndex, type Verdict } from './acl-index.ts'
import {
  type AclOperation,
  allOperations,
  allows,
  allResourceTypes,
  clusterName,
  type Grant,
  type GrantResource,
  includedIn,
  type Permission,
  type ResourceType,
} from './grant.ts'
import { parseAddress } from './ip-range.ts'
import type { Principal } from './principal.ts'

/** Provides the ACL bindings. */
export interface AclSource {
  /** Increases whenever the bindings change. */
  readonly aclVersion: number
  acls(): Iterable<AclBinding>
}

export interface AuthorizerSettings {
  readonly strictAcls?: boolean
  readonly tlsTerminatedUpstream?: boolean
}

/** Maximum number of cached decisions per connection. The cache is cleared when it is full. */
const cachedDecisionsMax = 128
/** No topic name is longer. Decisions about longer names are not cached. */
const cachedNameLengthMax = 249
const shownNameLength = 100
const redacted = '(redacted)'

export class Authorizer {
  /** Whether ACLs have exactly Kafka's meaning (`strictAcls`). */
  readonly isStrict: boolean
  /** Whether client addresses are unknown, because the peer of each connection is a proxy. */
  readonly isBehindProxy: boolean
  private readonly source: AclSource
  private readonly superUsers: ReadonlySet<string>
  private index = new AclIndex([])
  private indexedVersion = -1

  constructor(source: AclSource, superUsers: Iterable<string>, settings: AuthorizerSettings = {}) {
    this.isStrict = settings.strictAcls === true
    this.isBehindProxy = settings.tlsTerminatedUpstream === true
    this.source = source
    this.superUsers = new Set(superUsers)
  }

  get version(): number {
    return this.source.aclVersion
  }

  /** The principal's permissions when it connects from `address`, or undefined if it is unrestricted. */
  accessOf(principal: Principal, address = ''): Access | undefined {
    if (principal.scope === undefined && this.isSuper(principal)) return undefined
    return new Access(this, principal, this.isBehindProxy ? undefined : parseAddress(address))
  }

  allows(principal: Principal, permission: Permission, address?: bigint): boolean {
    // A scope cannot name transactional ids: scoped tokens have their own (service/write/producer-owner.ts).
    if (permission.resource === 'transactionalId')
      return this.isSuper(principal) || this.allowsTransactionalId(principal, permission, address)
    const { scope } = principal
    if (scope !== undefined && !allows(scope, permission)) return false
    const source = copiedSource(permission)
    if (source !== undefined && !this.allows(principal, source, address)) return false
    return this.allowsUnscoped(principal, permission, address)
  }

  /** Whether ACLs decide who may use a transactional id, because one allows some principal to write it. */
  governs(transactionalId: string): boolean {
    return this.current().governs(transactionalId)
  }

  /** The principal's own permission, whatever the scope of its token. */
  allowsUnscoped(principal: Principal, permission: Permission, address?: bigint): boolean {
    if (this.isSuper(principal)) return true
    const source = copiedSource(permission)
    if (source !== undefined && !this.allowsUnscoped(principal, source, address)) return false
    return this.decide(principal, permission, address) === 'allow'
  }

  /** Requires `create` on the topic, or `create` on the cluster with no deny on the topic. */
  allowsCreate(principal: Principal, topic: string, address?: bigint): boolean {
    const own: Permission = { resource: 'topic', name: topic, operation: 'create' }
    const any: Permission = { resource: 'cluster', name: clusterName, operation: 'create' }
    const { scope } = principal
    if (scope !== undefined && !allows(scope, own) && !allows(scope, any)) return false
    if (this.isSuper(principal)) return true
    const verdict = this.decide(principal, own, address)
    return verdict === 'none'
      ? this.decide(principal, any, address) === 'allow'
      : verdict === 'allow'
  }

  /** Checks every name that starts with `prefix`, existing or not. */
  allowsAll(
    principal: Principal,
    resource: ResourceType,
    prefix: string,
    operation: AclOperation,
    address?: bigint,
  ): boolean {
    const { scope } = principal
    if (scope !== undefined && !scope.some(grant => coversAll(grant, resource, prefix, operation)))
      return false
    if (this.isSuper(principal)) return true
    return this.current().allowsAll(principal.name, resource, prefix, operation, address)
  }

  private allowsTransactionalId(
    principal: Principal,
    permission: Permission,
    address: bigint | undefined,
  ): boolean {
    const verdict = this.decide(principal, permission, address)
    if (verdict !== 'none') return verdict === 'allow'
    if (this.governs(permission.name)) return false
    return this.decide(principal, { ...permission, operation: 'describe' }, address) !== 'allow'
  }

  private decide(
    principal: Principal,
    permission: Permission,
    address: bigint | undefined,
  ): Verdict {
    return this.current().decide(principal.name, permission, address)
  }

  isSuper({ superUser, name }: Pick<Principal, 'superUser' | 'name'>): boolean {
    return superUser || this.superUsers.has(name)
  }

  private current(): AclIndex {
    if (this.indexedVersion !== this.version) {
      this.indexedVersion = this.version
      this.index = new AclIndex(this.source.acls(), this.isStrict)
    }
    return this.index
  }
}

export class Access {
  readonly principal: Principal
  private readonly authorizer: Authorizer
  private readonly address: bigint | undefined
  private version: number
  /** Cached decisions, indexed by resource and operation, then by name. */
  private readonly cache: (Map<string, boolean> | undefined)[] = []
  private count = 0

  constructor(authorizer: Authorizer, principal: Principal, address: bigint | undefined) {
    this.address = address
    this.authorizer = authorizer
    this.principal = principal
    this.version = authorizer.version
  }

  may(resource: ResourceType, name: string, operation: AclOperation): boolean {
    if (this.version !== this.authorizer.version) this.clearCache()
    const slot = slots[resource] + slots[operation]
    const cached = this.cache[slot]?.get(name)
    if (cached !== undefined) return cached
    // A replay topic has the permissions of its source.
    const checked = resource === 'topic' ? replayedTopicName(name) : name
    const permission: Permission = { resource, name: checked, operation }
    const isAllowed = this.authorizer.allows(this.principal, permission, this.address)
    if (name.length <= cachedNameLengthMax) this.remember(slot, name, isAllowed)
    return isAllowed
  }

  /** Checks `describe` without caching. Use it to filter long lists of names. */
  mayDescribe(resource: ResourceType, name: string): boolean {
    const permission: Permission = { resource, name, operation: 'describe' }
    return this.authorizer.allows(this.principal, permission, this.address)
  }

  /** Ignores the token's scope. Use it only after finding a grant on rows or keys, which stands in for the topic's. */
  mayUnscoped(topic: string, operation: AclOperation): boolean {
    const permission: Permission = { resource: 'topic', name: topic, operation }
    return this.authorizer.allowsUnscoped(this.principal, permission, this.address)
  }

  /** Whether the token could write the topic if it had only this grant. */
  mayWriteWith(grant: Grant, topic: string): boolean {
    const permission: Permission = { resource: 'topic', name: topic, operation: 'write' }
    return this.authorizer.allows({ ...this.principal, scope: [grant] }, permission, this.address)
  }

  /** See {@link Authorizer.governs}. */
  isGoverned(transactionalId: string): boolean {
    return this.authorizer.governs(transactionalId)
  }

  mayCreate(topic: string): boolean {
    return this.authorizer.allowsCreate(this.principal, topic, this.address)
  }

  /** @throws AUTHORIZATION_FAILED */
  require(resource: ResourceType, name: string, operation: AclOperation): void {
    if (this.may(resource, name, operation)) return
    // Name the broader operation if the principal lacks that too, and allowing it would help.
    const broader = this.authorizer.isStrict ? operation : (includedIn[operation] ?? operation)
    throw this.denial(resource, name, this.may(resource, name, broader) ? operation : broader)
  }

  /** @throws AUTHORIZATION_FAILED */
  requireCluster(operation: AclOperation): void {
    this.require('cluster', clusterName, operation)
  }

  /** @throws AUTHORIZATION_FAILED */
  requireCreate(topic: string): void {
    if (!this.mayCreate(topic)) throw this.denial('topic', topic, 'create')
  }

  /** Checks every name that starts with `prefix`. @throws AUTHORIZATION_FAILED */
  requireAll(resource: ResourceType, prefix: string, operation: AclOperation): void {
    if (this.authorizer.allowsAll(this.principal, resource, prefix, operation, this.address)) return
    throw this.denial(resource, `${prefix}*`, operation)
  }

  /** The error is the same whether the name exists or not. */
  denial(
    resource: GrantResource | ResourceType,
    fullName: string,
    operation: AclOperation,
  ): LogloomError {
    const principal = this.principal.name
    const name = fullName.slice(0, shownNameLength)
    const scoped = this.principal.scope === undefined ? '' : ' with this token'
    // Clients describe a topic before they use it.
    const needed = operation === 'describe' && resource === 'topic' ? ' or use it' : ''
    return new LogloomError(
      'AUTHORIZATION_FAILED',
      `${principal} may not ${operation} ${resource} ${name}${needed}${scoped}`,
      { principal, operation, resource, name },
      withoutUndefined({ hint: this.remedy(resource, fullName, operation) }),
    )
  }

  /** Like {@link denial}, but hides a name that the request did not include and the principal may not describe. */
  hiddenDenial(resource: ResourceType, name: string, operation: AclOperation): LogloomError {
    const shown = this.mayDescribe(resource, name) ? name : redacted
    return this.denial(resource, shown, operation)
  }

  /** The command that allows an operation on one topic or group. A wider permission deserves more thought. */
  private remedy(resource: string, name: string, operation: AclOperation): string | undefined {
    const { name: principal, scope } = this.principal
    // An ACL does not widen a token's scope, and a trailing `*` stands for a prefix.
    if (scope !== undefined || name === redacted || name.endsWith('*')) return undefined
    if (resource !== 'topic' && resource !== 'group') return undefined
    const [who, what] = [shellWord(principal), shellWord(name)]
    if (who === undefined || what === undefined) return undefined
    const alternatives =
      operation === 'describe' && resource === 'topic'
        ? '; to produce, replace `describe` with `write`, and to consume, with `read`'
        : ''
    return (
      'ask an administrator to remove any ACL that denies it, and to run ' +
      `\`logloom acl create --allow-principal ${who} --operation ${operation} --${resource} ${what}\`${alternatives}`
    )
  }

  private remember(slot: number, name: string, isAllowed: boolean): void {
    if (this.count >= cachedDecisionsMax) this.clearCache()
    this.count++
    const names = this.cache[slot]
    if (names === undefined) this.cache[slot] = new Map([[name, isAllowed]])
    else names.set(name, isAllowed)
  }

  private clearCache(): void {
    this.version = this.authorizer.version
    this.cache.length = 0
    this.count = 0
  }
}

/** Nobody chose to copy records to a default dead-letter topic, so its readers must be able to read their source. */
function copiedSource({ resource, name, operation }: Permission): Permission | undefined {
  const source = resource === 'topic' && operation === 'read' ? deadLetterSourceOf(name) : undefined
  return source === undefined ? undefined : { resource, name: source, operation }
}

const slots = Object.fromEntries([
  ...allResourceTypes.map((resource, i) => [resource, i * allOperations.length]),
  ...allOperations.map((operation, i) => [operation, i]),
]) as Readonly<Record<ResourceType | AclOperation, number>>

/** Quotes a name for a shell. Undefined if it is long, or has characters that could change the command. */
function shellWord(name: string): string | undefined {
  if (name.length > cachedNameLengthMax) return undefined
  if (/^[\w/][\w.:@/+-]*$/.test(name)) return name
  return /^[\p{L}\p{N}][\p{L}\p{N} _.:@/+|=,-]*$/u.test(name) ? `'${name}'` : undefined
}

function coversAll(
  grant: Grant,
  resource: ResourceType,
  prefix: string,
  operation: AclOperation,
): boolean {
  const coversPrefix =
    grant.pattern === 'prefixed' ? prefix.startsWith(grant.name) : grant.name === '*'
  return coversPrefix && allows([grant], { resource, name: prefix, operation })
}
