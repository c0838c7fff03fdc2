// The replicas of the log's segments, as this node sees them. Used by health, `cluster describe` and the placement
// monitor.
//
// Only a hint, like the member list that it is based on. An unreachable log server still has its replica; one that was
// removed, or came back with a different disk or without the replica's log directory, has lost it permanently.

import type { Segment } from '../../loglets/chain.ts'
import { majority } from '../../loglets/majority.ts'
import { type LogServerId, nativePlacements } from '../../loglets/native/placement.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { leafIdsOf } from '../../loglets/registry.ts'
import type { NodeDescription } from './roster.ts'

export interface MembershipView {
  readonly members: () => readonly NodeDescription[]
  /** Nodes of the cluster, up or not. */
  readonly nodes: () => ReadonlySet<NodeId>
}

/** Replicas of one leaf of a segment. */
export interface LeafReplicas {
  readonly sequencer: { readonly node: NodeId; readonly incarnation: string }
  readonly servers: readonly LogServerId[]
  /** Servers that are up with the disk that holds the replica. */
  readonly up: readonly LogServerId[]
  /** Servers that have permanently lost the replica. */
  readonly gone: readonly LogServerId[]
}

/** A segment with fewer replicas than it was created with. The counts are for its least replicated leaf. */
export interface UnderReplicatedSegment {
  readonly index: number
  readonly copies: number
  readonly wanted: number
  /** Nodes that lost their replica. */
  readonly gone: readonly NodeId[]
}

/** The replicas of each leaf; empty for a segment that is not stored on log servers. */
export function leafReplicas(
  { members, nodes }: MembershipView,
  segment: Segment,
): readonly LeafReplicas[] {
  const stores = new Map(members().map(({ node, store }) => [node, store]))
  const clusterNodes = nodes()
  const lost = new Map(members().map(({ node, lostReplicas = [] }) => [node, lostReplicas]))
  const hasLosses = [...lost.values()].some(ids => ids.length > 0)
  const leafIds = hasLosses ? leafIdsOf(segment.id, segment.spec, segment.placement ?? []) : []
  return nativePlacements(segment).map(({ sequencer, servers }, leaf) => {
    const hasReplica = ({ node, store }: LogServerId): boolean =>
      stores.get(node) === store && lost.get(node)?.includes(leafIds[leaf] ?? '') !== true
    return {
      sequencer,
      servers,
      up: servers.filter(hasReplica),
      gone: servers.filter(
        server =>
          !clusterNodes.has(server.node) || (stores.has(server.node) && !hasReplica(server)),
      ),
    }
  })
}

/**
 * Whether the segment was created with fewer replicas than a new one would get, given the replica count of each new
 * leaf. It compares averages: leaves on disjoint servers differ in size, and `striped:auto` changes their number.
 */
export function hasFewerReplicas(segment: Segment, possible: readonly number[]): boolean {
  const counts = nativePlacements(segment).map(({ servers }) => servers.length)
  return sum(counts) * possible.length < sum(possible) * counts.length
}

/** The replica count that a leaf could have. `possible` may be for another number of stripes. */
export function possibleAt(possible: readonly number[], leaf: number): number {
  return possible[leaf] ?? possible[0] ?? 0
}

/**
 * A leaf that has fewer live servers than it could have, given the count for each new leaf. Both lists are compared in
 * ascending order, because it does not matter which leaf has an absent server.
 */
export function findShortLeaf(
  leaves: readonly LeafReplicas[],
  possible: readonly number[],
): (LeafReplicas & { readonly possible: number }) | undefined {
  const ascending = possible.toSorted((a, b) => a - b)
  return leaves
    .toSorted((a, b) => a.up.length - b.up.length)
    .map((leaf, i) => ({ ...leaf, possible: possibleAt(ascending, i) }))
    .find(leaf => leaf.up.length < leaf.possible)
}

