// Chooses the node for a task that one node runs for the whole cluster. Pure.
//
// A node with a hung or full disk still sends heartbeats, but cannot write to the metastore, because its own vote is on
// that disk. The choice is only a hint: nodes with different views may choose differently for a moment.

import { isUnusable, preferHealthyDisks } from '../../loglets/native/faulty-disks.ts'
import { type ClusterMember, preferHealthy } from '../../loglets/native/native-provider.ts'
import type { NodeId } from '../../loglets/ports/net.ts'

/** The first candidate by name among those with a usable disk, the best links and the best disks, in that order. */
export function chooseLeader(candidates: readonly ClusterMember[]): NodeId | undefined {
  const usable = candidates.filter(({ disk }) => !isUnusable(disk))
  const best = preferHealthyDisks(preferHealthy(usable.length > 0 ? usable : candidates))
  return best.map(({ node }) => node).sort()[0]
}
