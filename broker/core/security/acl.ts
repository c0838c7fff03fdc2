// ACL bindings in Kafka's model (KIP-11, KIP-290). Each allows or denies a principal one operation on the resources
// that match a pattern.

import { isLegacyGroupName } from '../../../wire/group-name.ts'
import { isTopicName } from '../../../wire/topic-name.ts'
import { type AclOperation, covers, type PatternType, type ResourceType } from './grant.ts'

export const aclPermissions = ['allow', 'deny'] as const
export type AclPermission = (typeof aclPermissions)[number]

/** The wildcard principal, in bindings and quotas. */
export const everyone = 'User:*'

export const anyHost = '*'

/** The operations that Kafka's `All` is stored as: one binding for each. */
export const operationsOn: Readonly<Record<ResourceType, readonly AclOperation[]>> = {
  topic: ['read', 'write', 'create', 'delete', 'alter', 'describe'],
  group: ['read', 'delete', 'alter', 'describe'],
  cluster: ['create', 'alter', 'describe'],
  transactionalId: ['write', 'describe'],
  delegationToken: ['describe'],
  user: ['createTokens', 'describeTokens'],
}

export interface AclBinding {
  /** `User:alice`, or {@link everyone}. */
  readonly principal: string
  /** `deny` overrides `allow`. */
  readonly permission: AclPermission
  readonly resource: ResourceType
  readonly pattern: PatternType
  /** The literal name `*` matches every name. */
  readonly name: string
  readonly operation: AclOperation
  /** An IP address or a CIDR range, as it was written. Absent for all hosts. */
  readonly host?: string
  /** Set if a Kafka client created it for this operation alone, so that it is never reported as part of `All`. */
  readonly separate?: true
}

/**
 * Selects bindings; absent fields match anything. A filter with all required fields of a binding is the exception: it
 * has the default host, so that a client that knows nothing about hosts deletes only the binding that it names.
 */
export interface AclFilter {
  readonly principal?: string
  readonly permission?: AclPermission
  readonly resource?: ResourceType
  /** `match` selects all bindings that apply to `name`, whatever their pattern type. */
  readonly pattern?: PatternType | 'match'
  readonly name?: string
  readonly operation?: AclOperation
  readonly host?: string
  readonly separate?: boolean
}

/** A string that uniquely identifies a binding. */
export function bindingKey(binding: AclBinding): string {
  const { principal, permission, resource, pattern, name, operation } = binding
  const fields = [permission, resource, pattern, name, operation, principal]
  if (!isLegacyBinding(binding)) return JSON.stringify([...fields, binding.host, binding.separate])
  // The principal comes last, since only it may contain the separator.
  return fields.join(' ')
}

/** Whether releases before 0.7.0 could have stored the binding. Its key and its state hash keep their form. */
export function isLegacyBinding(binding: AclBinding): boolean {
  const { resource, name, operation, host, separate } = binding
  if (host !== undefined || separate !== undefined) return false
  if (!operationsOn[resource].includes(operation)) return false
  return resource === 'topic'
    ? isTopicPattern(binding)
    : resource === 'cluster' || (resource === 'group' && isLegacyGroupName(name))
}

/** Whether the name and the pattern type can match a topic. */
export function isTopicPattern({ name, pattern }: Pick<AclBinding, 'name' | 'pattern'>): boolean {
  // `.` is not a valid topic name, but it is a valid prefix.
  return isTopicName(name) || (pattern === 'literal' ? name === '*' : /^\.\.?$/.test(name))
}

/** Finds the sets of bindings that make up Kafka's `All`. */
export function completeSets(
  bindings: Iterable<AclBinding>,
): readonly (readonly [AclBinding, ...AclBinding[]])[] {
  const sets = new Map<string, [AclBinding, ...AclBinding[]]>()
  for (const binding of bindings) {
    const { principal, permission, resource, pattern, name, operation, host } = binding
    if (binding.separate === true || !operationsOn[resource].includes(operation)) continue
    const key = JSON.stringify([principal, permission, resource, pattern, name, host])
    if (sets.get(key)?.push(binding) === undefined) sets.set(key, [binding])
  }
  return [...sets.values()].filter(set => set.length === operationsOn[set[0].resource].length)
}

export function matches(filter: AclFilter, binding: AclBinding): boolean {
  const { principal, permission, resource, pattern, name, operation, separate } = filter
  const isComplete =
    pattern !== 'match' &&
    ![principal, permission, resource, pattern, name, operation].includes(undefined)
  const { host = isComplete ? anyHost : undefined } = filter
  return (
    (host === undefined || host === (binding.host ?? anyHost)) &&
    (separate === undefined || separate === (binding.separate === true)) &&
    (principal === undefined || principal === binding.principal) &&
    (permission === undefined || permission === binding.permission) &&
    (resource === undefined || resource === binding.resource) &&
    (operation === undefined || operation === binding.operation) &&
    (pattern === undefined || pattern === 'match' || pattern === binding.pattern) &&
    (name === undefined ||
      (pattern === 'match' ? covers(binding.pattern, binding.name, name) : name === binding.name))
  )
}
