// Token scopes, which are lists of grants: parsing from frames and strings, and the subset check.
//
//   string   RESOURCE:NAME:OPERATION[,OPERATION…]     a NAME that ends in * is a prefix; * alone matches every name
//            topic:orders:read   topic:chat-*:read,write   group:billing:read   cluster:logloom:describe
//            row:carts/ann:read   row:carts/ann/*:read,write

import { invalidRequest, LogloomError } from '../../../wire/errors.ts'
import { array, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { grantFields, grantKeyFields } from '../../../wire/responses/security.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { isTopicName } from '../../../wire/topic-name.ts'
import {
  aclOperations,
  allows,
  covers,
  coversKeys,
  type Grant,
  type GrantOperation,
  grantResources,
  implies,
  type KeySelection,
  patternTypes,
  splitRowName,
} from './grant.ts'

/** Maximum number of grants in a scope. */
export const scopeGrantsMax = 32
const nameCharactersMax = 249
/** As in an ACL. A longer group name needs a prefix, so that the token stays small. */
const groupCharactersMax = 1000
const grantKeyBytesMax = 1024
/** Malformed text is decoded as U+FFFD, so different keys would get the same grant. */
const malformedText = /[\p{Surrogate}\uFFFD]/u

/** Parses the scope of a request. @throws INVALID_REQUEST, LIMIT_EXCEEDED */
export function readScope(frame: Frame): readonly Grant[] {
  const grants = array(frame, 'grants')
  if (grants.length === 0) throw invalid('must not be empty: the token would have no permissions')
  checkCount(grants.length)
  return grants.map(value => {
    if (typeof value !== 'object' || value === null || Array.isArray(value))
      throw invalid('each grant must be a map')
    // A misspelled restriction must not result in a wider token.
    const unknown = Object.keys(value).find(field => !grantFields.includes(field))
    if (unknown !== undefined)
      throw invalid(`a grant has no field ${unknown.slice(0, 60)}: use ${grantFields.join(', ')}`)
    const grant = { ...(value as Frame), op: 'mintToken' }
    const parsed: Grant = {
      resource: oneOf(grantResources, str(grant, 'resource'), 'resource'),
      pattern: oneOf(patternTypes, str(grant, 'pattern'), 'pattern'),
      name: str(grant, 'name'),
      operations: [
        ...new Set(array(grant, 'operations').map(op => oneOf(aclOperations, op, 'operations'))),
      ],
      // Null is rejected, because a missing user id must not result in a wider token.
      ...Object.fromEntries(
        grantKeyFields.filter(field => field in grant).map(field => [field, str(grant, field)]),
      ),
    }
    const problem = problemOf(parsed) ?? keyProblem(parsed)
    if (problem !== undefined) throw invalid(problem)
    return parsed
  })
}

/** Returns undefined if the string is not a grant. */
export function parseGrant(text: string): Grant | undefined {
  const [, resourceText = '', nameText = '', operationsText = ''] =
    /^([a-z]+):(.+):([a-z,]+)$/s.exec(text) ?? []
  const resource = grantResources.find(each => each === resourceText)
  const operations = operationsText.split(',').map(each => aclOperations.find(op => op === each))
  if (resource === undefined || operations.includes(undefined)) return undefined
  const isPrefix = nameText.length > 1 && nameText.endsWith('*')
  const grant: Grant = {
    resource,
    pattern: isPrefix ? 'prefixed' : 'literal',
    name: isPrefix ? nameText.slice(0, -1) : nameText,
    operations: operations as GrantOperation[],
  }
  return problemOf(grant) === undefined ? grant : undefined
}

/** True when everything that `inner` allows is allowed by `outer` too. */
export function isWithin(inner: readonly Grant[], outer: readonly Grant[]): boolean {
  return inner.every(grant =>
    grant.operations.every(
      operation =>
        outer.some(
          wider =>
            wider.resource === grant.resource &&
            containsPattern(wider, grant) &&
            (operation !== 'write' || wider.key === undefined || wider.key === grant.key) &&
            (operation !== 'read' || coversKeys(wider, readKeysOf(grant))) &&
            wider.operations.some(granted => implies(granted, operation)),
        ) ||
        (grant.resource === 'row' &&
          allows(outer, { resource: 'topic', name: splitRowName(grant.name).table, operation })),
    ),
  )
}

/** Gives a grant without a key that of `outer`, if it would be wider than `outer` otherwise. */
export function inheritKeys(inner: readonly Grant[], outer: readonly Grant[]): readonly Grant[] {
  const keys = outer.flatMap(({ key }) => key ?? [])
  return inner.map(grant => {
    if (grant.key !== undefined || isWithin([grant], outer)) return grant
    return keys.map(key => ({ ...grant, key })).find(keyed => isWithin([keyed], outer)) ?? grant
  })
}

function containsPattern(outer: Grant, inner: Grant): boolean {
  if (outer.pattern === 'literal' && outer.name === '*') return true
  if (inner.pattern === 'prefixed' || inner.name === '*')
    return outer.pattern === 'prefixed' && inner.name !== '*' && inner.name.startsWith(outer.name)
  return covers(outer.pattern, outer.name, inner.name)
}

/** Why the grant is invalid, if it is. */
function problemOf({ resource, pattern, name, operations }: Grant): string | undefined {
  if (operations.length === 0) return 'a grant needs at least one operation'
  if (resource !== 'row') {
    const max = resource === 'group' ? groupCharactersMax : nameCharactersMax
    return name === '' || name.length > max ? `a name must have 1 to ${max} characters` : undefined
  }
  const { table, key } = splitRowName(name)
  if (!isTopicName(table) || (key === '' && pattern === 'literal'))
    return 'a row grant must name one table, and a key or a key prefix: TABLE/KEY'
  if (malformedText.test(key)) return 'the key of a row grant must be valid UTF-8'
  if (Buffer.byteLength(key) > tableLimits.rowKeyBytesMax)
    return `the key of a row grant has more than ${tableLimits.rowKeyBytesMax} bytes (rowKeyBytesMax)`
  return operations.every(operation => operation === 'read' || operation === 'write')
    ? undefined
    : 'the operations of a row grant are read and write'
}

function readKeysOf({ readKey, readKeyPrefix }: Grant): KeySelection {
  if (readKey !== undefined) return { key: Buffer.from(readKey) }
  return readKeyPrefix === undefined ? {} : { keyPrefix: Buffer.from(readKeyPrefix) }
}

function keyProblem(grant: Grant): string | undefined {
  const { resource, operations } = grant
  if (grant.readKey !== undefined && grant.readKeyPrefix !== undefined)
    return 'a grant has readKey or readKeyPrefix, not both'
  for (const field of grantKeyFields) {
    const key = grant[field]
    if (key === undefined) continue
    if (resource !== 'topic') return `a ${resource} grant cannot have a ${field}`
    if (field === 'key' && !operations.includes('write'))
      return 'a key limits only write: add write, or remove the key; readKey limits read'
    if (field !== 'key' && !operations.includes('read'))
      return `a ${field} limits only read: add read, or remove it; key limits write`
    if (malformedText.test(key)) return `the ${field} of a grant must be valid UTF-8`
    const bytes = Buffer.byteLength(key)
    if (bytes < 1 || bytes > grantKeyBytesMax)
      return `the ${field} of a grant has ${bytes} bytes: use 1 to ${grantKeyBytesMax} (grantKeyBytesMax)`
  }
  return undefined
}

function checkCount(count: number): void {
  if (count <= scopeGrantsMax) return
  throw new LogloomError(
    'LIMIT_EXCEEDED',
    `${count} grants, a scope has at most ${scopeGrantsMax} (scopeGrantsMax)`,
    { limit: scopeGrantsMax, actual: count },
  )
}

function oneOf<T extends string>(known: readonly T[], text: unknown, field: string): T {
  const found = known.find(each => each === text)
  if (found !== undefined) return found
  throw invalid(`${field} must be one of ${known.join(', ')}`)
}

function invalid(reason: string): LogloomError {
  return invalidRequest(`mintToken: field grants: ${reason}`, { field: 'grants' })
}
