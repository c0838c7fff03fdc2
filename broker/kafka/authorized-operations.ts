// The `authorizedOperations` bit field of Kafka responses (KIP-430): bit n stands for the ACL operation with code n.

import type { Access } from '../core/security/authorizer.ts'
import { aclOperations, clusterName } from '../core/security/grant.ts'
import { operationCode } from './acls.ts'

/** The operations that Kafka reports for each resource type. */
const operations = {
  topic: [...aclOperations, 'describeConfigs', 'alterConfigs'],
  group: ['read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'],
  cluster: [
    'create',
    'alter',
    'describe',
    'clusterAction',
    'describeConfigs',
    'alterConfigs',
    'idempotentWrite',
  ],
} as const

export function authorizedOperations(
  access: Access | undefined,
  resource: keyof typeof operations,
  name: string = clusterName,
): number {
  let bits = 0
  for (const operation of operations[resource])
    if (access === undefined || access.may(resource, name, operation))
      bits |= 1 << operationCode(operation)
  return bits
}
