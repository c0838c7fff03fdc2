// Verifies API keys of the form `llk_<id>_<secret>`. The replicated state holds the SHA-256 of each secret
// (state/security).

import { parseApiKey } from '../../../wire/api-key.ts'
import type { Principal } from './principal.ts'
import { hashOf, sameHash } from './secrets.ts'

export interface KnownKey {
  readonly id: string
  readonly principal: string
  readonly hash: Uint8Array
  readonly scram?: Uint8Array | undefined
  /** Wall-clock time in ms; absent if the key never expires. */
  readonly expiresAt?: number | undefined
}

export interface KnownKeys {
  apiKey(id: string): KnownKey | undefined
}

/** Compared against when the key does not exist, so that the check takes the same time. */
const dummyHash = hashOf('')

/** Returns the key's principal, or the failure reason, which is for the broker's log only. */
export function checkApiKey(keys: KnownKeys, token: string, now: number): Principal | string {
  const { id = '', secret = '' } = parseApiKey(token) ?? {}
  const key = keys.apiKey(id)
  const isValid = sameHash(key?.hash ?? dummyHash, hashOf(secret))
  if (key === undefined) return `there is no API key ${id}`
  if (!isValid) return `the secret of API key ${id} is wrong`
  return principalOf(key, now) ?? `API key ${id} has expired`
}

/** The key's owner, or undefined if the key has expired. */
export function principalOf(
  { expiresAt, id, principal }: KnownKey,
  now: number,
): Principal | undefined {
  if (expiresAt !== undefined && expiresAt <= now) return undefined
  return {
    name: principal,
    mechanism: 'api-key',
    superUser: false,
    tokenId: id,
    ...(expiresAt === undefined ? {} : { expiresAt }),
  }
}
