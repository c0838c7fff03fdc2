// The placement monitor's rule for the disks: the open segment leaves a faulty disk if a new placement would avoid it.

import type { Segment } from '../../../loglets/chain.ts'
import type { NativePlacement } from '../../../loglets/native/placement.ts'
import type { NodeId } from '../../../loglets/ports/net.ts'
import type { DiskCondition } from '../../../wire/responses/links.ts'
import { findReplacement, type PlacementView } from '../placement-rules.ts'
import { nativeLeaves } from '../repair/leaves.ts'
import type { MembershipView } from '../segment-replicas.ts'

/** Worst first. A suspect disk works, so it keeps what it has. */
const faults: readonly DiskCondition[] = ['failed', 'full', 'slow']

export function faultyDisk(
  view: MembershipView & PlacementView,
  open: Segment,
): string | undefined {
  const members: ReturnType<MembershipView['members']> = view.members()
  if (members.every(({ disk, misplacedReplicas }) => !disk && !misplacedReplicas)) return undefined
  const [current, next] = [nativeLeaves(open), findReplacement(view, open)]
  if (next === undefined) return undefined
  // Each move lowers the count for one fault, and raises none for a worse one, so the moves terminate.
  for (const fault of faults) {
    const nodes = members.flatMap(({ node, disk }) => (disk === fault ? node : []))
    const [before, after] = [usedBy(current, nodes), usedBy(next, nodes)]
    if (after.length > before.length) return undefined
    if (after.length === before.length) continue
    const left = before.filter(node => !after.includes(node))
    return `the disk of ${left.join(', ')} of segment ${open.index} is ${fault}`
  }
  const misplaced = members.find(({ misplacedReplicas = [] }) =>
    current.some(({ id }) => misplacedReplicas.includes(id)),
  )
  return misplaced && `${misplaced.node} has a replica of segment ${open.index} on a faulty disk`
}

/** Those of the nodes that have a replica or a sequencer. */
function usedBy(leaves: readonly NativePlacement[], nodes: readonly NodeId[]): readonly NodeId[] {
  const used = leaves.flatMap(({ sequencer, servers }) => [sequencer, ...servers])
  return nodes.filter(node => used.some(each => each.node === node))
}
