// Stores each secret in its own file, created with mode 0600. A file is rejected if another user owns it or could have
// read or written it.

import { randomBytes } from 'node:crypto'
import {
  closeSync,
  existsSync,
  fsyncSync,
  linkSync,
  openSync,
  unlinkSync,
  writeSync,
} from 'node:fs'
import { dirname } from 'node:path'
import { syncDirectoryBlocking } from '../../../loglets/ports/node-sync.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { invalidConfig } from '../config/setting-value.ts'
import { readOwnedFile } from './file-owner.ts'

/** The default hint for an unusable secret. Most secrets are regenerated at startup. */
export const regenerateHint = (path: string): string =>
  `delete ${path} and restart to generate a new one`

/**
 * Reads a secret from a file, creating the file with the result of `generate` if it is missing. `replace` is the hint
 * for replacing the secret.
 * @throws INVALID_CONFIG if the file is accessible to or owned by another user, or cannot be read or created; the
 * message never includes the secret
 */
export function secretFile(
  setting: string,
  path: string,
  generate: () => string,
  replace = regenerateHint(path),
): { readonly text: string; readonly created: boolean } {
  try {
    const generated = create(path, generate)
    if (generated !== undefined) return { text: generated, created: true }
    const { text, mode, owner, foreign } = readOwnedFile(path)
    if (foreign !== undefined)
      throw invalidConfig(`${setting}: ${foreign.message}`, setting, foreign.hint)
    // Windows has no file modes to check.
    if ((mode & forbiddenModeBits(owner)) !== 0 && process.platform !== 'win32')
      throw invalidConfig(
        `${setting}: ${path} has mode ${mode.toString(8)}, so other users can read or modify it`,
        setting,
        `chmod 600 ${path}; if another user may have read it, ${replace}`,
      )
    return { text: text.trim(), created: false }
  } catch (error) {
    if (error instanceof LogloomError) throw error
    throw new LogloomError(
      'INVALID_CONFIG',
      `${setting}: cannot use ${path}: ${(error as Error).message}`,
      { key: setting },
      { cause: error, hint: `make ${path} readable by the user that runs the broker` },
    )
  }
}

/**
 * The mode bits that must not be set on a secret file. A root-owned file may be group-readable if the broker runs as
 * another user, which could not read it otherwise. Kubernetes mounts secrets this way, with the pod's group, and
 * PostgreSQL has the same rule for its keys.
 */
export function forbiddenModeBits(owner: number, user = process.geteuid?.()): number {
  return owner === 0 && user !== 0 ? 0o037 : 0o077
}

/**
 * Returns the content written, or undefined if the file already existed. Creation is atomic: if several processes start
 * at once, exactly one creates the file.
 */
function create(path: string, generate: () => string): string | undefined {
  if (existsSync(path)) return undefined
  const text = generate()
  const temporary = `${path}.${process.pid}.${randomBytes(4).toString('hex')}`
  const file = openSync(temporary, 'wx', 0o600)
  try {
    writeSync(file, `${text}\n`)
    fsyncSync(file)
    linkSync(temporary, path)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return undefined
    throw error
  } finally {
    closeSync(file)
    unlinkSync(temporary)
  }
  syncDirectoryBlocking(dirname(path))
  return text
}
