// A node's cluster findings for `health` (docs/reference/health.md). Pure functions of the node's current view.

import type { Segment } from '../../loglets/chain.ts'
import { majority } from '../../loglets/majority.ts'
import { sealQuorum } from '../../loglets/native/quorum.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { ClusterNodeStatus, LaggingReplicas } from '../../wire/responses/log.ts'
import { pluralize } from '../../wire/text/plural.ts'
import { type Finding, finding } from '../core/host/health.ts'
import { logDirFindings } from '../core/host/log-dir-status.ts'
import { nativeLeaves } from './repair/leaves.ts'
import type { NodeDescription } from './roster.ts'
import {
  corruptNodes,
  describeMissingQuorum,
  findShortLeaf,
  hasFewerReplicas,
  leafReplicas,
  type MembershipView,
  type UnderReplicatedSegment,
  underReplicatedSegments,
} from './segment-replicas.ts'
import { canRemove, countVotes, hasQuorum, isQuorumLost, type Votes, votesOf } from './votes.ts'

export interface ClusterView {
  readonly self: NodeId
  readonly nodes: readonly ClusterNodeStatus[]
  /** True if this node is in no healthy majority, so that others may reach the nodes that seem to be down. */
  readonly isIsolated?: boolean
  readonly members: readonly NodeDescription[]
  readonly segments: readonly Segment[]
  /** For each leaf, the number of log servers that the segment could have now; empty if it has no placement. */
  readonly possible: (segment: Segment) => readonly number[]
  /** Like `possible`, but only the live servers. */
  readonly possibleLive: (segment: Segment) => readonly number[]
  /** The replicas that are not in sync. */
  readonly lagging: readonly LaggingReplicas[]
  /** False if the state cannot be rebuilt from the log alone. */
  readonly isReplayable: boolean
  /** The known voters, as `node` or `node@directory`; undefined if the metastore is on a storage backend. */
  readonly voters: readonly string[] | undefined
  /** Why the metastore is unavailable. */
  readonly metaStoreError?: string | undefined
  /** Nodes that are running, but reject this node or are rejected by it, with the reason and the remedy. */
  readonly rejections: ReadonlyMap<NodeId, PeerRejection>
  /** Set if the other nodes say that this node is not in their cluster. */
  readonly notMemberError: LogloomError | undefined
}

/** Why two running nodes are not connected, and the remedy. */
export interface PeerRejection {
  readonly message: string
  readonly hint: string
}

/** How many segments are listed individually. */
const segmentsShown = 5

/** The manual section for failures that no command can repair. */
export const recoverySection =
  'docs/operate/recover-cluster.md, "Two of three data directories are lost"'

/** All findings; none for a healthy cluster. */
export function clusterFindings(view: ClusterView): readonly Finding[] {
  const { notMemberError } = view
  if (notMemberError !== undefined)
    return [
      {
        ...finding('NODE_REMOVED', `${notMemberError.message}: ${notMemberError.hint}`),
        alone: true,
      },
    ]
  const votes = votesOf(view.voters ?? [], view.members)
  // Every other remedy needs a quorum of these votes.
  if (isQuorumLost(votes)) return [quorumLostFinding(view, votes), ...diskFullFindings(view)]
  const lost = underReplicatedSegments(membershipView(view), view.segments.slice(0, -1))
  return [
    ...nodeFindings(view),
    ...diskFullFindings(view),
    ...bucketFullFindings(view),
    ...view.members.flatMap(({ node, logDirs = [] }) => logDirFindings(logDirs, node)),
    ...clockFindings(view),
    ...tokenFindings(view),
    ...metaStoreFindings(view),
    ...openSegmentFindings(view),
    ...lostReplicaFindings(view, lost),
    ...underReplicatedFindings(view, lost),
    ...corruptReplicaFindings(view),
    ...stateFindings(view),
  ]
}

/** Explains to the operator why this node is not in the cluster. */
export function explainNotMember(
  self: NodeId,
  by: readonly NodeId[],
  wasMember: boolean,
): LogloomError {
  const reporters = by.join(', ')
  if (wasMember)
    return new LogloomError(
      'NODE_REMOVED',
      `node ${self} was removed from the cluster (according to ${reporters}): it no longer participates`,
      { node: self, by },
    )
  return new LogloomError(
    'PEER_UNKNOWN',
    `${reporters} do not know node ${self}: it was not added to the cluster`,
    { node: self, by },
    {
      hint:
        `run \`logloom cluster add ${self} PEER-URL\` against one of them, and start it with --join; ` +
        `in a new cluster, use the same --peers on all nodes`,
    },
  )
}

