// Decides from the link matrix which nodes are at fault (docs/internals/design/network.md). Pure.
//
// A bad link does not say which of its ends is to blame. A node is *viable* if it and a majority of the log servers all
// have good links to each other, and the other nodes are at fault. Every broker appends through every sequencer, so
// only a node with good links to all viable nodes is healthy.
//
//   n1 ── n2    n3        n3 is isolated, or slow if its links are only slow
//   n1 ── n2 ── n3        all are viable; n1 and n3 are partitioned, and the sequencers go to n2
//
// A node that returns gets its links back one at a time, which looks like the second case. So until it has been viable
// for a while, its bad links count only against itself.

import { majority } from '../../../loglets/majority.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { NodeCondition } from '../../../wire/responses/links.ts'

export interface LinkMatrix {
  /** The nodes that are known to run, sorted. */
  readonly nodes: readonly NodeId[]
  /** Symmetric. A link that works in only one direction is broken. */
  readonly quality: (a: NodeId, b: NodeId) => 'good' | 'slow' | 'broken'
  readonly canSend: (from: NodeId, to: NodeId) => boolean
}

export interface Assessment {
  /** Empty if no majority is connected. */
  readonly viable: readonly NodeId[]
  readonly conditions: ReadonlyMap<NodeId, NodeCondition>
}

type IsLinked = (a: NodeId, b: NodeId) => boolean

/** `servers` includes those that are down. */
export function assessNodes(
  matrix: LinkMatrix,
  servers: readonly NodeId[],
  returning: ReadonlySet<NodeId>,
): Assessment {
  const { nodes, quality } = matrix
  const isConnected: IsLinked = (a, b) => a === b || quality(a, b) !== 'broken'
  const isFast: IsLinked = (a, b) => a === b || quality(a, b) === 'good'
  const connected = findViable(nodes, servers, returning, isConnected)
  if (connected.length === 0) return assessMinority(matrix)
  const fast = findViable(connected, servers, returning, isFast)
  // If each majority has a slow link, no choice avoids them.
  const [viable, isGood] = fast.length > 0 ? [fast, isFast] : [connected, isConnected]
  const settled = viable.filter(node => !returning.has(node))
  const established = settled.length > 0 ? settled : viable
  const isCentral = (a: NodeId): boolean => established.every(b => isGood(a, b))
  // A returning node that reaches all established ones is better than a guess at which of those is at fault.
  const central = (established.some(isCentral) ? established : viable).filter(isCentral)
  const healthy = findClique(central.length > 0 ? central : established, isGood)

  const assess = (node: NodeId): NodeCondition => {
    if (healthy.includes(node)) return 'healthy'
    if (!connected.includes(node) || !healthy.every(other => isConnected(node, other))) {
      return 'isolated'
    }
    if (!viable.includes(node) || !healthy.every(other => isGood(node, other))) return 'slow'
    return viable.every(other => isGood(node, other)) ? 'healthy' : 'partitioned'
  }
  return { viable, conditions: new Map(nodes.map(node => [node, assess(node)])) }
}

/** A node may still reach a quorum over one-way links, so those that can send to the most others are preferred. */
function assessMinority({ nodes, canSend }: LinkMatrix): Assessment {
  const counts = nodes.map(a => nodes.filter(b => a !== b && canSend(a, b)).length)
  const most = Math.max(...counts)
  return {
    viable: [],
    conditions: new Map(
      nodes.map((node, i) => [node, counts[i] === most ? 'healthy' : 'partitioned']),
    ),
  }
}

/** The nodes that are linked to a majority of the servers, which are all linked to each other. */
function findViable(
  nodes: readonly NodeId[],
  servers: readonly NodeId[],
  returning: ReadonlySet<NodeId>,
  isLinked: IsLinked,
): readonly NodeId[] {
  const running = nodes.filter(node => servers.includes(node))
  const quorum = majority(servers.length)
  // This group usually decides, and the links of returning nodes cannot mislead the search for it.
  const settled = findClique(
    running.filter(node => !returning.has(node)),
    isLinked,
  )
  return nodes.filter(node => {
    const linkedIn = (group: readonly NodeId[]): readonly NodeId[] =>
      group.filter(other => isLinked(node, other))
    return (
      linkedIn(settled).length >= quorum || findClique(linkedIn(running), isLinked).length >= quorum
    )
  })
}

/**
 * A large group of nodes that are all linked to each other. It drops the node that lacks the most links until none is
 * lacking, so with more than five nodes and many bad links it may miss the largest group.
 */
function findClique(nodes: readonly NodeId[], isLinked: IsLinked): readonly NodeId[] {
  const lacking = new Map(nodes.map(a => [a, new Set(nodes.filter(b => !isLinked(a, b)))]))
  for (;;) {
    const most = Math.max(1, ...[...lacking.values()].map(({ size }) => size))
    const [worst] = [...lacking].findLast(([, { size }]) => size === most) ?? []
    if (worst === undefined) return [...lacking.keys()]
    lacking.delete(worst)
    for (const others of lacking.values()) others.delete(worst)
  }
}