/** Describes the first leaf of the open segment that lacks a quorum, if there is one. */
export function describeMissingQuorum(
  view: MembershipView,
  open: Segment,
  quorum: (servers: number) => number = majority,
): string | undefined {
  const leaves = leafReplicas(view, open)
  const stripe = leaves.findIndex(({ servers, up }) => up.length < quorum(servers.length))
  if (stripe < 0) return undefined
  const { servers, up } = leaves[stripe] as LeafReplicas
  const nodes = servers.map(({ node }) => node).join(', ')
  return (
    `${up.length} of ${servers.length} log servers ` +
    (leaves.length > 1 ? `of stripe ${stripe} (${nodes}) ` : '') +
    `of the open segment ${open.index} are up and ${quorum(servers.length)} are needed`
  )
}

/** The nodes that have found a corrupt entry in a replica of the segment. */
export function corruptNodes(
  members: readonly NodeDescription[],
  { id }: Segment,
): readonly NodeId[] {
  const isLeaf = (leafId: string): boolean => leafId === id || leafId.startsWith(`${id}.`)
  return members.filter(member => member.corruptReplicas?.some(isLeaf)).map(({ node }) => node)
}

const sum = (counts: readonly number[]): number => counts.reduce((total, n) => total + n, 0)

/** The segments that permanently lost replicas, in chain order. */
export function underReplicatedSegments(
  view: MembershipView,
  segments: readonly Segment[],
): readonly UnderReplicatedSegment[] {
  const members = view.members()
  const nodes = view.nodes()
  const snapshot: MembershipView = { members: () => members, nodes: () => nodes }
  return segments.flatMap(segment => {
    const degraded = leafReplicas(snapshot, segment).filter(({ gone }) => gone.length > 0)
    if (degraded.length === 0) return []
    const present = ({ servers, gone }: LeafReplicas): number => servers.length - gone.length
    const worst = degraded.reduce((a, b) => (present(b) < present(a) ? b : a))
    const gone = [...new Set(degraded.flatMap(leaf => leaf.gone.map(({ node }) => node)))].sort()
    return [{ index: segment.index, copies: present(worst), wanted: worst.servers.length, gone }]
  })
}

/** The replicas of the leaf that lacks the most, among the segments with the same spec and state. */
export interface ReplicaCount {
  readonly spec: string
  readonly state: 'open' | 'sealed'
  /** Number of replicas that the leaf was created with. */
  readonly replicas: number
  /** Replicas that are up and have the entries and, for the open segment, space for new entries. */
  readonly inSync: number
}

export type IsLagging = (segment: Segment, leaf: number, node: NodeId) => boolean

/** For each leaf of each segment, its servers and those that count as {@link ReplicaCount.inSync}. */
export function inSyncReplicas(
  view: MembershipView,
  segments: readonly Segment[],
  isLagging: IsLagging,
): readonly {
  readonly segment: Segment
  readonly leaves: readonly Readonly<Record<'servers' | 'inSync', readonly NodeId[]>>[]
}[] {
  const [members, nodes] = [view.members(), view.nodes()]
  const snapshot: MembershipView = { members: () => members, nodes: () => nodes }
  const full = new Set(members.flatMap(member => (member.full === true ? member.node : [])))
  return segments.map(segment => {
    const leaves = leafReplicas(snapshot, segment).map(({ servers, up }, leaf) => {
      const isInSync = (node: NodeId): boolean =>
        (segment.end !== undefined || !full.has(node)) && !isLagging(segment, leaf, node)
      return {
        servers: servers.map(({ node }) => node),
        inSync: up.map(({ node }) => node).filter(isInSync),
      }
    })
    return { segment, leaves }
  })
}

export function replicaCounts(
  view: MembershipView,
  segments: readonly Segment[],
  isLagging: IsLagging = () => false,
): readonly ReplicaCount[] {
  const counts = new Map<string, ReplicaCount>()
  for (const { segment, leaves } of inSyncReplicas(view, segments, isLagging)) {
    const { spec } = segment
    const state = segment.end === undefined ? 'open' : 'sealed'
    for (const leaf of leaves) {
      const [replicas, inSync] = [leaf.servers.length, leaf.inSync.length]
      const worst = counts.get(`${spec} ${state}`)
      if (worst === undefined || replicas - inSync > worst.replicas - worst.inSync)
        counts.set(`${spec} ${state}`, { spec, state, replicas, inSync })
    }
  }
  return [...counts.values()]
}
