// The admin token grants full access to this broker to anyone who can read its file. It is needed to create the first
// API key.

import { existsSync, unlinkSync } from 'node:fs'
import type { LogloomError } from '../../../wire/errors.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { BrokerLogger } from '../host/logger.ts'
import type { Principal } from './principal.ts'
import { adminTokenKey } from './scoped-tokens.ts'
import { regenerateHint, secretFile } from './secret-file.ts'
import { hashOf, newSecret, sameHash } from './secrets.ts'

export const administrator: Principal = {
  name: 'User:admin',
  mechanism: 'admin-token',
  superUser: true,
}

/** The remedy for a request that needs authentication, on a broker without it. */
export const enableAuthenticationHint =
  "restart the broker with --authentication required, or startBroker({ authentication: 'required', data }); " +
  'it creates admin.token in its data directory, so connect with ' +
  "{ token: await readFile('.logloom/admin.token', 'utf8') }"

const pattern = /^lla_[A-Za-z0-9_-]{43,}$/

export interface AdminToken {
  readonly file: string
  /** True if the file was created during this startup. */
  readonly created: boolean
  /** Distinguishes this token from earlier and later ones. Not secret. */
  readonly id: string
  /** A key for scoped tokens, derived from this token. */
  readonly signingKey: Uint8Array
  matches(token: string): boolean
}

export interface AdminTokenOptions {
  /** All nodes of the cluster must have the same file. */
  readonly isShared?: boolean
  /** The other nodes already have the file, so generating a new token would be a mistake. */
  readonly exists?: boolean
}

/** Reads the token of a broker whose data directory is only a cache. @throws INVALID_CONFIG */
export function readSuppliedToken(path: string): AdminToken {
  if (path !== '' && existsSync(path)) return openAdminToken(path, { isShared: true, exists: true })
  const file = path || 'FILE'
  throw invalidConfig(
    `adminTokenFile: ${path === '' ? 'no file is set' : `${path} does not exist`}, ` +
      'and with storage the broker generates no secrets',
    'adminTokenFile',
    `run \`(umask 077; echo lla_$(openssl rand -hex 32) > ${file})\`, keep the file outside the data directory, ` +
      `and pass --admin-token-file ${file} to all brokers`,
  )
}

/** Reads or creates the file. The token itself is not kept in memory. @throws INVALID_CONFIG */
export function openAdminToken(
  path: string,
  { isShared = false, exists = false }: AdminTokenOptions = {},
): AdminToken {
  const generate = (): string => {
    if (exists) throw missingToken(path, 'another node')
    return `lla_${newSecret()}`
  }
  const replace = isShared
    ? `put a new token into ${path} on all nodes, and restart them`
    : regenerateHint(path)
  const { text, created } = secretFile('adminTokenFile', path, generate, replace)
  if (!pattern.test(text))
    throw invalidConfig(
      `adminTokenFile: ${path} does not contain a token: expected lla_ and at least 43 of A-Z a-z 0-9 - _`,
      'adminTokenFile',
      isShared ? `copy ${path} from another node` : regenerateHint(path),
    )
  const hash = hashOf(text)
  const id = `admin-${hashOf(`logloom admin token ${text}`).toString('hex').slice(0, 16)}`
  return {
    file: path,
    created,
    id,
    signingKey: adminTokenKey(text),
    matches: token => sameHash(hash, hashOf(token)),
  }
}

/**
 * Call this for a shared token that was generated during this startup, once the other nodes are known. `holders` are
 * the nodes that already had a token. If there are any, the new file is deleted.
 * @throws INVALID_CONFIG if there are holders
 */
export function reconcileNewToken(
  { file }: AdminToken,
  holders: readonly string[],
  logger: BrokerLogger,
): void {
  if (holders.length > 0) {
    unlinkSync(file)
    throw missingToken(file, `node ${holders.join(' or ')}`)
  }
  logger.warn(
    { file, hint: 'copy the file to all other nodes, and restart any that have a different token' },
    'created the admin token; other nodes will reject it until they have the file',
  )
}

function missingToken(file: string, from: string): LogloomError {
  return invalidConfig(
    `adminTokenFile: ${file} does not exist, but the other nodes of the cluster share an admin token`,
    'adminTokenFile',
    `copy it from ${from}, with mode 600`,
  )
}
