// Checks segments against the nodes' racks and labels, for the placement monitor and for health. Pure.

import type { Segment } from '../../loglets/chain.ts'
import { LogletError } from '../../loglets/contract.ts'
import { type NativePlacement, nativePlacements } from '../../loglets/native/placement.ts'
import { rackExcess } from '../../loglets/native/racks.ts'
import { matchesLabel, type NodeTopology } from '../../loglets/native/topology.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { nativeLeaves } from './repair/leaves.ts'

export interface PlacementView {
  /** Where a new loglet with this spec would be placed now. @throws if no placement is possible */
  readonly place: (spec: string) => readonly string[] | undefined
  /** The rack and the labels of a node, up or not. */
  readonly topologyOf: (node: NodeId) => NodeTopology
}

/** Reports a segment that a new placement would spread over more racks. */
export function unevenRacks(view: PlacementView, segment: Segment): string | undefined {
  const excess = (leaves: readonly NativePlacement[]): number =>
    leaves.reduce(
      (sum, { servers }) => sum + rackExcess(servers.map(({ node }) => view.topologyOf(node))),
      0,
    )
  const current = excess(nativeLeaves(segment))
  const next = current === 0 ? undefined : findReplacement(view, segment)
  if (next === undefined || excess(next) >= current) return undefined
  return `segment ${segment.index} has too many replicas in one rack`
}

/** Reports a node that has lost the segment's label, if other nodes can take its place. */
export function lostLabel(view: PlacementView, segment: Segment): string | undefined {
  const [node] = unlabeledNodes(view, segment)
  if (node === undefined || findReplacement(view, segment) === undefined) return undefined
  return `${node} of segment ${segment.index} no longer has its label`
}

/** The segment's log servers, and while it is open its sequencers, that lack the label of its spec. */
export function unlabeledNodes({ topologyOf }: PlacementView, segment: Segment): readonly NodeId[] {
  const nodes = nativeLeaves(segment).flatMap(({ label, sequencer, servers }) =>
    (segment.end === undefined ? [sequencer, ...servers] : servers)
      .map(({ node }) => node)
      .filter(node => !matchesLabel(topologyOf(node), label)),
  )
  return [...new Set(nodes)].sort()
}

/** The leaves of a new loglet; undefined if it cannot be placed now, or would have fewer replicas. */
export function findReplacement(
  { place }: PlacementView,
  segment: Segment,
): readonly NativePlacement[] | undefined {
  const { spec } = segment
  const fewest = (leaves: readonly NativePlacement[]): number =>
    Math.min(...leaves.map(({ servers }) => servers.length))
  try {
    const next = nativePlacements({ spec, placement: place(spec) ?? [] })
    return next.length > 0 && fewest(next) >= fewest(nativeLeaves(segment)) ? next : undefined
  } catch (error) {
    if (error instanceof LogletError) return undefined
    throw error
  }
}
