// The data directory of a broker with `storage`. It is a cache of one log and not tied to a node, so it may be empty,
// stale or a copy. The metastore checks that it is the same log (`seen.json` in backend-metastore.ts).

import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { nodeDisk } from '../../loglets/ports/node-disk.ts'
import type { Settings } from '../core/config/settings.ts'
import type { DataDirectory } from '../core/host/data-directory.ts'

/** Records the bucket in the directory, and makes a copy usable like its original. */
export async function claimAsCache(
  directory: DataDirectory,
  { clusterId, storage }: Pick<Settings, 'clusterId' | 'storage'>,
): Promise<void> {
  const { path, origin } = directory
  if (directory.storage !== storage)
    directory.joinCluster({ clusterId, nodeId: undefined, storage })
  if (!origin.isCopy) return
  const local = new FileMetaStore({ disk: nodeDisk(path), dir: 'metastore' })
  // The original may still be creating the loglets in these notes.
  for (const { id } of await local.notes.list()) await local.notes.delete(id)
  origin.claim(false, { isCache: true })
}
