// Applies the check of losses.ts to some log directories of this node.

import { readReplicaDirs } from '../../../loglets/native/replica-metadata.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import type { SegmentLoss } from '../../../wire/responses/log.ts'
import type { ClusterNode } from '../cluster-node.ts'
import { findLosses } from './losses.ts'

/** What the log loses without the directories with these ids. `disk` is the data directory. */
export async function findLogDirLosses(
  cluster: ClusterNode,
  disk: Disk,
  ids: readonly string[],
): Promise<readonly SegmentLoss[]> {
  const { replication } = cluster
  const surveyed = await replication.survey()
  const dirs = await readReplicaDirs(disk)
  const leaves = surveyed.filter(({ id }) => ids.includes(dirs.get(id) ?? ''))
  const { view } = cluster.membership
  return findLosses({ ...view, leaves }, cluster.self)
}
