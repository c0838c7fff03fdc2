// Token types, and helpers to generate and compare secrets.
//
//   lla_<secret>          one broker's admin token                (admin-token.ts)
//   llk_<id>_<secret>     an API key, stored in the log as a hash (api-keys.ts)
//   llt_<claims>.<mac>…   a short-lived scoped token              (scoped-tokens.ts)
//   a.b.c                 anything else: a JSON Web Token         (jwt.ts)
//
// A secret is 32 random bytes and cannot be brute-forced, so one round of SHA-256 suffices. All comparisons take
// constant time. No function here includes a token in an error.

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto'
import type { Mechanism } from './principal.ts'

/** Maximum token length. */
export const tokenCharactersMax = 8192
const secretBytes = 32

/** Generates a secret of 43 characters. */
export function newSecret(): string {
  return randomBytes(secretBytes).toString('base64url')
}

/** The form in which secrets are stored. */
export function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

/** Compares two hashes in constant time. */
export function sameHash(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && timingSafeEqual(one, other)
}

export type TokenKind = Exclude<Mechanism, 'none'>

/** The kind of a token, by its prefix. */
export function kindOf(token: string): TokenKind {
  if (token.startsWith('lla_')) return 'admin-token'
  if (token.startsWith('llk_')) return 'api-key'
  return token.startsWith('llt_') ? 'scoped-token' : 'jwt'
}
