// Compares segments with the placement that they would get now, for the placement monitor and for health. Pure.

import type { Segment } from '../../loglets/chain.ts'
import { LogletError } from '../../loglets/contract.ts'
import { type ClusterMember, preferHealthy } from '../../loglets/native/native-provider.ts'
import { type NativePlacement, nativePlacements } from '../../loglets/native/placement.ts'
import { rackExcess } from '../../loglets/native/racks.ts'
import { matchesLabel, type NodeTopology } from '../../loglets/native/topology.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { serversOf } from '../../loglets/registry.ts'
import { parseSpec } from '../../loglets/spec.ts'
import { nodeConditions } from '../../wire/responses/links.ts'
import { nativeLeaves } from './repair/leaves.ts'

export interface PlacementView {
  /** Where a new loglet with this spec would be placed now. @throws if no placement is possible */
  readonly place: (spec: string) => readonly string[] | undefined
  /** The rack and the labels of a node, up or not. */
  readonly topologyOf: (node: NodeId) => NodeTopology
  /** The nodes that are up. */
  readonly members: () => readonly ClusterMember[]
}

type LiveView = Pick<PlacementView, 'place' | 'members'>

/** The replica count of each leaf of a new loglet with the segment's spec; empty if it cannot be placed now. */
export function possibleServers(
  place: PlacementView['place'],
  segment: Segment,
): readonly number[] {
  return placeAgain(place, segment).map(({ servers }) => servers.length)
}

/** Reports a striped segment from before the feature level of stripe units, on which small writes conflict. */
export function shortStripeUnits(view: LiveView, segment: Segment): string | undefined {
  const [leaf, other] = nativeLeaves(segment)
  if (other === undefined || leaf?.stripeUnit !== 1) return undefined
  const { stripeUnit = 1 } = placeAgain(view.place, segment)[0] ?? {}
  return stripeUnit > 1 ? `segment ${segment.index} has the stripes of an older release` : undefined
}

/** The number of live servers in each leaf of a new loglet. An isolated one counts only if the segment has it. */
export function possibleLiveServers(view: LiveView, segment: Segment): readonly number[] {
  const placed = serverNodes(nativeLeaves(segment))
  const counted = view
    .members()
    .filter(member => !isIsolated(member) || placed.includes(member.node))
  return countServers(placeAgain(view.place, segment), counted)
}

/** The live servers that a new placement would add, and that have a higher penalty than others. */
export function addedPenalizedServers(view: LiveView, segment: Segment): readonly ClusterMember[] {
  const servers = view.members().filter(({ store }) => store !== undefined)
  const healthy = preferHealthy(servers)
  const placed = serverNodes(nativeLeaves(segment))
  const next = serverNodes(placeAgain(view.place, segment))
  return servers.filter(
    server =>
      !healthy.includes(server) && next.includes(server.node) && !placed.includes(server.node),
  )
}

export function isIsolated({ penalty = 0 }: ClusterMember): boolean {
  return penalty >= nodeConditions.indexOf('isolated')
}

/** Reports disjoint stripes that have had to share a server, once they no longer have to. */
export function overlappingStripes(view: PlacementView, segment: Segment): string | undefined {
  const overlaps = (nodes: readonly NodeId[]): boolean => new Set(nodes).size < nodes.length
  if (!overlaps(serverNodes(nativeLeaves(segment)))) return undefined
  if (serversOf(parseSpec(segment.spec)) !== 'disjoint') return undefined
  const next = findReplacement(view, segment)
  if (next === undefined || overlaps(serverNodes(next))) return undefined
  return `the stripes of segment ${segment.index} share a log server`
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

/** The leaves of a new loglet with the segment's spec; empty if it cannot be placed now. */
function placeAgain(place: PlacementView['place'], segment: Segment): readonly NativePlacement[] {
  const { spec } = segment
  if (nativeLeaves(segment).length === 0) return []
  try {
    return nativePlacements({ spec, placement: place(spec) ?? [] })
  } catch (error) {
    if (error instanceof LogletError) return []
    throw error
  }
}

/** The leaves of a new loglet; undefined if it cannot be placed now, or would have fewer replicas or live ones. */
export function findReplacement(
  view: LiveView,
  segment: Segment,
): readonly NativePlacement[] | undefined {
  const [current, next] = [nativeLeaves(segment), placeAgain(view.place, segment)]
  const fewest = (leaves: readonly NativePlacement[]): number =>
    Math.min(...leaves.map(({ servers }) => servers.length))
  const fewestLive = (leaves: readonly NativePlacement[]): number =>
    Math.min(...countServers(leaves, view.members()))
  const isWorse = fewest(next) < fewest(current) || fewestLive(next) < fewestLive(current)
  return next.length === 0 || isWorse ? undefined : next
}

/** How many of the `members` each leaf has. */
function countServers(
  leaves: readonly NativePlacement[],
  members: readonly ClusterMember[],
): readonly number[] {
  const nodes = new Set(members.map(({ node }) => node))
  return leaves.map(({ servers }) => servers.filter(({ node }) => nodes.has(node)).length)
}

function serverNodes(leaves: readonly NativePlacement[]): readonly NodeId[] {
  return leaves.flatMap(({ servers }) => servers.map(({ node }) => node))
}
