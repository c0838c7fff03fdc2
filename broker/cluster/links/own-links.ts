// What the link view means for the clients of this node's broker.

import type { Segment } from '../../../loglets/chain.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { isServing } from '../node-description.ts'
import { nativeLeaves } from '../repair/leaves.ts'
import type { Roster } from '../roster.ts'
import { isImpaired } from './link-view.ts'

type RosterView = Pick<Roster, 'view' | 'connected'>

export interface OwnLinks {
  /**
   * - `cut-off`: it lacks a link to a sequencer, so its readers would miss new records even if it can still append
   * - `incomplete`: the same without a fully connected majority, so it is unknown whether another broker does better
   */
  readonly state: 'usable' | 'slow' | 'cut-off' | 'incomplete'
  /** How long its requests to other nodes take. */
  readonly latencyMs: number
}

export function judgeOwnLinks(roster: RosterView, open: Segment | undefined): OwnLinks {
  const { view } = roster
  const latencyMs = view.latencyMs()
  const sequencers = open === undefined ? [] : nativeLeaves(open).map(leaf => leaf.sequencer.node)
  const unlinked = sequencers.filter(node => !view.isLinked(node))
  if (!shouldAvoid(roster, view.self)) {
    const isIncomplete = !view.hasMajority && unlinked.some(node => view.condition(node) !== 'down')
    return { state: isIncomplete ? 'incomplete' : 'usable', latencyMs }
  }
  if (view.condition(view.self) === 'slow') return { state: 'slow', latencyMs }
  if (unlinked.length > 0) return { state: 'cut-off', latencyMs }
  // A node with very little bandwidth loses some of its links, and the others are slow.
  const isSlow = [...view.reports.keys()].some(peer => view.link(peer, view.self)?.state === 'slow')
  return { state: isSlow ? 'slow' : 'usable', latencyMs }
}

/** Whether the node's links are slow or incomplete, and a broker with good ones can take its clients. */
export function shouldAvoid(roster: RosterView, node: NodeId): boolean {
  const { view } = roster
  // A node that cannot dial has no other members, but still gets their heartbeats.
  const isAlternative = (other: NodeId): boolean => {
    const description = roster.connected(other)
    return description !== undefined && isServing(description) && !isImpaired(view.condition(other))
  }
  return isImpaired(view.condition(node)) && [...view.reports.keys()].some(isAlternative)
}
