// Orders group members by load, with O(1) access to the least loaded one and O(log n) updates.

import type { Claim } from './claim.ts'
import type { Subscription } from './subscription.ts'

/** An assignable partition. */
export interface Slot {
  readonly claim: Claim
  assignee: Assignee | undefined
  /** Whether its assignee may have changed in this rebalance. */
  isTouched: boolean
}

/** A member, as the assignors see it. */
export interface Assignee {
  readonly id: string
  /** Its index among all members, sorted by id. */
  rank: number
  /** The partitions assigned to it. */
  readonly slots: Set<Slot>
  readonly heap: MemberHeap
  /** Its index in `heap`. */
  at: number
}

/** A min-heap of the members that share a subscription, and can therefore exchange partitions. */
export class MemberHeap {
  readonly subscription: Subscription
  /** The least loaded member is on top. Ties are broken by id. */
  private readonly items: Assignee[] = []
  /** The number of members for each load. */
  private readonly byLoad: number[] = []
  private highest = 0

  constructor(subscription: Subscription) {
    const { topics, pattern } = subscription
    this.subscription = { topics, pattern }
  }

  get size(): number {
    return this.items.length
  }

  get leastLoaded(): Assignee | undefined {
    return this.items[0]
  }

  /** The highest load. */
  get maxLoad(): number {
    return this.highest
  }

  assignees(): Iterable<Assignee> {
    return this.items
  }

  add(assignee: Assignee): void {
    assignee.at = this.items.length
    this.items.push(assignee)
    this.count(assignee.slots.size, 1)
    this.siftUp(assignee)
  }

  remove(assignee: Assignee): void {
    this.count(assignee.slots.size, -1)
    const last = this.items.pop() as Assignee
    if (last === assignee) return
    last.at = assignee.at
    this.items[last.at] = last
    this.siftUp(last)
    this.siftDown(last)
  }

  addSlot(assignee: Assignee, slot: Slot): void {
    assignee.slots.add(slot)
    this.count(assignee.slots.size, 1)
    this.count(assignee.slots.size - 1, -1)
    this.siftDown(assignee)
  }

  removeSlot(assignee: Assignee, slot: Slot): void {
    assignee.slots.delete(slot)
    this.count(assignee.slots.size, 1)
    this.count(assignee.slots.size + 1, -1)
    this.siftUp(assignee)
  }

  private count(load: number, by: 1 | -1): void {
    this.byLoad[load] = (this.byLoad[load] ?? 0) + by
    if (by === 1 && load > this.highest) this.highest = load
    while (this.highest > 0 && (this.byLoad[this.highest] ?? 0) === 0) this.highest--
  }

  private siftUp(assignee: Assignee): void {
    let { at } = assignee
    while (at > 0) {
      const parent = this.items[(at - 1) >> 1] as Assignee
      if (isBefore(parent, assignee)) break
      this.put(parent, at)
      at = (at - 1) >> 1
    }
    this.put(assignee, at)
  }

  private siftDown(assignee: Assignee): void {
    let { at } = assignee
    for (;;) {
      const left = this.items[2 * at + 1]
      if (left === undefined) break
      const right = this.items[2 * at + 2]
      const child = right !== undefined && isBefore(right, left) ? right : left
      if (isBefore(assignee, child)) break
      const next = child.at
      this.put(child, at)
      at = next
    }
    this.put(assignee, at)
  }

  private put(assignee: Assignee, at: number): void {
    this.items[at] = assignee
    assignee.at = at
  }
}

/** Whether the next partition goes to `a` rather than to `b`. */
export function isBefore(a: Assignee, b: Assignee): boolean {
  const difference = a.slots.size - b.slots.size
  return difference === 0 ? a.rank < b.rank : difference < 0
}
