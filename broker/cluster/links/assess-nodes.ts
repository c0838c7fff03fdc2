// Decides from the link matrix which nodes are at fault (docs/design/network.md). Pure.
//
// A bad link does not say which of its ends is to blame. A node is *viable* if it belongs to a majority whose nodes all
// have good links to each other, and the others are at fault. Every broker appends through every sequencer, so only a
// node with good links to all viable nodes is healthy.
//
//   n1 ── n2    n3        n3 is isolated, or slow if its links are only slow
//   n1 ── n2 ── n3        all are viable; n1 and n3 are partitioned, and the sequencers go to n2
//
// A node that returns gets its links back one at a time, which looks like the second case. So until it has been viable
// for a while, its bad links count only against itself.

import type { NodeId } from '../../../loglets/ports/net.ts'
import type { NodeCondition } from '../../../wire/responses/links.ts'

export interface LinkMatrix {
  /** The nodes that are known to run, sorted. */
  readonly nodes: readonly NodeId[]
  /** Symmetric. A link that works in only one direction is broken. */
  readonly quality: (a: NodeId, b: NodeId) => 'good' | 'slow' | 'broken'
}

export interface Assessment {
  /** Without a majority, the largest connected groups take its place. */
  readonly hasMajority: boolean
  readonly viable: readonly NodeId[]
  readonly conditions: ReadonlyMap<NodeId, NodeCondition>
}

type IsLinked = (a: NodeId, b: NodeId) => boolean

export function assessNodes(
  { nodes, quality }: LinkMatrix,
  quorum: number,
  returning: ReadonlySet<NodeId>,
): Assessment {
  const isConnected: IsLinked = (a, b) => a === b || quality(a, b) !== 'broken'
  const isFast: IsLinked = (a, b) => a === b || quality(a, b) === 'good'
  const groups = findCliques(nodes, isConnected)
  const size = Math.min(quorum, groups[0]?.length ?? 0)
  const connected = nodes.filter(isInGroup(groups, size))
  const fast = connected.filter(isInGroup(findCliques(connected, isFast), size))
  // If each majority has a slow link, no choice avoids them.
  const [viable, isGood] = fast.length > 0 ? [fast, isFast] : [connected, isConnected]
  const settled = viable.filter(node => !returning.has(node))
  const established = settled.length > 0 ? settled : viable
  const central = established.filter(a => established.every(b => isGood(a, b)))
  const healthy = central.length > 0 ? central : (findCliques(established, isGood)[0] ?? [])

  const assess = (node: NodeId): NodeCondition => {
    if (healthy.includes(node)) return 'healthy'
    if (!connected.includes(node) || !healthy.every(other => isConnected(node, other)))
      return 'isolated'
    if (!viable.includes(node) || !healthy.every(other => isGood(node, other))) return 'slow'
    return viable.every(other => isGood(node, other)) ? 'healthy' : 'partitioned'
  }
  const conditions = new Map(nodes.map(node => [node, assess(node)]))
  return { hasMajority: size === quorum, viable, conditions }
}

function isInGroup(
  groups: readonly (readonly NodeId[])[],
  sizeMin: number,
): (node: NodeId) => boolean {
  const members = new Set(groups.filter(({ length }) => length >= sizeMin).flat())
  return node => members.has(node)
}

/**
 * Groups of nodes that are all linked to each other, the largest first, with at least one for each node. The search is
 * greedy, so with more than five nodes and many bad links it may miss a node's largest group.
 */
function findCliques(nodes: readonly NodeId[], isLinked: IsLinked): readonly (readonly NodeId[])[] {
  const unlinked = new Map(nodes.map(a => [a, nodes.filter(b => !isLinked(a, b))]))
  // A node that is linked to all others is in each of the groups.
  const affected = nodes.filter(node => unlinked.get(node)?.length !== 0)
  const cliqueWith = (node: NodeId): readonly NodeId[] => {
    const group = new Set(nodes.filter(other => isLinked(node, other)))
    for (;;) {
      const members = [...group]
      const missing = members.map(a => unlinked.get(a)?.filter(b => group.has(b)).length ?? 0)
      const most = Math.max(...missing)
      if (most === 0) return members
      group.delete(members[missing.lastIndexOf(most)] as NodeId)
    }
  }
  return affected.length === 0
    ? [nodes]
    : affected.map(cliqueWith).sort((a, b) => b.length - a.length)
}
