// What the settings and the origin of the data directory tell a node and its broker about a restore. The simulated
// machines call these functions too.

import type { ClusterNodeOptions } from '../cluster/cluster-node.ts'
import type { Settings } from '../core/config/settings.ts'
import type { DirectoryOrigin } from '../core/host/directory-origin.ts'

type Origin = Pick<DirectoryOrigin, 'copyId'>

/** For `ClusterNode.start`. */
export function restoreOptionsOf(
  { acceptLoss, assumeLoss }: Settings,
  { copyId }: Origin,
): Pick<ClusterNodeOptions, 'acceptLoss' | 'isRestored'> {
  return { acceptLoss, isRestored: assumeLoss || copyId !== undefined }
}

/** For `BrokerOptions.directoryCopyId`. With `storage`, the directory is only a cache. */
export function directoryCopyIdOf({ storage }: Settings, origin?: Origin): string | undefined {
  return storage === '' ? origin?.copyId : undefined
}
