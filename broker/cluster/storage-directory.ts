// The data directory of a broker with `storage`. It is a cache of one log and not tied to a node, so it may be empty,
// stale or a copy. The metastore checks that it is the same log (`seen.json` in backend-metastore.ts).

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { DataDirectory } from '../host/data-directory.ts'
import { seenBackendMetaStore } from './metastore-kind.ts'
import { ownChainOf } from './standalone-log.ts'

/** Makes a copy usable like its original. @throws DATA_DIR_FOREIGN if it holds another deployment's data */
export async function claimAsCache(directory: DataDirectory): Promise<void> {
  const { path, origin } = directory
  const disk = nodeDisk(path)
  const local = new FileMetaStore({ disk, dir: 'metastore' })
  const hasUnknownState =
    existsSync(join(path, 'state/store')) && (await seenBackendMetaStore(disk)) === undefined
  if (hasUnknownState || (await ownChainOf(local)) !== undefined)
    throw new LogloomError(
      'DATA_DIR_FOREIGN',
      `${path} holds a log that is not in a bucket; nothing in it was changed`,
      { path },
      { hint: 'start that log without --storage, or choose another --data' },
    )
  if (!origin.isCopy) return
  // The original may still be creating the loglets in these notes.
  for (const { id } of await local.notes.list()) await local.notes.delete(id)
  origin.claim(false, { isCache: true })
}