/** Describes the problem if too few voters are up to change the metastore, and thus the log's chain. */
function missingQuorum({ voters = [], members }: ClusterView): string | undefined {
  const votes = votesOf(voters, members)
  if (votes.total === 0 || hasQuorum(votes)) return undefined
  return `${countVotes(votes)} of ${votes.total} are up, and moving or switching the log needs ${votes.needed}`
}

function quorumLostFinding(view: ClusterView, votes: Votes): Finding {
  const { replaced, total, needed } = votes
  const text = manualRecovery(
    replaced,
    `${countVotes(votes, replaced)} of ${total} metastore votes are lost, and ${needed} are needed`,
  )
  // The log may be on a storage backend or on other nodes, and still writable.
  const isStopped = openSegmentFindings(view).some(({ level }) => level === 'unavailable')
  return isStopped
    ? { ...finding('QUORUM_LOST', `${text}; nothing can be appended`), alone: true }
    : finding('METASTORE_UNAVAILABLE', text)
}

function manualRecovery(replaced: readonly NodeId[], lost: string): string {
  return (
    `stop all nodes and follow ${recoverySection}: ` +
    `${replaced.join(', ')} have new data directories, so ${lost}`
  )
}

function nodeFindings(view: ClusterView): readonly Finding[] {
  const { members, nodes, rejections, voters } = view
  const quorumProblem = missingQuorum(view)
  const votes = voters && votesOf(voters, members)
  const describeRejection = ({ node, peerUrl }: ClusterNodeStatus): string | undefined => {
    const rejection = rejections.get(node)
    return (
      rejection &&
      `${rejection.hint}: node ${node} (${peerUrl}) is running, but the connection is rejected: ${rejection.message}`
    )
  }
  const open = view.segments.at(-1)
  const stalled =
    open === undefined
      ? []
      : leafReplicas(membershipView(view), open).filter(
          ({ servers, up }) => up.length < sealQuorum(servers.length),
        )
  const isNeeded = (node: NodeId): boolean =>
    stalled.some(({ servers }) => servers.some(server => server.node === node))
  // A node can get replicas before it has its vote.
  const isPlaced = (node: NodeId): boolean =>
    view.segments
      .flatMap(nativeLeaves)
      .some(({ servers }) => servers.some(server => server.node === node))
  const describeDown = ({ node, peerUrl, condition = 'down' }: ClusterNodeStatus): string => {
    if (condition !== 'down') {
      return `repair the link from ${view.self} to ${node} (${peerUrl}): ${node} is running, but unreachable from here`
    }
    const isRemovable = (votes === undefined || canRemove(votes, node)) && !isNeeded(node)
    // Of two members, the one whose vote counts is a quorum without the other.
    if (view.isIsolated === true && !(isRemovable && votes?.total === 1)) {
      return (
        `start node ${node} (${peerUrl}) with its data directory, or repair the network of ${view.self}: ` +
        `${node} is down or unreachable, and too few nodes are up to remove it`
      )
    }
    return isRemovable
      ? `start node ${node} (${peerUrl}), or run \`logloom cluster remove ${node}\` ` +
          `if it will not come back: it is down`
      : `start node ${node} (${peerUrl}) with its data directory: it is down, and too few nodes are up to remove it`
  }
  return [
    ...(quorumProblem === undefined
      ? []
      : [
          finding(
            'METASTORE_UNAVAILABLE',
            `start the nodes that are down: ${quorumProblem}; if their data directories are lost, ` +
              `do not start them with empty ones, but see ${recoverySection}`,
          ),
        ]),
    ...nodes
      .filter(({ node, joining, up: isUp }) => !isUp && (!joining || isPlaced(node)))
      .map(node => finding('NODE_UNREACHABLE', describeRejection(node) ?? describeDown(node))),
    ...nodes
      .filter(({ node, joining, up: isUp }) => joining && !isUp && !isPlaced(node))
      .map(node =>
        finding(
          'MEMBERSHIP_CHANGING',
          describeRejection(node) ?? `start node ${node.node} with --join: it may join`,
        ),
      ),
  ]
}

