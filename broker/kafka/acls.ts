// Converts between Kafka ACLs and Logloom's. Kafka's operation `All` is stored as one binding per operation, and a
// complete set is reported as `All` again. Bindings that were created one by one are marked, and reported that way.

import { type AclBinding, anyHost, completeSets, operationsOn } from '../core/security/acl.ts'
import { readAnyBinding } from '../core/security/check-binding.ts'
import {
  type AclOperation,
  allOperations,
  allResourceTypes,
  clusterName,
  covers,
} from '../core/security/grant.ts'
import { invalidRequest } from './errors.ts'

/** An ACL binding with Kafka's numeric codes. */
export interface KafkaAcl {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permissionType: number
}

/** Fields that are null or "any" match everything. */
export type KafkaAclFilter = { readonly [K in keyof KafkaAcl]: KafkaAcl[K] | null }

const any = 1
const all = 2
const patterns = { match: 2, literal: 3, prefixed: 4 } as const
const permissions = { deny: 2, allow: 3 } as const
const firstResourceType = 2
const firstOperation = 3
const kafkaClusterName = 'kafka-cluster'

export function operationCode(operation: AclOperation): number {
  return firstOperation + allOperations.indexOf(operation)
}

/** @throws ApiError, INVALID_REQUEST */
export function bindingsOf(acl: KafkaAcl): readonly AclBinding[] {
  const { host, patternType, permissionType, principal, resourceName, resourceType } = acl
  const resource = allResourceTypes[resourceType - firstResourceType]
  if (resource === undefined) invalidRequest(`unsupported resource type ${resourceType}`)
  const pattern = keyOf(patterns, patternType)
  if (pattern === undefined || pattern === 'match')
    invalidRequest(`unsupported pattern type ${patternType}`)
  const permission = keyOf(permissions, permissionType)
  if (permission === undefined) invalidRequest(`unsupported permission type ${permissionType}`)
  const name =
    resource === 'cluster' && resourceName === kafkaClusterName ? clusterName : resourceName
  const bindingOf = (operation: AclOperation): AclBinding =>
    readAnyBinding({ principal, permission, resource, pattern, name, operation, host })
  if (acl.operation === all) return operationsOn[resource].map(bindingOf)
  const operation = allOperations[acl.operation - firstOperation]
  if (operation === undefined) invalidRequest(`unsupported operation ${acl.operation}`)
  const binding = bindingOf(operation)
  const isMarked = operationsOn[resource].includes(operation)
  return [isMarked ? { ...binding, separate: true } : binding]
}

export type FoldedAcl = readonly [KafkaAcl, readonly AclBinding[]]

/** Converts bindings to distinct Kafka ACLs, each paired with the bindings that it represents. */
export function foldBindings(bindings: readonly AclBinding[]): readonly FoldedAcl[] {
  const inAll = new Set(completeSets(bindings).flat())
  const acls = new Map<string, readonly [KafkaAcl, AclBinding[]]>()
  for (const binding of bindings) {
    const acl = kafkaAcl(binding, inAll.has(binding) ? all : operationCode(binding.operation))
    const key = JSON.stringify(acl)
    if (acls.get(key)?.[1].push(binding) === undefined) acls.set(key, [acl, [binding]])
  }
  return [...acls.values()]
}

function kafkaAcl(binding: AclBinding, operation: number): KafkaAcl {
  const { host = anyHost, name, pattern, permission, principal, resource } = binding
  return {
    resourceType: firstResourceType + allResourceTypes.indexOf(resource),
    resourceName: resource === 'cluster' ? kafkaClusterName : name,
    patternType: patterns[pattern],
    principal,
    host,
    operation,
    permissionType: permissions[permission],
  }
}

export function matchesFilter(filter: KafkaAclFilter, acl: KafkaAcl): boolean {
  const { patternType, resourceName } = filter
  const matches = (expected: number | null, actual: number): boolean =>
    expected === null || expected === any || expected === actual
  const matchesName =
    resourceName === null ||
    (patternType === patterns.match
      ? covers(
          acl.patternType === patterns.prefixed ? 'prefixed' : 'literal',
          acl.resourceName,
          resourceName,
        )
      : acl.resourceName === resourceName)
  return (
    matchesName &&
    matches(filter.resourceType, acl.resourceType) &&
    matches(filter.operation, acl.operation) &&
    matches(filter.permissionType, acl.permissionType) &&
    (patternType === patterns.match || matches(patternType, acl.patternType)) &&
    (filter.principal === null || filter.principal === acl.principal) &&
    (filter.host === null || filter.host === acl.host)
  )
}

function keyOf<K extends string>(
  table: Readonly<Record<K, number>>,
  expected: number,
): K | undefined {
  return (Object.keys(table) as K[]).find(key => table[key] === expected)
}
