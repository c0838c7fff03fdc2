// Validates ACL bindings. Logloom's own clients cannot create one that would have no effect. Kafka's tools can, so that
// an existing list applies as a whole.

import { LogloomError } from '../../../wire/errors.ts'
import {
  type AclBinding,
  type AclFilter,
  aclPermissions,
  anyHost,
  isTopicPattern,
  operationsOn,
} from './acl.ts'
import {
  type AclOperation,
  allOperations,
  allResourceTypes,
  clusterName,
  patternTypes,
  type ResourceType,
} from './grant.ts'
import { parseRange } from './ip-range.ts'
import { checkPrincipal } from './principal-name.ts'

/** The operations that are checked on each resource type. */
export const checkedOn: Readonly<Partial<Record<ResourceType, readonly AclOperation[]>>> = {
  topic: [...operationsOn.topic, 'describeConfigs', 'alterConfigs'],
  group: [...operationsOn.group, 'describeConfigs', 'alterConfigs'],
  cluster: [...operationsOn.cluster, 'describeConfigs', 'alterConfigs', 'clusterAction'],
  transactionalId: operationsOn.transactionalId,
}

const aclNameLengthMax = 1000
const filterFields = ['principal', 'permission', 'resource', 'pattern', 'name', 'operation', 'host']

type Fields = Readonly<Record<string, unknown>>

/** @throws INVALID_REQUEST, also if the binding would have no effect */
export function readBinding(fields: Fields): AclBinding {
  const binding = readAnyBinding(fields)
  const { resource, name, operation } = binding
  const checked = checkedOn[resource]
  if (checked === undefined)
    throw invalid('resource', `${resource} has no effect: use ${Object.keys(checkedOn).join(', ')}`)
  if (resource === 'topic' && !isTopicPattern(binding) && !/^\/[\w./-]{0,248}$/.test(name))
    throw invalid(
      'name',
      `${JSON.stringify(name.slice(0, 100))} is not a valid topic name or /PATH`,
    )
  if (!checked.includes(operation))
    throw invalid(
      'operation',
      `${operation} does not apply to a ${resource}: use ${checked.join(', ')}`,
    )
  return binding
}

/** Accepts what Kafka does, except for hosts and principals that cannot be enforced. @throws INVALID_REQUEST */
export function readAnyBinding(fields: Fields): AclBinding {
  const resource = oneOf(fields, 'resource', allResourceTypes)
  const pattern = oneOf(fields, 'pattern', patternTypes, 'literal')
  const operation = oneOf(fields, 'operation', allOperations)
  const permission = oneOf(fields, 'permission', aclPermissions, 'allow')
  const principal = checkPrincipal(stringField(fields, 'principal'), true)
  const name = stringField(fields, 'name', resource === 'cluster' ? clusterName : undefined)
  checkName(resource, pattern, name)
  const host = hostOf(fields)
  const binding = { principal, permission, resource, pattern, name, operation }
  return host === anyHost ? binding : { ...binding, host }
}

/** @throws INVALID_REQUEST, also for an unknown field, so that a typo cannot widen the filter */
export function readFilter(fields: Fields): AclFilter {
  for (const key of Object.keys(fields))
    if (!filterFields.includes(key))
      throw invalid(key.slice(0, 60), `not one of ${filterFields.join(', ')}`)
  const has = (key: string): boolean => fields[key] !== undefined && fields[key] !== null
  return {
    ...(has('principal') && { principal: checkPrincipal(stringField(fields, 'principal'), true) }),
    ...(has('permission') && { permission: oneOf(fields, 'permission', aclPermissions) }),
    ...(has('resource') && { resource: oneOf(fields, 'resource', allResourceTypes) }),
    ...(has('pattern') && {
      pattern: oneOf(fields, 'pattern', [...patternTypes, 'match'] as const),
    }),
    ...(has('name') && { name: stringField(fields, 'name').slice(0, aclNameLengthMax + 1) }),
    ...(has('operation') && { operation: oneOf(fields, 'operation', allOperations) }),
    ...(has('host') && { host: hostOf(fields) }),
  }
}

function checkName(resource: ResourceType, pattern: string, name: string): void {
  if (resource === 'cluster') {
    if (pattern === 'literal' && (name === clusterName || name === '*')) return
    throw invalid('name', `the cluster resource must have the literal name ${clusterName}`)
  }
  if (name !== '' && name.length <= aclNameLengthMax && !/\p{Cs}/u.test(name)) return
  throw invalid(
    'name',
    `${JSON.stringify(name.slice(0, 100))} is not a valid ${resource} name: ` +
      `use 1 to ${aclNameLengthMax} characters (aclNameLengthMax), or a prefix`,
  )
}

function hostOf(fields: Fields): string {
  const host = stringField(fields, 'host', anyHost)
  if (host === anyHost || parseRange(host) !== undefined) return host
  throw invalid(
    'host',
    `${JSON.stringify(host.slice(0, 100))} is not an IP address, a CIDR range or *; host names are not resolved`,
  )
}

function oneOf<T extends string>(
  fields: Fields,
  key: string,
  allowed: readonly T[],
  fallback?: T,
): T {
  const value = fields[key] ?? fallback
  const found = allowed.find(each => each === value)
  if (found !== undefined) return found
  const shown = typeof value === 'string' ? JSON.stringify(value.slice(0, 60)) : typeof value
  throw invalid(key, `${shown} is not one of ${allowed.join(', ')}`)
}

function stringField(fields: Fields, key: string, fallback?: string): string {
  const value = fields[key] ?? fallback
  if (typeof value === 'string') return value
  throw invalid(key, `must be a string, got ${value === undefined ? 'nothing' : typeof value}`)
}

function invalid(field: string, reason: string): LogloomError {
  return new LogloomError('INVALID_REQUEST', `ACL binding: field ${field}: ${reason}`, { field })
}
