// Kafka's partition assignors (KIP-54 for sticky), deterministic across brokers.
//
// Each partition goes to exactly one member that subscribes to its topic, if there is one. The result depends only on
// the order of members by id, and of partitions by topic and number.

import { partitionPoint } from '../../../../wire/binary-search.ts'
import type { Assignee, Slot } from './member-heap.ts'

/** The assignment being computed, and which members are eligible for which partitions. */
export interface Assignment {
  readonly slots: readonly Slot[]
  /** Whether some member has at least two partitions more than another. */
  readonly isUneven: boolean
  /** Members that subscribe to the topic, by id. */
  assigneesOf(topicId: number): readonly Assignee[]
  leastLoaded(topicId: number): Assignee | undefined
  assign(slot: Slot, assignee: Assignee): void
}

/** Assigns consecutive partitions per topic. The first members get one extra each. */
export function range(balance: Assignment): void {
  const { slots } = balance
  for (let from = 0; from < slots.length; ) {
    const { topicId } = (slots[from] as Slot).claim
    let to = from
    while (slots[to]?.claim.topicId === topicId) to++
    const assignees = balance.assigneesOf(topicId)
    const share = Math.floor((to - from) / assignees.length)
    const remainder = (to - from) % assignees.length
    for (const [i, assignee] of assignees.entries())
      for (let n = share + (i < remainder ? 1 : 0); n > 0; n--)
        balance.assign(slots[from++] as Slot, assignee)
    from = to
  }
}

/** Assigns all partitions to the members in rotation. */
export function roundRobin(balance: Assignment): void {
  let nextRank = 0
  for (const slot of balance.slots) {
    const assignees = balance.assigneesOf(slot.claim.topicId)
    const assignee =
      assignees[partitionPoint(assignees, ({ rank }) => rank < nextRank)] ?? assignees[0]
    if (assignee === undefined) continue
    balance.assign(slot, assignee)
    nextRank = assignee.rank + 1
  }
}

/**
 * Assigns `free` partitions to the least loaded members, and moves others only to even out the load. With
 * `keepsLowest`, a member gives up its highest partitions first, as with Kafka's `uniform` assignor.
 */
export function sticky(balance: Assignment, free: readonly Slot[], keepsLowest: boolean): void {
  for (const slot of free) {
    const assignee = balance.leastLoaded(slot.claim.topicId)
    if (assignee !== undefined) balance.assign(slot, assignee)
  }
  const { slots } = balance
  // Each move reduces the sum of the squared loads, so the loop terminates.
  for (let moved = true; moved && balance.isUneven; ) {
    moved = false
    for (let n = 0; n < slots.length; n++) {
      const slot = slots[keepsLowest ? slots.length - 1 - n : n] as Slot
      const { assignee: holder } = slot
      if (holder === undefined) continue
      const assignee = balance.leastLoaded(slot.claim.topicId)
      if (assignee === undefined || holder.slots.size - assignee.slots.size < 2) continue
      balance.assign(slot, assignee)
      moved = true
      if (!balance.isUneven) return
    }
  }
}