function diskFullFindings({ members }: ClusterView): readonly Finding[] {
  return members
    .filter(({ full }) => full === true)
    .map(({ node, logDirs = [] }) => {
      const where = logDirs.length > 1 ? 'log directories' : 'data directory'
      return finding(
        'STORAGE_LOW',
        `free up space in the ${where} of node ${node}: its disk is full, and new records have one replica fewer`,
      )
    })
}

/** A broker that rejects producers reports that itself. */
function bucketFullFindings({ members, self }: ClusterView): readonly Finding[] {
  const nodes = members.filter(({ isBucketFull }) => isBucketFull).map(({ node }) => node)
  if (nodes.length === 0 || nodes.includes(self)) return []
  return [
    finding(
      'STORAGE_LOW',
      `raise the bucket's quota, or delete the oldest records: ` +
        `producers are rejected (STORAGE_FULL) on ${nodes.join(', ')}`,
    ),
  ]
}

function clockFindings({ self, members }: ClusterView): readonly Finding[] {
  return members.flatMap(({ node, clockAheadMs = 0 }) => {
    if (clockAheadMs === 0) return []
    const seconds = Math.abs(clockAheadMs) / 1000
    const direction = clockAheadMs > 0 ? 'ahead of' : 'behind'
    return [
      finding(
        'CLOCK_SKEW',
        `synchronize the nodes' clocks: ${node} is ${seconds} s ${direction} ${self}`,
      ),
    ]
  })
}

function tokenFindings({ members, self }: ClusterView): readonly Finding[] {
  const own = members.find(({ node }) => node === self)?.adminToken
  if (own === undefined) return []
  const others = members.filter(({ adminToken = own }) => adminToken !== own)
  if (others.length === 0) return []
  return [
    finding(
      'ADMIN_TOKEN_MISMATCH',
      `copy the admin token file from one node to all others, and restart them: ` +
        `${self} has a different token than ${others.map(({ node }) => node).join(', ')}`,
    ),
  ]
}

function metaStoreFindings(view: ClusterView): readonly Finding[] {
  const { metaStoreError: error } = view
  if (error === undefined) return voteFindings(view)
  return [
    finding(
      'METASTORE_UNAVAILABLE',
      `restore access to the metastore: until then nodes cannot join or leave, ` +
        `and the log cannot be moved or switched: ${error}`,
    ),
  ]
}

/**
 * A node that lost its disk is up, but its vote belongs to the old disk. If another node fails now, the metastore may
 * lose its quorum.
 */
function voteFindings({ members, voters = [] }: ClusterView): readonly Finding[] {
  const votes = votesOf(voters, members)
  const { needed, replaced } = votes
  return replaced.map(node =>
    finding(
      'NODE_RECOVERING',
      hasQuorum(votes)
        ? `do not stop another node yet: node ${node} has a new data directory, ` +
            `and automatically regains its metastore vote within seconds`
        : `start the nodes that are down: node ${node} has a new data directory, ` +
            `and regains its metastore vote once ${needed} voters are up`,
    ),
  )
}

/** New nodes of a cluster that grew from one broker can have all replicas before they have downloaded the state. */
function stateFindings({ isReplayable, members, self }: ClusterView): readonly Finding[] {
  const brokers = members.filter(({ broker }) => broker === true)
  const loading = brokers.filter(({ node, url }) => url === undefined && node !== self)
  if (isReplayable || loading.length === 0) return []
  if (brokers.length - loading.length >= majority(brokers.length)) return []
  const names = loading.map(({ node }) => node).join(', ')
  return [
    finding(
      'NODE_RECOVERING',
      `do not stop a node yet: the state is still being loaded on ${names}`,
    ),
  ]
}

/** Sealed segments that were created while log servers were unreachable, or by a standalone broker. */
function underReplicatedFindings(
  { possibleLive, segments }: ClusterView,
  lost: readonly UnderReplicatedSegment[],
): readonly Finding[] {
  const isLost = new Set(lost.map(({ index }) => index))
  const underReplicated = segments
    .slice(0, -1)
    .filter(
      segment => !isLost.has(segment.index) && hasFewerReplicas(segment, possibleLive(segment)),
    )
  if (underReplicated.length === 0) return []
  return [
    finding(
      'UNDER_REPLICATED',
      `do not stop another node yet: ` +
        `${pluralize(underReplicated.length, 'sealed segment is', 'sealed segments are')} being replicated ` +
        `to more nodes (first: segment ${underReplicated[0]?.index})`,
    ),
  ]
}

