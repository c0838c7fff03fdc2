// The replication of the whole log in a few numbers, for clients that expect one replica set for each partition. A
// partition may have records in each leaf of each segment, so it is as well replicated as the worst of them. Pure.

import type { Chain, Segment } from '../../loglets/chain.ts'
import { replicationFactor } from '../../loglets/native/native-provider.ts'
import { labelOf, matchesLabel, type NodeTopology } from '../../loglets/native/topology.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { serversOf } from '../../loglets/registry.ts'
import { leafOf, parseSpec } from '../../loglets/spec.ts'
import type { ReplicaSummary } from '../service/context.ts'
import { type IsLagging, inSyncReplicas, type MembershipView } from './segment-replicas.ts'

export interface SummaryInput {
  readonly view: MembershipView
  readonly chain: Chain
  /** The log servers that can get new replicas, up or not. */
  readonly logServers: readonly NodeTopology[]
  readonly isLagging: IsLagging
}

export function summarizeReplicas(input: SummaryInput): ReplicaSummary {
  const { view, chain, isLagging } = input
  const outOfSync = new Set<NodeId>()
  let factor: number | undefined
  let fewestInSync: number | undefined
  for (const { segment, leaves } of inSyncReplicas(view, chain.segments, isLagging)) {
    const isOpen = segment === chain.segments.at(-1)
    for (const { servers, inSync } of leaves) {
      const wanted = isOpen ? [...servers, ...omittedServers(input, segment, servers)] : servers
      if (isOpen) factor = Math.min(factor ?? wanted.length, wanted.length)
      const missing = wanted.filter(node => !inSync.includes(node))
      if (missing.length > 0) fewestInSync = Math.min(fewestInSync ?? inSync.length, inSync.length)
      for (const node of missing) outOfSync.add(node)
    }
  }
  return { factor, isOnLogServers: factor !== undefined, fewestInSync, outOfSync }
}

/** The servers that a leaf lacks because they were absent when it was opened. */
function omittedServers(
  { logServers, view }: SummaryInput,
  segment: Segment,
  placed: readonly NodeId[],
): readonly NodeId[] {
  const spec = parseSpec(segment.spec)
  const layout = serversOf(spec)
  // The size of a disjoint replica set also depends on the other stripes.
  if (layout === 'disjoint') return []
  const label = labelOf(segment.spec)
  const eligible = logServers.flatMap(server => (matchesLabel(server, label) ? server.node : []))
  const count = replicationFactor(leafOf(spec), layout, eligible.length) - placed.length
  if (count <= 0) return []
  const up = new Set(view.members().map(({ node }) => node))
  return eligible
    .filter(node => !placed.includes(node))
    .sort((a, b) => Number(up.has(a)) - Number(up.has(b)))
    .slice(0, count)
}
