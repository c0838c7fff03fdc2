// Spreads replicas over racks, so that a replica set keeps its quorum when any one rack is lost. Pure.
//
// A node without a rack counts as a rack of its own. So if no node has a rack, no function here changes the order that
// it is given, apart from sorting by name.

import { majority } from '../majority.ts'
import type { NodeTopology } from './topology.ts'

/** By how many nodes the set misses its quorum after the loss of its largest rack; 0 if it keeps the quorum. */
export function rackExcess(nodes: readonly NodeTopology[]): number {
  return Math.max(0, (groupByRack(nodes)[0]?.length ?? 0) - toleratedFailures(nodes.length))
}

/** The named rack whose loss leaves the set without a quorum, if there is one. */
export function findCriticalRack(nodes: readonly NodeTopology[]): string | undefined {
  const tolerated = toleratedFailures(nodes.length)
  const critical = groupByRack(nodes).filter(({ length }) => length > tolerated)
  return critical.flat().find(({ rack }) => rack !== undefined)?.rack
}

/**
 * Adds candidates to `kept` until the set has `count` nodes or none is left, with the least possible
 * {@link rackExcess}. Earlier candidates are preferred. Returns the added ones.
 */
export function chooseAcrossRacks<T extends NodeTopology>(
  candidates: readonly T[],
  count: number,
  kept: readonly NodeTopology[] = [],
): readonly T[] {
  const chosen: T[] = []
  const left = [...candidates]
  const size = Math.min(count, kept.length + left.length)
  // Racks that can take one more replica without a risk to the quorum are equally good.
  const cost = ({ rack }: T): number => {
    const used = [...kept, ...chosen].filter(each => rack !== undefined && each.rack === rack)
    return Math.max(used.length + 1, toleratedFailures(size))
  }
  while (kept.length + chosen.length < size) {
    const costs = left.map(cost)
    chosen.push(...left.splice(costs.indexOf(Math.min(...costs)), 1))
  }
  return chosen
}

/**
 * Sorts by name, and spaces each rack's nodes evenly: `a1 b1 c1 a2 b2 c2`. Replica sets of consecutive nodes then span
 * the racks, which balances the load of rotating stripes. Each of the `groups` is spaced separately.
 */
export function interleaveRacks<T extends NodeTopology>(
  ...groups: readonly (readonly T[])[]
): readonly T[] {
  const compare = (a: string, b: string): number => Number(a > b) - Number(a < b)
  return groups
    .flatMap(nodes => groupByRack([...nodes].sort((a, b) => compare(a.node, b.node))))
    .flatMap(rack => rack.map((member, i) => ({ member, at: (i + 0.5) / rack.length })))
    .sort(
      ({ member: a, at: aAt }, { member: b, at: bAt }) =>
        aAt - bAt || compare(a.rack ?? '', b.rack ?? '') || compare(a.node, b.node),
    )
    .map(({ member }) => member)
}

/** Group `index` of `count` disjoint ones, which each get an even share of each rack. */
export function disjointGroup<T extends NodeTopology>(
  nodes: readonly T[],
  index: number,
  count: number,
): readonly T[] {
  const dealt = groupByRack(nodes)
    .flat()
    .filter((_, i) => i % count === index)
  return nodes.filter(node => dealt.includes(node))
}

/** The same cyclic order, starting `steps` items later. */
export function rotate<T>(items: readonly T[], steps: number): readonly T[] {
  return items.map((_, i) => items[(i + steps) % items.length] as T)
}

/** The largest rack comes first. Otherwise the order is kept. */
export function groupByRack<T extends NodeTopology>(
  nodes: readonly T[],
): readonly (readonly T[])[] {
  const racks = new Map<string | T, T[]>()
  for (const node of nodes) {
    const key = node.rack ?? node
    racks.set(key, [...(racks.get(key) ?? []), node])
  }
  return [...racks.values()].sort((a, b) => b.length - a.length)
}

function toleratedFailures(replicas: number): number {
  return replicas - majority(replicas)
}
