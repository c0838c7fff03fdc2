// Checks the owner of files that contain secrets or trusted keys. An owner can read and replace a file regardless of
// its mode, so these files must belong to the process's user or to root, which has access anyway (as in sshd). File
// modes are checked elsewhere.

import { closeSync, fstatSync, openSync, readFileSync } from 'node:fs'
import { decodeLeniently } from '../../../wire/text/text-input.ts'

export interface OwnedFile {
  readonly text: string
  /** Permission bits. */
  readonly mode: number
  readonly owner: number
  /** Why the file must not be used; absent if it may be used. */
  readonly foreign?: ForeignOwner
}

export interface ForeignOwner {
  readonly message: string
  readonly hint: string
}

/**
 * Reads content, mode and owner through one descriptor, so they match even if the file is being replaced.
 * @throws the system error
 */
export function readOwnedFile(path: string): OwnedFile {
  const file = openSync(path, 'r')
  try {
    const { mode, uid } = fstatSync(file)
    const foreign = foreignOwner(path, uid)
    return {
      // A file owned by another user is not read.
      text: foreign === undefined ? decodeLeniently(readFileSync(file), path) : '',
      mode: mode & 0o777,
      owner: uid,
      ...(foreign === undefined ? {} : { foreign }),
    }
  } finally {
    closeSync(file)
  }
}

/** Returns undefined if a process running as `user` can trust a file of `owner`, or if the platform has no user IDs. */
export function foreignOwner(
  path: string,
  owner: number,
  user = process.geteuid?.(),
): ForeignOwner | undefined {
  if (user === undefined || owner === user || owner === 0) return undefined
  return {
    message: `${path} is owned by user ${owner}, who can read and replace it; this process runs as user ${user}`,
    hint:
      `chown ${user} ${path}, or run this process as user ${owner}; ` +
      `if you do not trust user ${owner}, replace the file's content`,
  }
}
