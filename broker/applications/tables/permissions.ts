// Authorization for rows (protocol.md 14). A table has the permissions of its topic. A scoped token may have `row`
// grants instead, which allow part of the key space and nothing on the topic.

import { compareKeys, type KeyRange, rangeOfKey, rangeOfPrefix } from '../../../wire/tables.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { type Grant, splitRowName } from '../../core/security/grant.ts'
import { grantedKeys } from '../../core/security/record-key.ts'
import type { Rule } from '../../service/permissions.ts'
import { allKeys, type LookupRequest, type TableCommitRequest } from './requests.ts'

export const mayLookup: Rule<LookupRequest> = (access, { table, keys, range = allKeys }) => {
  if (access.may('topic', table, 'read')) return
  for (const each of keys ?? [range]) requireRows(access, table, each, 'read')
}

/** The outcome of a check reveals the rows that it covers, so it needs `read`. */
export const mayCommitRows: Rule<TableCommitRequest> = (access, request) => {
  for (const { table, checks = [], writes = [] } of request.tables) {
    for (const check of checks)
      requireRows(access, table, 'key' in check ? check.key : check, 'read')
    for (const { key } of writes) requireRows(access, table, key, 'write')
  }
}

/**
 * Requires the operation on a key, or on all keys of a range. A range must lie within a single grant: it is rejected
 * rather than narrowed. The outcome does not depend on which tables or rows exist.
 * @throws AUTHORIZATION_FAILED
 */
export function requireRows(
  access: Access | undefined,
  table: string,
  keys: Uint8Array | KeyRange,
  operation: 'read' | 'write',
): void {
  if (access === undefined || access.may('topic', table, operation)) return
  const keyed = operation === 'write' ? grantedKeys(access, table) : undefined
  if (keys instanceof Uint8Array && keyed?.includes(keys) === true) return
  const grants = (access.principal.scope ?? []).filter(
    ({ resource, name }) => resource === 'row' && splitRowName(name).table === table,
  )
  if (grants.length === 0 || !access.mayUnscoped(table, operation)) {
    if (keys instanceof Uint8Array) keyed?.require(keys)
    throw access.denial('topic', table, operation)
  }
  const range = keys instanceof Uint8Array ? rangeOfKey(keys) : keys
  if (grants.some(grant => grant.operations.includes(operation) && contains(grant, range))) return
  const name = `${table}/${Buffer.from(range.from).toString()}${range === keys ? '…' : ''}`
  throw access.denial('row', name, operation)
}

function contains({ pattern, name }: Grant, { from, to }: KeyRange): boolean {
  const key = Buffer.from(splitRowName(name).key)
  const granted = pattern === 'prefixed' ? rangeOfPrefix(key) : rangeOfKey(key)
  if (compareKeys(from, granted.from) < 0) return false
  return granted.to === undefined || (to !== undefined && compareKeys(to, granted.to) <= 0)
}
