// The metastore's voters, as one node sees them (architecture.md 4.3). A vote belongs to a node together with its data
// directory: a node that lost its disk needs a new vote, which only a quorum of the existing voters can grant.

import { majority } from '../../loglets/majority.ts'
import {
  countedMembers,
  type MetaStoreMember,
  nodeOf,
} from '../../loglets/metastore/cluster-metastore.ts'
import type { NodeId } from '../../loglets/ports/net.ts'
import type { NodeDescription } from './roster.ts'

/** The lists include a non-voting member (see `countedMembers`), and the numbers do not. */
export interface Votes {
  readonly members: readonly NodeId[]
  readonly total: number
  readonly needed: number
  /** Nodes that are up with the data directory that holds the vote, and whose disk has not failed. */
  readonly up: readonly NodeId[]
  /** Nodes that are up with a different data directory. */
  readonly replaced: readonly NodeId[]
  /** Nodes that are up with a restored data directory, and have not recovered their vote. */
  readonly restored: readonly NodeId[]
}

export function votesOf(
  voters: readonly MetaStoreMember[],
  members: readonly NodeDescription[],
): Votes {
  const found = { up: [] as NodeId[], replaced: [] as NodeId[], restored: [] as NodeId[] }
  for (const voter of voters) {
    const [node = '', voterDirectory] = voter.split('@')
    const member = members.find(each => each.node === node)
    if (member === undefined) continue
    // The directory is unknown until the metastore has recorded it.
    const { directory = voterDirectory, restored } = member
    if (directory !== (voterDirectory ?? directory)) found.replaced.push(node)
    else if (restored?.hasVote === false) found.restored.push(node)
    else if (member.disk !== 'failed') found.up.push(node)
  }
  const total = countedMembers(voters).length
  return { members: voters.map(nodeOf), total, needed: majority(total), ...found }
}

/** How many of these nodes have a vote that counts. */
export function countVotes(votes: Votes, nodes = votes.up): number {
  return countedMembers(votes.members).filter(node => nodes.includes(node)).length
}

export function hasQuorum(votes: Votes, nodes = votes.up): boolean {
  return countVotes(votes, nodes) >= votes.needed
}

/** Whether so many voters lost their data directories that the rest can never form a quorum. */
export function isQuorumLost(votes: Votes): boolean {
  return votes.total > 0 && votes.total - countVotes(votes, votes.replaced) < votes.needed
}

/** Whether the live voters have a quorum to remove `node`, and are a majority of the members that stay. */
export function canRemove(votes: Votes, node: NodeId): boolean {
  const { members, up } = votes
  return hasQuorum(votes) && up.filter(each => each !== node).length >= majority(members.length - 1)
}
