// What the log loses if a node's replicas are discarded. Pure. Each removal passes this check, drained or not.
//
// Only a server that reports an entry counts as a copy of it. One that is down may never return, so it counts toward
// the quorum of a sealed segment, which the repair can restore, but not toward that of the open one.

import { majority } from '../../../loglets/majority.ts'
import type { LogServerId } from '../../../loglets/native/placement.ts'
import { sealQuorum } from '../../../loglets/native/quorum.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { covers, intersect, union } from '../../../loglets/ranges.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { SegmentLoss } from '../../../wire/responses/log.ts'
import { describeLosses } from '../../../wire/text/node-removal.ts'
import { isSurveyed, type LeafSurvey } from '../repair/inventories.ts'
import { leafReplicas, type MembershipView } from '../segment-replicas.ts'

export interface LossInput extends MembershipView {
  readonly leaves: readonly LeafSurvey[]
}

const lossesListedMax = 1000

/** The worst loss of each affected segment, in chain order. */
export function findLosses(input: LossInput, node: NodeId): readonly SegmentLoss[] {
  const losses = new Map<number, SegmentLoss>()
  for (const leaf of input.leaves) {
    const { index, start, end } = leaf.segment
    const loses = lossOf(input, leaf, node)
    if (loses !== undefined && losses.get(index)?.loses !== 'records')
      losses.set(index, { index, start, ...(end === undefined ? {} : { end }), loses })
  }
  return [...losses.values()]
}

function lossOf(
  input: LossInput,
  leaf: LeafSurvey,
  node: NodeId,
): SegmentLoss['loses'] | undefined {
  const { gone = [], up = [] } = leafReplicas(input, leaf.segment)[leaf.leaf] ?? {}
  const isUp = (server: LogServerId): boolean => up.some(each => each.node === server.node)
  const present = leaf.replicas.filter(({ server }) => !gone.some(at => at.node === server.node))
  // An offline log directory may be mounted again, so its replica is not given up lightly either.
  const own = leaf.replicas.find(({ server }) => server.node === node)
  const { store = own?.server.store } = input.members().find(each => each.node === node) ?? {}
  if (own === undefined || store !== own.server.store) return undefined
  const others = present.filter(replica => replica !== own)
  const { length } = leaf.servers
  // Half of an even number can end the segment without a server that is down, such as the second of two nodes.
  const quorum = isUp(own.server) ? majority(length) : sealQuorum(length)
  const working = others.filter(
    ({ server, status }) =>
      isUp(server) && status?.condition !== 'failed' && status?.condition !== 'lost',
  )
  if (leaf.end === undefined) {
    // An acknowledged entry is on a quorum, so a remaining quorum has it. It may still be in flight to the others.
    if (others.length === 0) return 'records'
    return working.length < quorum ? 'quorum' : undefined
  }
  const { required } = leaf
  if (required.length === 0) return undefined
  const discarded = isSurveyed(own) ? intersect(required, own.held ?? []) : required
  if (!covers(union(others.map(({ held = [] }) => held)), discarded)) return 'records'
  return others.length < quorum ? 'quorum' : undefined
}

export function lossError(
  node: NodeId,
  isUp: boolean,
  losses: readonly SegmentLoss[],
): LogloomError {
  const remedy = isUp
    ? `drain it first, as \`logloom cluster remove ${node}\` does`
    : 'start the nodes that are down, or wait until `logloom health` shows no repair'
  return new LogloomError(
    'TOO_FEW_NODES',
    `without ${node}, ${describeLosses(losses)}`,
    { node, losses: losses.slice(0, lossesListedMax) },
    { hint: `${remedy}; to accept the loss, use --force` },
  )
}