function openSegmentFindings(view: ClusterView): readonly Finding[] {
  const last = view.segments.at(-1)
  if (last === undefined) return []
  const leaves = leafReplicas(membershipView(view), last)
  for (const { gone, servers } of leaves) {
    const replaced = gone
      .map(({ node }) => node)
      .filter(node => view.nodes.some(each => each.node === node))
    if (servers.length - replaced.length >= sealQuorum(servers.length)) continue
    const lost =
      `${replaced.length} of ${servers.length} replicas of the open segment ${last.index} are lost: ` +
      `nothing can be appended`
    return [{ ...finding('QUORUM_LOST', manualRecovery(replaced, lost)), alone: true }]
  }
  const withoutQuorum = describeMissingQuorum(membershipView(view), last)
  if (withoutQuorum !== undefined)
    return [
      finding(
        'LOG_UNAVAILABLE',
        `start the nodes that are down: nothing can be appended, ${withoutQuorum}`,
      ),
    ]
  const withoutSequencer = leaves.find(
    ({ sequencer }) =>
      !view.members.some(
        ({ node, incarnation }) => node === sequencer.node && incarnation === sequencer.incarnation,
      ),
  )
  if (withoutSequencer !== undefined && missingQuorum(view) !== undefined)
    return [
      finding(
        'LOG_UNAVAILABLE',
        `start the nodes that are down: nothing can be appended, the sequencer of the open segment ${last.index} ` +
          `was on node ${withoutSequencer.sequencer.node} and too few nodes are up to move it`,
      ),
    ]
  const short =
    findShortLeaf(leaves, view.possibleLive(last)) ??
    (hasFewerReplicas(last, view.possible(last))
      ? findShortLeaf(leaves, view.possible(last))
      : undefined)
  if (short === undefined)
    return lostReplicaFindings(view, underReplicatedSegments(membershipView(view), [last]))
  return [
    finding(
      'UNDER_REPLICATED',
      `do not stop another node yet: the open segment ${last.index} has ` +
        `${pluralize(short.up.length, 'replica')} and could have ${short.possible}; ` +
        `it gets a new placement within seconds`,
    ),
  ]
}

function lostReplicaFindings(
  { members }: ClusterView,
  lost: readonly UnderReplicatedSegment[],
): readonly Finding[] {
  const servers = members.filter(({ store }) => store !== undefined).length
  const more = lost.length - segmentsShown
  return [
    ...lost
      .slice(0, segmentsShown)
      .map(({ index, copies, wanted, gone }) =>
        finding(
          'UNDER_REPLICATED',
          `${
            servers > copies
              ? 'do not stop another node yet'
              : 'start or add a node to hold a new replica'
          }: segment ${index} has ${copies} of ${wanted} replicas, those on ${gone.join(', ')} are lost`,
        ),
      ),
    ...(more > 0
      ? [
          finding(
            'UNDER_REPLICATED',
            `${pluralize(more, 'more segment has', 'more segments have')} lost replicas`,
          ),
        ]
      : []),
  ]
}

/** A replica can be in sync although it is corrupt past its segment's end, which is never read or repaired. */
function corruptReplicaFindings({ members, segments, lagging }: ClusterView): readonly Finding[] {
  return segments
    .map(segment => ({ index: segment.index, nodes: corruptNodes(members, segment) }))
    .filter(({ index, nodes }) => nodes.length > 0 && lagging.some(each => each.index === index))
    .slice(0, segmentsShown)
    .map(({ index, nodes }) =>
      finding(
        'REPLICA_DAMAGED',
        `check the disks of ${nodes.join(', ')}: segment ${index} has a corrupt replica there, ` +
          `which is repaired if the other replicas are intact`,
      ),
    )
}

function membershipView({ members, nodes }: ClusterView): MembershipView {
  return { members: () => members, nodes: () => new Set(nodes.map(({ node }) => node)) }
}
