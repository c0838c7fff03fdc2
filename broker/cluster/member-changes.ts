// Decides the next change of the metastore's members (docs/internals/design/membership.md). Pure.
//
//   cluster add ──► learner ── has caught up, and the voters can do without it ──► member
//
// A member is identified by name and data directory, so that a node that lost its disk gets a new vote instead of using
// its old one with empty state.

import { type MetaStoreMember, nodeOf } from '../../loglets/metastore/cluster-metastore.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import { isServing, type NodeDescription } from './node-description.ts'
import { hasQuorum, votesOf } from './votes.ts'

export interface MemberView {
  readonly members: readonly MetaStoreMember[]
  /** The nodes that are up. */
  readonly up: readonly NodeDescription[]
  /** The nodes that an operator has added, and has not begun to remove. */
  readonly learners: readonly NodeId[]
  /** False for a metastore on a storage backend, whose availability does not depend on its members. */
  readonly isVoted: boolean
}

/** Adds at most one learner, as the last member. So of an even number, it is the non-voting one. */
export function planMembers(view: MemberView): readonly MetaStoreMember[] {
  const { members, up, learners, isVoted } = view
  const ready = up.filter(
    each => learners.includes(each.node) && !(isVoted && findPromotionBlocker(view, each)),
  )
  const added = ready.map(({ node }) => node).sort()
  return [...members, ...added.slice(0, 1)].map(member => {
    const { directory, store = directory } = up.find(({ node }) => node === nodeOf(member)) ?? {}
    return store === undefined ? member : `${nodeOf(member)}@${store}`
  })
}

/** Why a learner that is up gets no vote yet, with the remedy first. */
export function findPromotionBlocker(
  { members, up }: Pick<MemberView, 'members' | 'up'>,
  learner: NodeDescription,
): string | undefined {
  const { node, level, broker, url, hasReplayed = url !== undefined } = learner
  const others = up.filter(each => each !== learner)
  const finalized = Math.max(0, ...others.map(each => each.finalized))
  if (level < finalized) {
    return `upgrade node ${node}: it supports feature level ${level}, and the cluster needs ${finalized}`
  }
  const votes = votesOf([...members, node], others)
  const missing = members.map(nodeOf).filter(each => !votes.up.includes(each))
  if (!hasQuorum(votes)) {
    return (
      `start ${missing.join(', ')}, or run \`logloom cluster remove\` for the nodes that are lost: ` +
      `node ${node} gets its vote once the quorum does not depend on it`
    )
  }
  // While no broker serves, the log may be waiting for this node's log server.
  const isCaughtUp = broker !== true || hasReplayed || !others.some(isServing)
  return isCaughtUp ? undefined : `do not stop a node yet: node ${node} is catching up with the log`
}
