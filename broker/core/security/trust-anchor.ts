// Reads trust anchors: a token issuer's keys and CA certificates. They are not secret, but anyone who can modify one
// can grant access. A file is therefore accepted only if it belongs to the process's user or to root and no other user
// can write it. The check follows symlinks, since containers mount files as chains of links; the operator must protect
// the links and directories.

import { LogloomError } from '../../../wire/errors.ts'
import { readOwnedFile } from './file-owner.ts'

const writableForOthers = 0o022

/** Returns the file's content. @throws INVALID_CONFIG for an unsafe owner or mode; otherwise the system error */
export function readTrustAnchor(path: string): string {
  const { text, mode, foreign } = readOwnedFile(path)
  if (foreign !== undefined)
    throw new LogloomError('INVALID_CONFIG', foreign.message, {}, { hint: foreign.hint })
  // Windows has no file modes to check.
  if ((mode & writableForOthers) !== 0 && process.platform !== 'win32')
    throw new LogloomError(
      'INVALID_CONFIG',
      `${path} has mode ${mode.toString(8)}, so other users can change which keys this process trusts`,
      {},
      {
        hint: `chmod go-w ${path}, after checking its content: another user may have changed it`,
      },
    )
  return text
}

/**
 * Checks the owner and mode at startup. A missing or unreadable file is reported only when it is needed, since it may
 * appear later.
 * @throws INVALID_CONFIG
 */
export function checkTrustAnchor(setting: string, path: string): void {
  try {
    readTrustAnchor(path)
  } catch (error) {
    if (!(error instanceof LogloomError)) return
    throw new LogloomError(
      'INVALID_CONFIG',
      `${setting}: ${error.message}`,
      { key: setting },
      { cause: error, hint: error.hint },
    )
  }
}
