// Permissions and grants: Kafka's authorization model (KIP-11, KIP-290).

/** The resources that both ACLs and scopes can name. The cluster has only one name, {@link clusterName}. */
export const resourceTypes = ['topic', 'group', 'cluster'] as const
/** The last two are accepted from Kafka's tools, and have no effect. */
export const allResourceTypes = [
  ...resourceTypes,
  'transactionalId',
  'delegationToken',
  'user',
] as const
export type ResourceType = (typeof allResourceTypes)[number]

/** A token's scope may also name the rows of a table, as `TABLE/KEY`. ACLs cannot. */
export const grantResources = [...resourceTypes, 'row'] as const
export type GrantResource = (typeof grantResources)[number]

/** The operations that both ACLs and scopes can name. */
export const aclOperations = ['read', 'write', 'create', 'delete', 'alter', 'describe'] as const
export type GrantOperation = (typeof aclOperations)[number]
/** In the order of Kafka's codes. The last three are accepted from Kafka's tools, and have no effect. */
export const allOperations = [
  ...aclOperations,
  'clusterAction',
  'describeConfigs',
  'alterConfigs',
  'idempotentWrite',
  'createTokens',
  'describeTokens',
  'twoPhaseCommit',
] as const
export type AclOperation = (typeof allOperations)[number]

/** The operation that includes a narrower one: in scopes, and in ACLs unless `strictAcls` is set. */
export const includedIn: Readonly<Partial<Record<AclOperation, AclOperation>>> = {
  clusterAction: 'alter',
  describeConfigs: 'describe',
  alterConfigs: 'alter',
  idempotentWrite: 'create',
}

/** `literal` matches one name, and `prefixed` all names that start with it. The literal name `*` matches every name. */
export const patternTypes = ['literal', 'prefixed'] as const
export type PatternType = (typeof patternTypes)[number]

export const clusterName = 'logloom'

/** An operation that a client wants to perform on a resource. */
export interface Permission {
  readonly resource: ResourceType
  readonly name: string
  readonly operation: AclOperation
}

/** Operations that are allowed on matching resources. */
export interface Grant {
  readonly resource: GrantResource
  readonly pattern: PatternType
  readonly name: string
  readonly operations: readonly GrantOperation[]
  /** Limits `write` to records with this key (record-key.ts). */
  readonly key?: string
  /** Limits `read` to a filter on this key, or on keys with this prefix. A grant has at most one of the two. */
  readonly readKey?: string
  readonly readKeyPrefix?: string
}

export function limitsReads({ readKey, readKeyPrefix }: Grant): boolean {
  return readKey !== undefined || readKeyPrefix !== undefined
}

/** The keys that a read selects; without both fields, all. */
export interface KeySelection {
  readonly key?: Buffer | undefined
  readonly keyPrefix?: Buffer | undefined
}

/** True if the grant's `read` covers all selected keys. */
export function coversKeys(
  { readKey, readKeyPrefix }: Grant,
  { key, keyPrefix }: KeySelection,
): boolean {
  if (readKey !== undefined) return key?.equals(Buffer.from(readKey)) === true
  if (readKeyPrefix === undefined) return true
  const prefix = Buffer.from(readKeyPrefix)
  return (key ?? keyPrefix)?.subarray(0, prefix.length).equals(prefix) === true
}

/** Splits the name of a `row` grant. A key may contain slashes, but a table's name cannot. */
export function splitRowName(name: string): { readonly table: string; readonly key: string } {
  const slash = name.indexOf('/')
  return { table: name.slice(0, Math.max(0, slash)), key: name.slice(slash + 1) }
}

/** True when the pattern covers the name. */
export function covers(pattern: PatternType, name: string, actual: string): boolean {
  if (pattern === 'prefixed') return actual.startsWith(name)
  return name === '*' || name === actual
}

/** The permissions that imply another, as in Kafka. */
const impliedBy: Readonly<Partial<Record<AclOperation, readonly AclOperation[]>>> = {
  describe: ['read', 'write', 'delete', 'alter'],
  describeConfigs: ['alterConfigs'],
  // It is only needed to abort a transaction, which Kafka also allows with `alter`.
  clusterAction: ['alter'],
}

export function implies(granted: AclOperation, requested: AclOperation): boolean {
  return granted === requested || impliedBy[requested]?.includes(granted) === true
}

/** True if any of the grants includes the permission. One that fixes keys does not allow `write` or `read` as such. */
export function allows(
  grants: readonly Grant[],
  { resource, name, operation }: Permission,
): boolean {
  return grants.some(
    grant =>
      grant.resource === resource &&
      (grant.key === undefined || operation !== 'write') &&
      (operation !== 'read' || !limitsReads(grant)) &&
      covers(grant.pattern, grant.name, name) &&
      grant.operations.some(granted => implies(granted, includedIn[operation] ?? operation)),
  )
}
