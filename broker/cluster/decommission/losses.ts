// What the log loses if a node's replicas are discarded. Pure. Each removal passes this check, drained or not.
//
// A server that is down still counts toward a quorum, since it may return. But only a server that reports an entry
// counts as a copy of it.

import { majority } from '../../../loglets/majority.ts'
import type { LogServerId } from '../../../loglets/native/placement.ts'
import { intersect, subtract, union } from '../../../loglets/native/ranges.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { SegmentLoss } from '../../../wire/responses/log.ts'
import { describeLosses } from '../../../wire/text/segment-losses.ts'
import type { LeafSurvey } from '../repair/inventories.ts'
import { leafReplicas, type MembershipView } from '../segment-replicas.ts'

export interface LossInput extends MembershipView {
  readonly leaves: readonly LeafSurvey[]
  /** False while a node runs a release without inventories. A server that is up then counts as complete. */
  readonly hasInventories: boolean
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
  const quorum = majority(leaf.servers.length)
  if (leaf.end === undefined) {
    // An acknowledged entry is on a quorum, so a remaining quorum has it. It may still be in flight to the others.
    if (others.length === 0) return 'records'
    const remaining = isUp(own.server) ? others.filter(({ server }) => isUp(server)) : others
    return remaining.length < quorum ? 'quorum' : undefined
  }
  const { required } = leaf
  if (required.length === 0) return undefined
  const kept = others.map(
    ({ server, held }) => held ?? (!input.hasInventories && isUp(server) ? required : []),
  )
  const discarded = own.status?.condition === 'ready' ? own.status.held : required
  if (subtract(intersect(required, discarded), union(kept)).length > 0) return 'records'
  return others.length < quorum ? 'quorum' : undefined
}

export function lossError(
  node: NodeId,
  isUp: boolean,
  losses: readonly SegmentLoss[],
): LogloomError {
  const remedy = isUp
    ? `drain it first, as \`logloom cluster remove ${node}\` does once all nodes are upgraded`
    : 'start the nodes that are down, or wait until `logloom health` shows no repair'
  return new LogloomError(
    'TOO_FEW_NODES',
    `without ${node}, ${describeLosses(losses)}`,
    { node, losses: losses.slice(0, lossesListedMax) },
    { hint: `${remedy}; to accept the loss, use --force` },
  )
}
