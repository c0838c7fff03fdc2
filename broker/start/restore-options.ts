// What the settings and the origin of the data directory tell a node and its broker about a restore. The simulated
// machines call these functions too.

import type { RestoreOptions } from '../cluster/restore/restore-record.ts'
import type { Settings } from '../core/config/settings.ts'
import type { DirectoryOrigin } from '../core/host/directory-origin.ts'

type Origin = Pick<DirectoryOrigin, 'copyId'>

/** For `ClusterNode.start`. */
export function restoreOptionsOf(
  { acceptLoss, assumeLoss, storage }: Settings,
  { copyId }: Origin,
): RestoreOptions {
  // With `storage`, a node has neither a vote nor replicas.
  return storage === '' ? { acceptLoss, assumeLoss, copyId } : { acceptLoss }
}

/** For `BrokerOptions.directoryCopyId`. With `storage`, the directory is only a cache. */
export function directoryCopyIdOf({ storage }: Settings, origin?: Origin): string | undefined {
  return storage === '' ? origin?.copyId : undefined
}
