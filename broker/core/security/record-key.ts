// Grants that fix the record key (protocol.md 12.1): of writes, which makes it a verified sender, and of reads.
//
// `Access.may` denies `write` or `read` for such a grant. A write path accepts it only by calling `requireWrite` and
// checking each record, and a read path by calling `requireRead` and applying the filter. So a path that does neither
// is closed to these tokens.

import { LogloomError } from '../../../wire/errors.ts'
import type { Access } from './authorizer.ts'
import { covers, coversKeys, type KeySelection, limitsReads } from './grant.ts'

type RecordKey = Uint8Array | string | null | undefined

const shownKeyLength = 100
const quote = (key: string): string => JSON.stringify(key.slice(0, shownKeyLength))

/** The keys that a token may write to one topic. */
export class AllowedKeys {
  private readonly access: Access
  private readonly topic: string
  private readonly keys: readonly Buffer[]

  constructor(access: Access, topic: string, keys: readonly string[]) {
    this.access = access
    this.topic = topic
    this.keys = keys.map(key => Buffer.from(key))
  }

  includes(key: RecordKey): boolean {
    if (key === null || key === undefined) return false
    const bytes = typeof key === 'string' ? Buffer.from(key) : key
    return this.keys.some(allowed => allowed.equals(bytes))
  }

  /** @throws AUTHORIZATION_FAILED */
  require(key: RecordKey): void {
    if (this.includes(key)) return
    const { message, details } = this.access.denial('topic', this.topic, 'write')
    const shown = this.keys.map(each => quote(each.toString()))
    throw new LogloomError(
      'AUTHORIZATION_FAILED',
      `${message}, except records with the key ${shown.join(' or ')}`,
      details,
      { hint: 'set that key on each record' },
    )
  }
}

/** The keys of the token's grants for this topic; undefined if there are none. */
export function grantedKeys(access: Access, topic: string): AllowedKeys | undefined {
  const keys = (access.principal.scope ?? []).flatMap(({ key, ...grant }) =>
    key !== undefined && access.mayWriteWith(grant, topic) ? [key] : [],
  )
  return keys.length === 0 ? undefined : new AllowedKeys(access, topic, keys)
}

/**
 * Requires `write` on a topic, for all keys or for some.
 * @returns the keys that the caller MUST check each record against, or undefined if any key is allowed
 * @throws AUTHORIZATION_FAILED
 */
export function requireWrite(access: Access | undefined, topic: string): AllowedKeys | undefined {
  if (access === undefined || access.may('topic', topic, 'write')) return undefined
  const keys = grantedKeys(access, topic)
  if (keys === undefined) throw access.denial('topic', topic, 'write')
  return keys
}

/** The error for a read of these keys, or undefined if it is allowed. The caller MUST return no other keys. */
export function readDenial(
  access: Access | undefined,
  topic: string,
  selection: KeySelection = {},
): LogloomError | undefined {
  if (access === undefined || access.may('topic', topic, 'read')) return undefined
  const grants = (access.principal.scope ?? []).filter(
    grant => limitsReads(grant) && covers(grant.pattern, grant.name, topic),
  )
  if (grants.length === 0 || !access.mayUnscoped(topic, 'read'))
    return access.denial('topic', topic, 'read')
  if (grants.some(grant => coversKeys(grant, selection))) return undefined
  const { message, details } = access.denial('topic', topic, 'read')
  const shown = grants.map(({ readKey, readKeyPrefix = '' }) =>
    readKey === undefined ? `keyPrefix ${quote(readKeyPrefix)}` : `key ${quote(readKey)}`,
  )
  return new LogloomError(
    'AUTHORIZATION_FAILED',
    `${message}, except with ${shown.join(' or ')}`,
    details,
    { hint: 'pass that filter to the read' },
  )
}

/** @throws the error of {@link readDenial} */
export function requireRead(
  access: Access | undefined,
  topic: string,
  selection: KeySelection | undefined,
): void {
  const denial = readDenial(access, topic, selection)
  if (denial !== undefined) throw denial
}
