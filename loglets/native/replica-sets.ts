// Chooses the log servers of a new leaf (docs/design/log.md, "Placement"). Pure.
//
// A replica set keeps its size while servers are absent. On only the three live servers of five, a leaf would commit on
// two, and be unavailable without those two even after the other servers have returned. With all five it commits on
// three, so any three have each entry. An absent server counts as an empty replica, which is created on its return.

import { majority } from '../majority.ts'
import type { LogServerId } from './placement.ts'
import { chooseAcrossRacks, disjointGroup } from './racks.ts'
import type { NodeTopology } from './topology.ts'

export type Candidate = LogServerId & NodeTopology

/** Both lists are in the order of preference. */
export interface Candidates {
  readonly live: readonly Candidate[]
  readonly absent: readonly Candidate[]
}

/**
 * Chooses up to `replicas` servers. An absent one is chosen if no live one is left, or for its rack. For its rack it is
 * chosen only if the set still has a live quorum and `spare` more live servers.
 */
export function chooseReplicas(
  { live, absent }: Candidates,
  replicas: number,
  spare: number,
): readonly Candidate[] {
  const size = Math.min(replicas, live.length + absent.length)
  const required = chooseAcrossRacks(live, size).slice(0, majority(size) + spare)
  const others = [...live, ...absent].filter(server => !required.includes(server))
  return [...required, ...chooseAcrossRacks(others, size, required)]
}

/**
 * The candidates for leaf `index` of `count` on disjoint servers. Each gets an even share of the live servers and of
 * all servers. If that gives it no live quorum, it shares servers with other leaves instead of having fewer replicas.
 */
export function disjointCandidates(
  all: Candidates,
  index: number,
  count: number,
  replicas: number,
): Candidates {
  const share = (leaf: number): number =>
    Math.ceil((all.live.length + all.absent.length - leaf) / count)
  let left = all.absent
  for (let leaf = 0; leaf < index; leaf++) {
    const taken = chooseAcrossRacks(left, share(leaf), disjointGroup(all.live, leaf, count))
    left = left.filter(server => !taken.includes(server))
  }
  const own = disjointGroup(all.live, index, count)
  const others = all.live.filter(server => !own.includes(server))
  const quorum = majority(Math.min(replicas, share(index)))
  const live = [...own, ...chooseAcrossRacks(others, quorum, own)]
  return { live, absent: chooseAcrossRacks(left, share(index), live) }
}
