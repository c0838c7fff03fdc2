// Short-lived scoped tokens for browsers: `llt_<claims>.<mac>`, with base64url JSON claims signed by HMAC-SHA256.
//
// A token names its principal and the API key that minted it, so revoking the key invalidates the token. It never
// outlives that credential or has more permissions. The signing key is never written to the log: brokers in a cluster
// derive it from the cluster secret (HKDF, RFC 5869), and a standalone broker keeps it in its data directory.
//
// A token's version keeps a broker from ignoring a limit that it does not know. One with a subject or a record key has
// version 2: `llt_<claims>.<mac>.2`, whose MAC also covers the suffix. One that can read only some keys has version 3.

import { createHash, createHmac, hkdfSync, randomBytes, timingSafeEqual } from 'node:crypto'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { type Grant, limitsReads } from './grant.ts'
import type { Principal } from './principal.ts'
import { secretFile } from './secret-file.ts'

export const mintedTokenLifetimeMsMax = 86_400_000

const prefix = 'llt_'
const keyBytes = 32
const keyPattern = /^[A-Za-z0-9_-]{43}$/

/** The claim names are short because the token is sent in headers. */
interface Claims {
  /** Principal name. */
  readonly p: string
  /** ID of the API key or admin token that minted it. */
  readonly k?: string
  /** Set for super users. */
  readonly s?: true
  /** Expiry as Unix time in ms. */
  readonly e: number
  readonly g: readonly Grant[]
  /** Subject. */
  readonly u?: string
  /** See `Principal.issuedAt`. */
  readonly i?: number
  /** A nonce that makes each token unique. */
  readonly n: string
}

/** The lowest version that can express a token's restrictions. */
export function tokenVersionFor(subject: string | undefined, scope: readonly Grant[]): 1 | 2 | 3 {
  if (scope.some(limitsReads)) return 3
  return subject !== undefined || scope.some(({ key }) => key !== undefined) ? 2 : 1
}

export class ScopedTokens {
  private readonly key: Uint8Array
  private readonly accepted: { readonly key: Uint8Array; readonly until: number }[] = []

  /**
   * Tokens are signed with the first key and verified against all of them.
   * @throws RangeError if a key has the wrong length, since tokens signed with a short key could be forged
   */
  constructor(key: Uint8Array, ...others: readonly Uint8Array[]) {
    for (const each of [key, ...others]) this.accept(each, Infinity)
    this.key = key
  }

  /** Verifies tokens against this key too. They expire at `until` at the latest. @throws like the constructor */
  accept(key: Uint8Array, until: number): void {
    if (key.length !== keyBytes) {
      throw new RangeError(`a signing key must have ${keyBytes} bytes, got ${key.length}`)
    }
    this.accepted.push({ key, until })
  }

  /** A key for another purpose, which all brokers share and a restart keeps. */
  deriveKey(purpose: string): Uint8Array {
    return new Uint8Array(hkdfSync('sha256', this.key, '', purpose, keyBytes))
  }

  /** Mints a token for `issuer`. The caller must have checked that `scope` is within the issuer's scope. */
  mint(issuer: Principal, scope: readonly Grant[], expiresAt: number): string {
    const claims: Claims = {
      p: issuer.name,
      ...(issuer.tokenId === undefined ? {} : { k: issuer.tokenId }),
      ...(issuer.superUser ? { s: true } : {}),
      e: expiresAt,
      g: scope,
      ...withoutUndefined({ u: issuer.subject, i: issuer.issuedAt }),
      n: randomBytes(6).toString('base64url'),
    }
    const text = Buffer.from(JSON.stringify(claims)).toString('base64url')
    const version = tokenVersionFor(issuer.subject, scope)
    const suffix = version === 1 ? '' : `.${version}`
    return `${prefix}${text}.${macOf(this.key, text + suffix).toString('base64url')}${suffix}`
  }

