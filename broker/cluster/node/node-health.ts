// Whether a node can write, and its findings for `health`, from its current view of the cluster.

import { nodeOf } from '../../../loglets/metastore/cluster-metastore.ts'
import { sealQuorum } from '../../../loglets/native/quorum.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import { clusterFindings } from '../cluster-health.ts'
import { diskFaultFindings } from '../disks/disk-findings.ts'
import { linkFindings } from '../links/link-findings.ts'
import { type LinkView } from '../links/link-view.ts'
import { findPromotionBlocker } from '../member-changes.ts'
import type { PeerNetwork } from '../node-ports.ts'
import { possibleLiveServers, possibleServers } from '../placement-rules.ts'
import type { Replication } from '../repair/replication.ts'
import { recoveryFindings } from '../restore/recovery-findings.ts'
import type { Roster } from '../roster.ts'
import { describeMissingQuorum } from '../segment-replicas.ts'
import { topologyFindings } from '../topology-findings.ts'
import { hasQuorum, votesOf } from '../votes.ts'
import type { NodeMembership } from './node-membership.ts'

interface HealthSources {
  readonly membership: NodeMembership
  readonly replication: Replication
  readonly roster: Pick<Roster, 'logServerNodes'>
  readonly links: LinkView
  readonly net: PeerNetwork
  readonly isReplayable: boolean
}

/** Whether enough nodes are up to write: a quorum of metastore voters, and of the open segment's log servers. */
export function canWrite(membership: NodeMembership): boolean {
  const { discovery, log, metaStore, view } = membership
  if (discovery?.fence.signal.aborted === true) return false
  const votes = votesOf(metaStore.members, membership.members())
  if (metaStore.isVoted && !hasQuorum(votes)) return false
  const open = log?.chain.segments.at(-1)
  return open === undefined || describeMissingQuorum(view, open) === undefined
}

/** Describes the problem if too few of the open segment's log servers are up to seal it. */
export function sealProblem({ log, view }: NodeMembership): string | undefined {
  const open = log?.chain.segments.at(-1)
  const missing = open && describeMissingQuorum(view, open, sealQuorum)
  return (
    missing &&
    `${missing} to seal it: acknowledged records may be only on the others, so start those with their data directories`
  )
}

/** The findings about the links between the nodes, and their disks. */
export function networkFindings({ links, membership }: HealthSources): readonly Finding[] {
  const { all, joining } = membership.peers
  return [
    ...linkFindings(links, new Map([...all].filter(([node]) => !joining.has(node)))),
    ...diskFaultFindings(links, membership.members(), membership.openSegment),
  ]
}

/** The findings about nodes, quorums and replicas. */
export function membershipFindings(sources: HealthSources): readonly Finding[] {
  const { membership, replication, net, links, isReplayable } = sources
  const { place } = replication
  const { config, log, discovery, metaStore, notMemberError } = membership
  const segments = log?.chain.segments ?? []
  // A log has few specs, but may have thousands of segments.
  const bySpec = new Map(segments.map(segment => [segment.spec, segment]))
  const view = { place, members: membership.members }
  const live = new Map([...bySpec].map(([spec, s]) => [spec, possibleLiveServers(view, s)]))
  return clusterFindings({
    self: config.self,
    // Discovery reports the brokers that are not connected.
    nodes: membership
      .nodes()
      .filter(({ up }) => up || discovery === undefined)
      .map(node => ({ ...node, condition: links.condition(node.node) })),
    isIsolated: !links.hasMajority || links.condition(config.self) === 'isolated',
    members: membership.members(),
    segments,
    possible: segment => possibleServers(place, segment),
    possibleLive: ({ spec }) => live.get(spec) ?? [],
    lagging: replication.laggingSegments(),
    isReplayable,
    voters: metaStore.isVoted ? metaStore.members : undefined,
    metaStoreError: metaStore.trouble,
    rejections: net.rejections(),
    notMemberError,
  })
}

/** The findings about racks and labels. Brokers with `storage` have neither replicas nor votes. */
export function placementFindings(sources: HealthSources): readonly Finding[] {
  const { membership, replication, roster } = sources
  const { discovery, log, metaStore, notMemberError, peers, topologyOf } = membership
  if (discovery !== undefined || notMemberError !== undefined) return []
  const hasJoined = (node: NodeId): boolean => !peers.joining.has(node)
  return topologyFindings({
    place: replication.place,
    members: membership.members,
    topologyOf,
    segments: log?.chain.segments ?? [],
    nodes: [...peers.all.keys()].filter(hasJoined),
    logServers: roster.logServerNodes().filter(hasJoined),
    liveServers: membership
      .placeable()
      .flatMap(({ node, store, disk }) => (store === undefined || disk === 'failed' ? [] : node)),
    voters: metaStore.isVoted ? metaStore.members.map(nodeOf) : [],
  })
}

/** The findings about the nodes that are up, but do not count yet: learners and restored ones. */
export function catchUpFindings(membership: NodeMembership, now: number): readonly Finding[] {
  const { log, metaStore, peers } = membership
  const { isVoted, members } = metaStore
  if (log === undefined) return []
  const view = { up: membership.members(), members, isVoted, chain: log.chain }
  const learners = view.up.filter(
    ({ node }) => isVoted && peers.joining.has(node) && !membership.isDraining(node),
  )
  return [
    ...recoveryFindings(view, now),
    ...learners.map(learner =>
      finding(
        'NODE_RECOVERING',
        findPromotionBlocker(view, learner) ??
          `do not stop a node yet: node ${learner.node} gets its metastore vote within seconds`,
      ),
    ),
  ]
}

/** The findings about draining nodes, discovery, and a move to a bucket. */
export function changeFindings(membership: NodeMembership): readonly Finding[] {
  const { decommission, discovery, movedTo } = membership
  const found = [...(decommission?.findings() ?? []), ...(discovery?.findings() ?? [])]
  if (movedTo === undefined) return found
  return [
    ...found,
    finding(
      'CLUSTER_MOVED',
      `restart this node with --storage '${movedTo}': the cluster has moved there`,
    ),
  ]
}
