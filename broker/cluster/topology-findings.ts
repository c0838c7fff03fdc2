// The health findings about racks and labels (docs/reference/replication.md, "Placement"). Pure.
//
// A replica set that is about to be spread over more racks is `degraded`, so that `health --wait` waits for it. One
// that the racks cannot improve is only a note: a cluster in one or two racks must still be able to become `ok`.

import type { Segment } from '../../loglets/chain.ts'
import { chooseAcrossRacks, findCriticalRack, rackExcess } from '../../loglets/native/racks.ts'
import { matchesLabel, type NodeTopology } from '../../loglets/native/topology.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { pluralize } from '../../wire/text/plural.ts'
import { type Finding, finding } from '../core/host/health.ts'
import { type PlacementView, unevenRacks, unlabeledNodes } from './placement-rules.ts'
import { type Leaf, nativeLeaves } from './repair/leaves.ts'

export interface TopologyView extends PlacementView {
  readonly segments: readonly Segment[]
  /** All nodes of the cluster, up or not. */
  readonly nodes: readonly NodeId[]
  /** Those that run a log server. */
  readonly logServers: readonly NodeId[]
  /** The log servers that are up and not draining. */
  readonly liveServers: readonly NodeId[]
  /** Empty if the metastore is on a storage backend. */
  readonly voters: readonly NodeId[]
}

/** None for a cluster without racks and labels. */
export function topologyFindings(view: TopologyView): readonly Finding[] {
  const nodes = view.nodes.map(view.topologyOf)
  const without = nodes.filter(({ rack }) => rack === undefined)
  if (without.length === nodes.length) return labelFindings(view)
  return [
    ...labelFindings(view),
    ...replicaSetFindings(view),
    ...failoverFindings(view),
    ...missingRackFindings(without),
  ]
}

function labelFindings(view: TopologyView): readonly Finding[] {
  const segments = view.segments.filter(segment => unlabeledNodes(view, segment).length > 0)
  const last = segments.at(-1)
  if (last === undefined) return []
  const nodes = unlabeledNodes(view, last).join(', ')
  return [
    finding(
      'REPLICAS_MISPLACED',
      `restore the label on ${nodes}, or wait until other nodes with it have taken over: ` +
        `${pluralize(segments.length, 'segment is', 'segments are')} on nodes without their label ` +
        `(last: segment ${last.index}, ${last.spec})`,
    ),
  ]
}

function replicaSetFindings(view: TopologyView): readonly Finding[] {
  const pending: string[] = []
  const stuck: string[] = []
  for (const segment of view.segments) {
    const leaves = nativeLeaves(segment)
    const [rack] = leaves.flatMap(leaf => findCriticalRack(replicaSetOf(view, leaf)) ?? [])
    if (rack === undefined) continue
    const isPending =
      segment.end === undefined
        ? unevenRacks(view, segment) !== undefined
        : leaves.some(leaf => canImprove(view, leaf))
    const list = isPending ? pending : stuck
    list.push(`segment ${segment.index} in rack ${rack}`)
  }
  const describe = (list: readonly string[]): string =>
    `${pluralize(list.length, 'segment')} would lose the quorum with one rack (first: ${list[0]})`
  const remedy = 'start or add log servers in other racks'
  return [
    ...(pending.length > 0
      ? [
          finding(
            'REPLICAS_MISPLACED',
            `do not stop a rack yet: ${describe(pending)}; replicas are being moved`,
          ),
        ]
      : []),
    ...(stuck.length > 0 ? [finding('RACKS_INSUFFICIENT', `${remedy}: ${describe(stuck)}`)] : []),
  ]
}

function replicaSetOf({ topologyOf }: TopologyView, { servers }: Leaf): readonly NodeTopology[] {
  return servers.map(({ node }) => topologyOf(node))
}

function canImprove(view: TopologyView, leaf: Leaf): boolean {
  const current = replicaSetOf(view, leaf)
  const others = view.liveServers
    .filter(node => !current.some(each => each.node === node))
    .map(view.topologyOf)
    .filter(server => matchesLabel(server, leaf.label))
  const best = chooseAcrossRacks([...current, ...others], current.length)
  return rackExcess(best) < rackExcess(current)
}

/** A failover needs a majority of the metastore's members and, for a spec without a label, of the log servers. */
function failoverFindings(view: TopologyView): readonly Finding[] {
  const describe = (names: readonly NodeId[], role: string): string | undefined => {
    const nodes = names.map(view.topologyOf)
    const rack = findCriticalRack(nodes)
    const count = nodes.filter(node => node.rack === rack).length
    return rack && `rack ${rack} has ${count} of ${pluralize(nodes.length, role)}`
  }
  const [open] = view.segments.slice(-1).flatMap(nativeLeaves)
  const usesAllServers = open !== undefined && open.label === undefined
  const problem =
    describe(view.voters, 'metastore member') ??
    (usesAllServers ? describe(view.logServers, 'log server') : undefined)
  if (problem === undefined) return []
  return [
    finding(
      'RACKS_INSUFFICIENT',
      `add nodes in other racks: ${problem}, so the log cannot fail over without it`,
    ),
  ]
}

function missingRackFindings(nodes: readonly NodeTopology[]): readonly Finding[] {
  if (nodes.length === 0) return []
  const names = nodes.map(({ node }) => node).join(', ')
  return [
    finding(
      'RACKS_INSUFFICIENT',
      `set --rack on ${names}: a node without one counts as a rack of its own`,
    ),
  ]
}
