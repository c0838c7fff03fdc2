// The placement monitor's rule for the link view: appends must not wait for a node if a healthier one could replace it.

import type { Segment } from '../../../loglets/chain.ts'
import { majority } from '../../../loglets/majority.ts'
import { type NativePlacement, nativePlacements } from '../../../loglets/native/placement.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { nodeConditions } from '../../../wire/responses/links.ts'
import { findReplacement, type PlacementView } from '../placement-rules.ts'
import type { MembershipView } from '../segment-replicas.ts'

/** Reports a sequencer, or a replica that each quorum needs, if a new placement would use healthier nodes. */
export function unhealthyNode(
  view: MembershipView & PlacementView,
  open: Segment,
): string | undefined {
  const penalties = new Map(view.members().map(({ node, penalty = 0 }) => [node, penalty]))
  const penaltyOf = (node: NodeId): number => penalties.get(node) ?? nodeConditions.indexOf('down')
  const rank = (nodes: readonly NodeId[]): readonly NodeId[] =>
    nodes.toSorted((a, b) => penaltyOf(a) - penaltyOf(b))
  const sequencer = (leaf: NativePlacement): NodeId => leaf.sequencer.node
  const lastOfQuorum = ({ servers }: NativePlacement): NodeId =>
    rank(servers.map(({ node }) => node))[majority(servers.length) - 1] as NodeId

  for (const role of [sequencer, lastOfQuorum]) {
    const worst = rank(nativePlacements(open).map(role)).at(-1)
    // An unreachable node fails the appends, which causes a failover.
    if (worst === undefined || !penalties.has(worst) || penaltyOf(worst) === 0) continue
    const isBetter = findReplacement(view, open)?.every(
      leaf => penaltyOf(role(leaf)) < penaltyOf(worst),
    )
    if (isBetter) return `${worst} of segment ${open.index} is ${nodeConditions[penaltyOf(worst)]}`
  }
  return undefined
}
