// Leaves the log servers with faulty disks out of a new placement, as far as spare servers can replace them
// (docs/internals/design/network.md, "Disks"). Pure.
//
// A replica set never shrinks for a disk. A failed or full disk stores nothing, so any reachable server is better. A
// slow or suspect one still counts toward the fault tolerance, so it stays if its rack or its links are needed.

import { type DiskCondition, diskConditions, nodeConditions } from '../../wire/responses/links.ts'
import { chooseAcrossRacks, rackExcess } from './racks.ts'
import type { NodeTopology } from './topology.ts'

interface Member extends NodeTopology {
  readonly penalty?: number
  readonly disk?: DiskCondition
}

/** The servers that a placement on `size` distinct servers may use, in the same order. */
export function withoutFaultyDisks<T extends Member>(
  servers: readonly T[],
  size: number,
): readonly T[] {
  // All nodes must drop the same servers, whatever their order.
  const faulty = servers
    .filter(server => diskRank(server) > 0)
    .sort((a, b) => diskRank(b) - diskRank(a) || (a.node < b.node ? -1 : 1))
  return faulty.reduce((kept, server) => {
    const others = kept.filter(each => each !== server)
    return canReplace(server, others, size) ? others : kept
  }, servers)
}

/** The members with the best disks. */
export function preferHealthyDisks<T extends Member>(members: readonly T[]): readonly T[] {
  const best = Math.min(...members.map(diskRank))
  return members.filter(member => diskRank(member) === best)
}

/** 0 for a healthy disk; higher is worse. */
export function diskRank({ disk = 'healthy' }: Pick<Member, 'disk'>): number {
  return diskConditions.indexOf(disk)
}

/** Whether a disk in this condition cannot be relied on to store anything. */
export function isUnusable(disk: DiskCondition | undefined): boolean {
  return disk === 'full' || disk === 'failed'
}

function canReplace(server: Member, others: readonly Member[], size: number): boolean {
  const penaltyOf = ({ penalty = 0 }: Member): number => penalty
  const better = others.filter(other => diskRank(other) < diskRank(server))
  if (isUnusable(server.disk)) {
    const reachable = others.filter(other => penaltyOf(other) < nodeConditions.indexOf('isolated'))
    // It may be the only node that all brokers can reach, which the sequencers need.
    const sequencerPenaltyMax = Math.max(penaltyOf(server), nodeConditions.indexOf('suspect'))
    return reachable.length >= size && better.some(other => penaltyOf(other) <= sequencerPenaltyMax)
  }
  const spares = better.filter(other => penaltyOf(other) <= penaltyOf(server))
  const excess = (nodes: readonly Member[]): number => rackExcess(chooseAcrossRacks(nodes, size))
  return spares.length >= size && excess(spares) <= excess([...spares, server])
}
