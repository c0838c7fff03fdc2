// Sets up authentication from the settings: the admin token, the signing key for scoped tokens and the certificate. The
// files are read before a node joins its cluster, so that a misconfigured node does not disturb the others.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { invalidConfig } from '../config/setting-value.ts'
import type { Settings } from '../config/settings.ts'
import type { BrokerLogger } from '../host/logger.ts'
import { type AdminToken, openAdminToken, readSuppliedToken } from './admin-token.ts'
import { Certificate } from './certificate.ts'
import {
  clusterTokenKey,
  deleteFormerKeys,
  formerTokenKey,
  keepFormerKeys,
  mintedTokenLifetimeMsMax,
  ScopedTokens,
  standaloneTokenKey,
} from './scoped-tokens.ts'
import { checkTrustAnchor } from './trust-anchor.ts'

/** The cluster's shared secrets, from which the token signing keys are derived. */
export interface ClusterSecrets {
  readonly clusterId: string
  readonly clusterSecret: string
  readonly otherClusterSecret?: string
}

export interface SecretsOptions {
  readonly settings: Settings
  readonly cluster: ClusterSecrets | undefined
  /** The data directory; undefined for an in-memory broker. */
  readonly directory: string | undefined
  /** Whether this is the first start of a node that joins a cluster. */
  readonly isJoining?: boolean
  /** When the log left a bucket, if it did. The tokens that its brokers have minted stay valid. */
  readonly leftBucketAt?: number | undefined
  /** The cluster secret of those brokers. */
  readonly formerClusterSecret?: string | undefined
  readonly clock: Clock
  readonly logger: BrokerLogger
}

/** The contents of the secret files. */
export interface Secrets {
  /** Undefined while authentication is off. */
  readonly adminToken: AdminToken | undefined
  readonly scopedTokens: ScopedTokens
}

/** Creates missing files, except with `storage`. @throws INVALID_CONFIG */
export function openSecrets(options: SecretsOptions): Secrets {
  const { settings } = options
  const isRequired = settings.authentication === 'required'
  if (isRequired && settings.jwtJwksFile !== '')
    checkTrustAnchor('jwtJwksFile', settings.jwtJwksFile)
  const admin = isRequired ? adminToken(options) : undefined
  return { adminToken: admin, scopedTokens: scopedTokens(admin, options) }
}

/** Reads the files that {@link openSecrets} would read, and creates none. @throws INVALID_CONFIG */
export function checkSecrets(options: SecretsOptions): void {
  const { settings, directory, isJoining } = options
  const { authentication, adminTokenFile, jwtJwksFile, storage, tokenKeyFile } = settings
  if (authentication !== 'required') return
  if (jwtJwksFile !== '') checkTrustAnchor('jwtJwksFile', jwtJwksFile)
  const file = adminTokenPath(options)
  const mayCreate = storage === '' && file !== undefined && !(isJoining && adminTokenFile !== '')
  if (!mayCreate || existsSync(file)) adminToken(options)
  formerTokenKey(directory, tokenKeyFile)
}

/** Undefined without TLS. @throws INVALID_CONFIG */
export function openCertificate(settings: Settings, logger: BrokerLogger): Certificate | undefined {
  const { tlsCertFile: certFile, tlsKeyFile: keyFile, tlsReloadIntervalMs } = settings
  if (certFile === '') return undefined
  const files = { certSetting: 'tlsCertFile', certFile, keyFile }
  return Certificate.open('clients', files, tlsReloadIntervalMs, logger)
}

function adminTokenPath({ settings, directory }: SecretsOptions): string | undefined {
  return settings.adminTokenFile || (directory && join(directory, 'admin.token'))
}

function adminToken(options: SecretsOptions): AdminToken {
  const { settings, cluster, isJoining = false, logger } = options
  if (settings.storage !== '') return readSuppliedToken(settings.adminTokenFile)
  const file = adminTokenPath(options)
  if (file === undefined)
    throw invalidConfig(
      'authentication=required needs adminTokenFile: an in-memory broker has no data directory for the token',
      'adminTokenFile',
      "add --admin-token-file admin.token, or for startBroker adminTokenFile: 'admin.token'; " +
        'the broker creates that file, and clients connect with the token in it',
    )
  // Without the setting, each node has a token of its own.
  const isShared = cluster !== undefined && settings.adminTokenFile !== ''
  const token = openAdminToken(file, { isShared, exists: isShared && isJoining })
  // A shared token is checked later, in reconcileNewToken.
  if (token.created && !isShared) logger.info({ file }, 'created the admin token file')
  return token
}

function scopedTokens(admin: AdminToken | undefined, options: SecretsOptions): ScopedTokens {
  if (admin === undefined) return new ScopedTokens(new Uint8Array(32))
  const { settings, cluster, directory } = options
  const { clusterSecret = '', otherClusterSecret = '', clusterId = '' } = cluster ?? {}
  const secrets = [clusterSecret, otherClusterSecret].filter(secret => secret !== '')
  const [key = standaloneTokenKey(directory), ...others] = [
    ...secrets.map(secret => clusterTokenKey(secret, clusterId)),
    // A single broker signs with this key. Its tokens stay valid when it gets a cluster secret.
    ...(settings.storage === '' ? [] : [admin.signingKey]),
  ]
  const former = formerTokenKey(cluster && directory, settings.tokenKeyFile)
  const tokens = new ScopedTokens(key, ...others, ...(former ? [former] : []))
  const isOtherKey = former !== undefined && Buffer.compare(former, key) !== 0
  acceptBucketKeys(tokens, admin, isOtherKey ? former : undefined, options)
  return tokens
}

/** Accepts the keys of the former bucket's brokers until the last token that they can have minted has expired. */
function acceptBucketKeys(
  tokens: ScopedTokens,
  admin: AdminToken,
  tokenKey: Uint8Array | undefined,
  { settings, directory, clock, leftBucketAt, formerClusterSecret: secret }: SecretsOptions,
): void {
  if (leftBucketAt === undefined || directory === undefined) return
  const until = leftBucketAt + mintedTokenLifetimeMsMax
  if (clock.wall() >= until) {
    deleteFormerKeys(directory)
    return
  }
  const given = secret === undefined ? [] : [clusterTokenKey(secret, settings.clusterId)]
  if (tokenKey !== undefined && settings.fromStorage !== '') given.push(tokenKey)
  // The admin token's key is not stored, so that replacing the token still invalidates it.
  for (const key of [admin.signingKey, ...keepFormerKeys(directory, given)])
    tokens.accept(key, until)
}
