// Chooses the log servers of a new leaf (docs/internals/design/log.md, "Placement"). Pure.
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

export interface ReplicaPolicy {
  readonly replicas: number
  /** Whether the servers ack before they sync, so that a power failure can cut a replica (sealed-end.ts). */
  readonly acksEarly: boolean
}

/** Chooses up to `replicas` servers. An absent one is chosen if no live one is left, or for its rack. */
export function chooseReplicas(
  { live, absent }: Candidates,
  policy: ReplicaPolicy,
): readonly Candidate[] {
  const size = Math.min(policy.replicas, live.length + absent.length)
  const required = chooseAcrossRacks(live, size).slice(0, liveTarget(size, policy))
  const others = [...live, ...absent].filter(server => !required.includes(server))
  const added = chooseAcrossRacks(others, size, required)
  // Without one absent server, an odd set has the same majority, and needs one intact replica fewer to find its end.
  const omitsOne = policy.acksEarly && size % 2 === 1
  return [...required, ...(omitsOne ? added.slice(0, -1) : added)]
}

/** How many live servers a set takes before any absent one: at least enough to survive the failure of one. */
function liveTarget(size: number, { acksEarly }: ReplicaPolicy): number {
  return acksEarly ? size : Math.min(size, majority(size) + 1)
}

/**
 * The candidates for leaf `index` of `count` on disjoint servers. Each gets an even share of the live servers and of
 * all servers. If that gives it too few live ones, it shares servers with other leaves.
 */
export function disjointCandidates(
  all: Candidates,
  index: number,
  count: number,
  policy: ReplicaPolicy,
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
  const target = liveTarget(Math.min(policy.replicas, share(index)), policy)
  const live = [...own, ...chooseAcrossRacks(others, target, own)]
  return { live, absent: chooseAcrossRacks(left, share(index), live) }
}
