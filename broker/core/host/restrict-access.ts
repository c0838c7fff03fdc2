// Takes other users' access away from what an earlier release, or a copy, has left in a data or log directory.
//
// The directory itself may be a mount point or hold the user's own files, so only the broker's entries are changed.
// The owner and the group keep their access.

import type { Stats } from 'node:fs'
import { chmod, lstat, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import type { BrokerLogger } from './logger.ts'

const othersBits = 0o007
const filesConcurrency = 4
const ownNames = new Set([
  'loglets',
  'metastore',
  'state',
  'key-index',
  'VERSION',
  'ORIGIN',
  'RESERVE',
  'created-here',
  'former-bucket',
  ...['cluster', 'origin', 'clock', 'log-dir', 'log-dirs'].map(name => `${name}.json`),
])
/** Selects the entries that the broker creates, by folder. `cache` may also be the name of a user's folder. */
const ownEntries: Record<string, (name: string) => boolean> = {
  '.': name => ownNames.has(name),
  cache: name => /^[0-9a-f]{16}$/.test(name),
}

/** Never rejects: what cannot be changed, such as another owner's files, is logged. */
export async function restrictAccess(root: string, logger: BrokerLogger): Promise<void> {
  // Windows has no such bits, and reports them all as set.
  if (process.platform === 'win32') return
  let failure: NodeJS.ErrnoException | undefined
  const note = (error: NodeJS.ErrnoException): undefined => {
    if (error.code !== 'ENOENT' && error.code !== 'ENOTDIR') failure ??= error
    return undefined
  }
  const namesIn = async (path: string): Promise<readonly string[]> =>
    (await readdir(path).catch(note)) ?? []
  // The content of a private directory is out of reach, so later starts visit only the top.
  const restrict = async (
    path: string,
    inspect: (path: string) => Promise<Stats>,
  ): Promise<void> => {
    const found = await inspect(path).catch(note)
    if (found === undefined || found.isSymbolicLink() || (found.mode & othersBits) === 0) return
    await chmod(path, found.mode & 0o7777 & ~othersBits).catch(note)
    if (!found.isDirectory()) return
    await forEachConcurrentDrained(await namesIn(path), filesConcurrency, name =>
      restrict(join(path, name), lstat),
    )
  }
  for (const [folder, isOwn] of Object.entries(ownEntries)) {
    for (const name of await namesIn(join(root, folder))) {
      // An operator may have moved a folder to another disk, and linked it.
      if (isOwn(name)) await restrict(join(root, folder, name), stat)
    }
  }
  if (failure === undefined) return
  logger.warn(
    { path: failure.path, hint: `as its owner, run \`chmod o-rwx ${root}\`` },
    `other users of this machine may be able to read the log: ${failure.message}`,
  )
}
