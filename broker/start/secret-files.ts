// The secrets that a standalone broker keeps in its data directory, and that a broker with `storage` is given as files.
// A log keeps them when it moves in either direction.

import { existsSync, renameSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import type { Settings } from '../core/config/settings.ts'
import type { BrokerLogger } from '../core/host/logger.ts'
import { readOptional } from '../core/host/small-files.ts'
import { secretFile } from '../core/security/secret-file.ts'

const tokenSecrets = [
  ['adminTokenFile', 'admin.token', 'the admin token'],
  ['tokenKeyFile', 'token.key', 'the key of the tokens that were minted so far'],
] as const
const proofKey = ['proofKeyFile', 'proof.key', 'the signing key of verifiable topics'] as const

/** It does not contain the secret. */
export interface SecretFile {
  readonly setting: 'adminTokenFile' | 'tokenKeyFile' | 'proofKeyFile'
  readonly purpose: string
  /** Its path in the data directory, and whether it exists there. */
  readonly localPath: string
  readonly isLocal: boolean
  /** The file of the setting: `inside` the data directory, or outside with the `same` or an `other` secret. */
  readonly supplied: 'none' | 'missing' | 'inside' | 'same' | 'other'
}

/** Lists the secrets that these settings use. */
export function compareSecretFiles(settings: Settings, directory: string): readonly SecretFile[] {
  const secrets = [...(settings.authentication === 'required' ? tokenSecrets : []), proofKey]
  return secrets.map(([setting, name, purpose]) => {
    const [localPath, file] = [join(directory, name), settings[setting]]
    const isLocal = existsSync(localPath)
    const compare = (): SecretFile['supplied'] => {
      if (file === '') return 'none'
      if (!existsSync(file)) return 'missing'
      if (!relative(directory, resolve(file)).startsWith('..')) return 'inside'
      return isLocal && readSecret(file) === readSecret(localPath) ? 'same' : 'other'
    }
    return { setting, purpose, localPath, isLocal, supplied: compare() }
  })
}

/** Renames the secrets that differ from the supplied ones. Call it only on a directory that has served no log. */
export function renameStraySecrets(
  settings: Settings,
  directory: string,
  logger: BrokerLogger,
): void {
  for (const { setting, purpose, localPath, isLocal, supplied } of compareSecretFiles(
    settings,
    directory,
  )) {
    if (!isLocal || supplied === 'none' || supplied === 'missing') continue
    if (readSecret(localPath) === readSecret(settings[setting])) continue
    const file = `${localPath}.replaced`
    renameSync(localPath, file)
    logger.warn({ file }, `renamed a file in the data directory that differs from ${purpose}`)
  }
}

/** Copies the supplied secrets into the directory, so that later starts need no flags for them. It replaces none. */
export function keepSecretFiles(settings: Settings, directory: string, logger: BrokerLogger): void {
  for (const { setting, purpose, localPath: file, supplied } of compareSecretFiles(
    settings,
    directory,
  )) {
    if (supplied === 'none' || supplied === 'missing') continue
    const secret = readSecret(settings[setting])
    if (!existsSync(file)) {
      secretFile(setting, file, () => secret)
      logger.info({ file }, `copied ${purpose} into the data directory`)
    } else if (setting !== 'tokenKeyFile' && readSecret(file) !== secret) {
      // A second token key needs no warning, because open-security.ts stores it.
      const hint = `keep ${setting} set, or replace that file with ${settings[setting]}`
      logger.warn({ file, hint }, `the data directory has a file that differs from ${purpose}`)
    }
  }
}

function readSecret(file: string): string {
  return readOptional(file)?.trim() ?? ''
}