  /** Returns the token's principal, or the failure reason, which is for the broker's log only. */
  check(token: string, now: number): Principal | string {
    const suffix = /^\.[23]$/.exec(token.slice(-2))?.[0] ?? ''
    const signed = token.slice(prefix.length, token.length - suffix.length)
    const [text = '', mac = '', ...rest] = signed.split('.')
    const presented = Buffer.from(mac, 'base64url')
    const signer = this.accepted.find(({ key }) => {
      const expected = macOf(key, text + suffix)
      return presented.length === expected.length && timingSafeEqual(presented, expected)
    })
    if (rest.length > 0 || signer === undefined) return 'the scoped token has an invalid signature'
    const claims = JSON.parse(Buffer.from(text, 'base64url').toString()) as Claims
    // Such a token could not be revoked.
    if (claims.s === true && claims.k === undefined) return 'the scoped token names no admin token'
    const expiresAt = Math.min(claims.e, signer.until)
    if (expiresAt <= now) return `a scoped token of ${claims.p} has expired`
    return {
      name: claims.p,
      mechanism: 'scoped-token',
      superUser: claims.s === true,
      ...(claims.k === undefined ? {} : { tokenId: claims.k }),
      expiresAt,
      scope: claims.g,
      ...withoutUndefined({ subject: claims.u, issuedAt: claims.i }),
    }
  }
}

function macOf(key: Uint8Array, text: string): Buffer {
  return createHmac('sha256', key).update(text).digest()
}

/** The key that all brokers of a cluster share. */
export function clusterTokenKey(clusterSecret: string, clusterId: string): Uint8Array {
  return new Uint8Array(
    hkdfSync('sha256', clusterSecret, clusterId, 'logloom scoped tokens 1', keyBytes),
  )
}

/** The key of a broker that has neither a cluster secret nor a durable data directory. */
export function adminTokenKey(adminToken: string): Uint8Array {
  return new Uint8Array(
    hkdfSync('sha256', adminToken, '', 'logloom admin scoped tokens 1', keyBytes),
  )
}

/** The key from when the broker ran standalone, if any: in `file`, or left in the directory. @throws INVALID_CONFIG */
export function formerTokenKey(directory: string | undefined, file = ''): Uint8Array | undefined {
  const missing = (): never => {
    throw invalidConfig(`tokenKeyFile: there is no file ${file}`, 'tokenKeyFile', keyFileHint)
  }
  if (file !== '') return readKey('tokenKeyFile', file, missing, keyFileHint)
  const exists = directory !== undefined && existsSync(`${directory}/token.key`)
  return exists ? standaloneTokenKey(directory) : undefined
}

/** A standalone broker's key, stored in its data directory if it has one. @throws INVALID_CONFIG */
export function standaloneTokenKey(directory: string | undefined): Uint8Array {
  if (directory === undefined) return randomBytes(keyBytes)
  const path = `${directory}/token.key`
  const hint = `delete ${path} and restart to generate a new key; this invalidates existing scoped tokens`
  return readKey('data', path, () => randomBytes(keyBytes).toString('base64url'), hint)
}

/** Stores keys of the brokers whose log was taken out of a bucket, and returns all of them. @throws INVALID_CONFIG */
export function keepFormerKeys(
  directory: string,
  keys: readonly Uint8Array[],
): readonly Uint8Array[] {
  for (const key of keys) {
    const id = createHash('sha256').update(key).digest('hex').slice(0, 8)
    secretFile('data', `${directory}/former-token-${id}.key`, () =>
      Buffer.from(key).toString('base64url'),
    )
  }
  return listFormerKeys(directory).map(path => {
    const hint = `delete ${path}; this invalidates the scoped tokens of the bucket's brokers`
    return readKey('data', path, () => '', hint)
  })
}

export function deleteFormerKeys(directory: string): void {
  for (const path of listFormerKeys(directory)) rmSync(path)
}

function listFormerKeys(directory: string): readonly string[] {
  const names = readdirSync(directory).filter(name => /^former-token-\w+\.key$/.test(name))
  return names.map(name => `${directory}/${name}`)
}

const keyFileHint =
  "copy token.key from the standalone broker's data directory, or remove tokenKeyFile"

function readKey(setting: string, path: string, generate: () => string, hint: string): Uint8Array {
  const { text } = secretFile(setting, path, generate)
  const key = Buffer.from(text, 'base64url')
  if (keyPattern.test(text) && key.length === keyBytes) return key
  throw invalidConfig(
    `${setting}: ${path} does not contain a key: expected ${keyBytes} bytes as base64url`,
    setting,
    hint,
  )
}
