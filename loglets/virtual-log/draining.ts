// The nodes that are being decommissioned (docs/internals/design/log.md). The list is part of the chain, so once a node
// is on it, no compare-and-set can add a loglet on that node, however stale the view of the broker that placed it.

import type { Chain, Segment } from '../chain.ts'
import { LogletUnavailableError } from '../contract.ts'
import { nativePlacements } from '../native/placement.ts'
import type { NodeId } from '../ports/net.ts'

/** Whether the node has a replica of the segment, or orders its appends. */
export function usesNode(segment: Segment, node: NodeId): boolean {
  return nativePlacements(segment).some(
    ({ sequencer, servers }) =>
      servers.some(server => server.node === node) ||
      (segment.end === undefined && sequencer.node === node),
  )
}

/** Returns the same chain if the list is unchanged. */
export function withDraining(chain: Chain, nodes: readonly NodeId[]): Chain {
  const { draining = [], ...rest } = chain
  if (draining.join() === nodes.join()) return chain
  return { ...rest, version: chain.version + 1, ...(nodes.length > 0 && { draining: nodes }) }
}

/** The error for a change that adds a loglet on a draining node. A retry places the loglet elsewhere. */
export function findDrainingPlacement(
  { draining, segments }: Chain,
  next: Chain,
): LogletUnavailableError | undefined {
  if (draining === undefined) return undefined
  const known = new Set(segments.map(({ id }) => id))
  const added = next.segments.filter(({ id }) => !known.has(id))
  const node = draining.find(each => added.some(segment => usesNode(segment, each)))
  if (node === undefined) return undefined
  return new LogletUnavailableError(`the new loglet is on node ${node}, which is being drained`)
}
