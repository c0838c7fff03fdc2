// Finds the nodes on either side of a partial partition: two nodes that cannot reach each other, while the others reach
// both. A stripe whose sequencer is on one of them is unavailable to the other, which would replace the segment, and
// the two would keep doing so in turn. Only a hint, like the membership view that it is based on.

import type { NodeId } from '../../loglets/ports/net.ts'

export interface Connectivity {
  readonly node: NodeId
  /** The nodes that it is connected to, and itself. Absent up to release 0.4.0. */
  readonly reaches?: readonly NodeId[]
}

/** Views also differ while a node starts or fails, until all have noticed. */
const persistentMs = 3000

export class PartialPartition {
  private since = new Map<NodeId, number>()
  private now = 0

  /** Takes the latest reports of the live nodes, and the time by the monotonic clock. */
  observe(members: readonly Connectivity[], now: number): void {
    this.now = now
    this.since = new Map(partitioned(members).map(node => [node, this.since.get(node) ?? now]))
  }

  affects(node: NodeId): boolean {
    return this.now - (this.since.get(node) ?? this.now) >= persistentMs
  }
}

/** The members that do not reach a node that at least half of them reach. */
function partitioned(members: readonly Connectivity[]): readonly NodeId[] {
  const counts = new Map<NodeId, number>()
  for (const { reaches = [] } of members)
    for (const node of reaches) counts.set(node, (counts.get(node) ?? 0) + 1)
  const live = [...counts].flatMap(([node, count]) => (2 * count >= members.length ? [node] : []))
  return members
    .filter(({ reaches }) => reaches !== undefined && live.some(node => !reaches.includes(node)))
    .map(({ node }) => node)
}
