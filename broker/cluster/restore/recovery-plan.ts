// Decides how the nodes that were restored from a backup come to count again (docs/internals/design/membership.md).
// Pure.
//
//   the intact nodes are a quorum of the voters and of the open segment's replicas    recover   nothing is lost
//   all members are restored and up, so no node knows more than they do together      resume
//   they are a quorum only with the restored nodes, and the operator accepts a loss   accept    the others are fenced
//   otherwise                                                                         wait

import { type Chain, lastSegment, type NodeRecovery } from '../../../loglets/chain.ts'
import type { MetaStoreMember } from '../../../loglets/metastore/cluster-metastore.ts'
import { nativePlacements } from '../../../loglets/native/placement.ts'
import { sealQuorum } from '../../../loglets/native/quorum.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { NodeDescription } from '../node-description.ts'
import { leafReplicas } from '../segment-replicas.ts'
import { hasQuorum, votesOf } from '../votes.ts'

export interface RecoveryView {
  /** The nodes that are up. */
  readonly up: readonly NodeDescription[]
  readonly members: readonly MetaStoreMember[]
  readonly isVoted: boolean
  /** The latest that a node which is up knows. */
  readonly chain: Chain
}

export type RecoveryPlan =
  | { readonly kind: 'recover' }
  | {
      readonly kind: 'resume' | 'accept'
      /** The node that does it. */
      readonly by: NodeId
      /** The members that may have later records. */
      readonly absent: readonly NodeId[]
    }
  | { readonly kind: 'wait'; readonly absent: readonly NodeId[] }

export function planRecovery(view: RecoveryView): RecoveryPlan {
  const { up, members, isVoted, chain } = view
  const votes = votesOf(members, up)
  const excluded = excludedNodes(view)
  const hasVotes = (nodes: readonly NodeId[]): boolean => !isVoted || hasQuorum(votes, nodes)
  const membership = { members: () => up, nodes: () => new Set(votes.members) }
  const leaves = leafReplicas(membership, lastSegment(chain))
  const canSeal = (without: readonly NodeId[]): boolean =>
    leaves.every(
      leaf =>
        leaf.up.filter(({ node }) => !without.includes(node)).length >=
        sealQuorum(leaf.servers.length),
    )
  if (hasVotes(votes.up) && canSeal(excluded)) return { kind: 'recover' }
  const present = [...votes.up, ...votes.restored].sort()
  const absent = votes.members.filter(node => up.every(each => each.node !== node))
  const brokers = up.filter(({ broker, node }) => broker === true && present.includes(node))
  const [accepting] = brokers.flatMap(({ node, acceptsLoss }) => (acceptsLoss ? node : [])).sort()
  // A broker without the flag would not make offsets jump.
  const isUnanimous =
    up.every(({ acceptsLoss }) => !acceptsLoss) || brokers.every(({ acceptsLoss }) => acceptsLoss)
  const isRestored = (node: NodeId): boolean => present.includes(node) && excluded.includes(node)
  // The first of two members is the only voter, but the second has all entries, and would be in any later segment.
  const isPair =
    members.length === 2 && present.length === 2 && leaves.length > 0 && canSeal(excluded)
  if (isUnanimous && (isPair || votes.members.every(isRestored))) {
    return { kind: 'resume', by: present[0] as NodeId, absent }
  }
  return accepting !== undefined && hasVotes(present) && canSeal([])
    ? { kind: 'accept', by: accepting, absent }
    : { kind: 'wait', absent }
}

/** Whether the replicas of a node count again, once the chain records its recovery. */
export function isComplete({ node, index, isForced }: NodeRecovery, chain: Chain): boolean {
  const open = lastSegment(chain)
  const hasReplica = nativePlacements(open).some(({ servers }) =>
    servers.some(each => each.node === node),
  )
  return isForced === true || index < open.index || !hasReplica
}

/** The restored nodes that lack their vote, or whose replicas of the open segment do not count. */
export function excludedNodes({
  up,
  chain,
}: Pick<RecoveryView, 'up' | 'chain'>): readonly NodeId[] {
  return up.flatMap(({ node, restored }) => {
    const recovery = chain.recoveries?.find(({ id }) => id === restored?.id)
    return restored === undefined || (recovery && isComplete(recovery, chain)) ? [] : node
  })
}

/** What the operator should do while these nodes are restored, and why. */
export function describeRecovery(plan: RecoveryPlan, restored: readonly NodeId[]): string {
  const subject =
    restored.length === 0
      ? 'too few nodes are up'
      : `${restored.join(', ')} may lack acknowledged records after a restore from a backup`
  if (plan.kind === 'recover')
    return `do not stop another node yet: ${subject}, which is being repaired`
  const absent = plan.absent.join(', ')
  if (plan.kind !== 'wait') {
    const alternative = absent === '' ? '' : `, unless ${absent} starts now`
    return `wait a few seconds: ${subject}, and the log continues with what the nodes have${alternative}`
  }
  const accept = 'restart a node that runs a broker with --assume-loss, which makes offsets jump'
  if (absent === '') return `${accept}: ${subject}, and too few other nodes are intact`
  return `start ${absent}; if that data is lost for good, ${accept}: ${subject}`
}
