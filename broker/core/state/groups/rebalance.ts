// Computes a group's target assignment after members, subscriptions or topics change, and reconciles claims with it.

import type { ApplyFlags } from '../apply-flags.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import { Balance, type BalancedGroup } from './balance.ts'
import { type Claim, claimKey } from './claim.ts'
import type { SubscribedPatterns } from './subscribed-patterns.ts'

/**
 * Updates the targets and reassigns the partitions that are free. Starts a new generation if a target has changed.
 * `time` is log time.
 * @returns the claims with a new target, if the group has members
 */
export function rebalance(
  group: BalancedGroup,
  topics: TopicRegistry,
  patterns: SubscribedPatterns,
  time: number,
  flags: ApplyFlags,
): readonly Claim[] {
  if (group.members.size === 0) return clearClaims(group)
  const { holdings, claims } = group
  const balance = group.balance ?? new Balance(group, topics, patterns)
  const { moved, vacant } = balance.settle(flags)
  for (const { claim, assignee } of moved) holdings.setTarget(claim, assignee?.id)
  if (moved.length > 0) group.generation++
  const changed = moved.map(({ claim }) => claim)
  const unsettled = group.balance === undefined ? [...claims.values()] : [...vacant, ...changed]
  for (const claim of unsettled) {
    reconcile(group, claim, time)
    const isUnused = claim.owner === undefined && claim.target === undefined
    if (isUnused && claims.delete(claimKey(claim.topicId, claim.partition))) holdings.remove(claim)
  }
  group.balance = balance.isIncremental ? balance : undefined
  return changed
}

/** Clears all claims of a group without members. */
function clearClaims(group: BalancedGroup): readonly Claim[] {
  for (const { target } of group.claims.values()) {
    if (target === undefined) continue
    group.generation++
    break
  }
  group.claims.clear()
  group.holdings.clear()
  group.balance = undefined
  return []
}

/** Advances a claim one step toward its target. */
export function reconcile(group: BalancedGroup, claim: Claim, time: number): void {
  const { holdings } = group
  if (claim.owner !== undefined && !group.members.has(claim.owner))
    holdings.setOwner(claim, undefined)
  if (claim.owner === claim.target) {
    claim.revokedAt = undefined
    return
  }
  if (claim.owner !== undefined) {
    claim.revokedAt ??= time
    return
  }
  // The target may have left earlier in this entry. The rebalance at the end of the entry resolves that.
  if (claim.target !== undefined && !group.members.has(claim.target)) return
  holdings.setOwner(claim, claim.target)
  claim.generation = group.generation
  claim.revokedAt = undefined
}

/** Sorts claims by topic and partition. */
export function sortedClaims(claims: Iterable<Claim>): readonly Claim[] {
  return [...claims].sort((a, b) => a.topicId - b.topicId || a.partition - b.partition)
}
