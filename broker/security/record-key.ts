// Write grants that fix the record key, which makes it a verified sender (protocol.md 12.1).
//
// `Access.may` denies `write` for such a grant. A write path accepts it only by calling `requireWrite` and checking
// each record, so a path that does neither is closed to these tokens.

import { LogloomError } from '../../wire/errors.ts'
import type { Access } from './authorizer.ts'

type RecordKey = Uint8Array | string | null | undefined

const shownKeyLength = 100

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
    const shown = this.keys.map(each => JSON.stringify(each.toString().slice(0, shownKeyLength)))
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
