// Incremental assignment state for one group, kept between rebalances. A join, a leave or a new topic then costs only
// as much as the partitions that it moves, with no scan of all members and partitions. After a change that cannot be
// handled incrementally, the state is rebuilt, with the same result.

import type { ApplyFlags } from '../apply-flags.ts'
import type { Weighed } from '../heap-size.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { TopicState } from '../topics/topics.ts'
import { type Assignment, range, roundRobin, sticky } from './assignors.ts'
import { type Claim, claimKey } from './claim.ts'
import { type Group, type Member, membersOf } from './group.ts'
import { type Assignee, isBefore, MemberHeap, type Slot } from './member-heap.ts'
import { readablePartitions } from './reading-epoch.ts'
import type { SubscribedPatterns } from './subscribed-patterns.ts'
import { subscriptionKey, topicsOf } from './subscription.ts'

/** A group with the assignment state of its last rebalance, if the next one can reuse it. */
export interface BalancedGroup extends Group, Weighed {
  balance: Balance | undefined
}

export interface AssignmentChanges {
  /** Slots whose claim gets a different target, or none. */
  readonly moved: readonly Slot[]
  /** Claims whose owner left. */
  readonly vacant: readonly Claim[]
}

export class Balance implements Assignment {
  /** All subscribed and readable partitions, ordered by topic and partition. */
  readonly slots: Slot[] = []
  private readonly group: Group
  private readonly topics: TopicRegistry
  /** Sorted by id. */
  private readonly assignees: Assignee[] = []
  private readonly byId = new Map<string, Assignee>()
  private readonly heaps = new Map<string, MemberHeap>()
  /** Set if all members subscribe to the same topics. */
  private onlyHeap: MemberHeap | undefined
  /** The heaps whose subscription covers each topic. Equal lists share one array. */
  private readonly byTopic = new Map<number, readonly MemberHeap[]>()
  /** Cache of the members of several heaps, sorted by id. */
  private readonly merged = new Map<readonly MemberHeap[], readonly Assignee[]>()
  /** Topics created since the last `settle`. They have no claims until the next one, as in a rebuild. */
  private newTopics: TopicState[] = []
  /** Members that joined since the last `settle`. */
  private joined: Member[] = []
  /** Slots without an assignee. */
  private free: Slot[] = []
  /** Slots whose assignee may have changed, without duplicates. */
  private touched: Slot[] = []
  private vacant: Claim[] = []
  /** Members that left since the last `settle`. */
  private departed = new Set<string>()
  /** Whether a topic has added partitions, whose eligibility depends on the committed offsets. */
  private hasEpochs = false

  /** Builds the state from the group, creating claims for partitions that have none. */
  constructor(group: Group, topics: TopicRegistry, patterns: SubscribedPatterns) {
    this.group = group
    this.topics = topics
    for (const member of membersOf(group)) this.addAssignee(member)
    this.subscribe(topics, patterns)
    for (const topicId of [...this.byTopic.keys()].sort((a, b) => a - b)) {
      const topic = topics.byId.get(topicId)
      if (topic === undefined) continue
      if (topic.epochs.length > 1) this.hasEpochs = true
      this.addSlots(topicId, readablePartitions(group, topic))
    }
    this.dropUnassignable()
    if (group.assignor === 'sticky') this.keepExisting()
    for (const assignee of this.assignees) assignee.heap.add(assignee)
  }

  /** Whether it can be updated incrementally. Assignors other than `sticky` move many partitions anyway. */
  get isIncremental(): boolean {
    return this.group.assignor === 'sticky' && !this.hasEpochs
  }

  /** Adds a member. @returns false if a rebuild is needed */
  join(member: Member): boolean {
    // A member that left and rejoined in one entry may still be the target of claims.
    if (!this.heaps.has(subscriptionKey(member)) || this.departed.has(member.id)) return false
    this.joined.push(member)
    return true
  }

  private addJoined(): void {
    if (this.joined.length === 0) return
    const assignees = this.joined.map(member => this.addAssignee(member))
    this.joined = []
    this.assignees.sort((a, b) => (a.id < b.id ? -1 : 1))
    this.updateRanks(0)
    for (const assignee of assignees) assignee.heap.add(assignee)
  }

  /** Removes a member. @returns false if a rebuild is needed */
  leave(memberId: string): boolean {
    this.addJoined()
    const assignee = this.byId.get(memberId)
    // If it was the last member with its subscription, some topics may have no subscriber left.
    if (assignee === undefined || assignee.heap.size === 1) return false
    this.byId.delete(memberId)
    assignee.heap.remove(assignee)
    this.assignees.splice(assignee.rank, 1)
    this.updateRanks(assignee.rank)
    for (const slot of assignee.slots) {
      slot.assignee = undefined
      this.free.push(slot)
    }
    this.departed.add(memberId)
    return true
  }

  /** Reports that the claim's owner has left. */
  vacate(claim: Claim): void {
    this.vacant.push(claim)
  }

  /** Adds a new topic that a member subscribes to. @returns false if a rebuild is needed */
  add(topic: TopicState, patterns: SubscribedPatterns): boolean {
    const { topics } = this
    const last = this.newTopics.at(-1)?.id ?? this.slots.at(-1)?.claim.topicId ?? 0
    if (topic.id <= last || topic.epochs.length > 1) return false
    const all = [...this.heaps.values()]
    const heaps = all.filter(({ subscription: { topics: names, pattern } }) => {
      if (names.includes(topic.name)) return true
      return (
        pattern !== undefined &&
        patterns.matchingTopics(pattern, topics.byName.values()).has(topic.id)
      )
    })
    // Share the array between topics with equal lists, so that they can be compared by identity.
    const before = this.byTopic.get(last)
    const isSame = before?.length === heaps.length && before.every((heap, i) => heap === heaps[i])
    this.byTopic.set(topic.id, isSame ? before : heaps)
    this.newTopics.push(topic)
    return true
  }

  /** Computes the new assignment. */
  settle({ keepsLowestPartitions }: ApplyFlags): AssignmentChanges {
    this.addJoined()
    const { assignor } = this.group
    const known = this.slots.length
    for (const { id, partitions } of this.newTopics)
      if (this.topics.byId.has(id)) this.addSlots(id, partitions.length)
    for (let at = known; at < this.slots.length; at++) this.free.push(this.slots[at] as Slot)
    this.newTopics = []
    if (assignor === 'range') range(this)
    else if (assignor === 'roundrobin') roundRobin(this)
    else sticky(this, this.free.sort(byTopicPartition), keepsLowestPartitions)
    for (const slot of this.free) this.touch(slot)
    const moved = this.touched.filter(({ claim, assignee }) => claim.target !== assignee?.id)
    for (const slot of this.touched) slot.isTouched = false
    const { vacant } = this
    this.free = []
    this.touched = []
    this.vacant = []
    this.departed.clear()
    return { moved, vacant }
  }

  assign(slot: Slot, assignee: Assignee): void {
    const { assignee: holder } = slot
    if (holder === assignee) return
    if (holder !== undefined) holder.heap.removeSlot(holder, slot)
    slot.assignee = assignee
    assignee.heap.addSlot(assignee, slot)
    this.touch(slot)
  }

  /** The least loaded subscriber of the topic; among equals, the first by id. */
  leastLoaded(topicId: number): Assignee | undefined {
    if (this.onlyHeap !== undefined) return this.onlyHeap.leastLoaded
    let best: Assignee | undefined
    for (const { leastLoaded } of this.byTopic.get(topicId) ?? [])
      if (leastLoaded !== undefined && (best === undefined || isBefore(leastLoaded, best)))
        best = leastLoaded
    return best
  }

  /** Whether some member has at least two partitions more than another: only then can a move help. */
  get isUneven(): boolean {
    if (this.onlyHeap !== undefined)
      return this.onlyHeap.maxLoad - (this.onlyHeap.leastLoaded?.slots.size ?? 0) >= 2
    let most = 0
    let least = Number.POSITIVE_INFINITY
    for (const heap of this.heaps.values()) {
      most = Math.max(most, heap.maxLoad)
      least = Math.min(least, heap.leastLoaded?.slots.size ?? least)
    }
    return most - least >= 2
  }

  /** The subscribers of the topic, by id. */
  assigneesOf(topicId: number): readonly Assignee[] {
    const heaps = this.byTopic.get(topicId) ?? []
    if (heaps.length === this.heaps.size) return this.assignees
    return this.merged.getOrInsertComputed(heaps, () =>
      heaps.flatMap(heap => [...heap.assignees()]).sort((a, b) => a.rank - b.rank),
    )
  }

  private touch(slot: Slot): void {
    if (slot.isTouched) return
    slot.isTouched = true
    this.touched.push(slot)
  }

  /** Appends the member to the assignees. */
  private addAssignee(member: Member): Assignee {
    const key = subscriptionKey(member)
    const heap = this.heaps.get(key) ?? new MemberHeap(member)
    this.heaps.set(key, heap)
    const rank = this.assignees.length
    const assignee: Assignee = { id: member.id, rank, slots: new Set(), heap, at: -1 }
    this.assignees.push(assignee)
    this.byId.set(member.id, assignee)
    return assignee
  }

  private updateRanks(from: number): void {
    for (let at = from; at < this.assignees.length; at++) (this.assignees[at] as Assignee).rank = at
  }

  private subscribe(topics: TopicRegistry, patterns: SubscribedPatterns): void {
    const all = [...this.heaps.values()]
    if (all.length === 1) this.onlyHeap = all[0]
    if (this.onlyHeap !== undefined) {
      for (const topicId of topicsOf(this.onlyHeap.subscription, topics, patterns))
        this.byTopic.set(topicId, all)
      return
    }
    const found = new Map<number, number[]>()
    for (const [number, { subscription }] of all.entries())
      for (const topicId of topicsOf(subscription, topics, patterns)) {
        const numbers = found.get(topicId)
        if (numbers === undefined) found.set(topicId, [number])
        else numbers.push(number)
      }
    const same = new Map<string, readonly MemberHeap[]>()
    for (const [topicId, numbers] of found) {
      const key = numbers.join()
      const heaps = same.get(key) ?? numbers.map(number => all[number] as MemberHeap)
      same.set(key, heaps)
      this.byTopic.set(topicId, heaps)
    }
  }

  /** Makes the first `partitions` partitions of a topic assignable. */
  private addSlots(topicId: number, partitions: number): void {
    const { claims, holdings } = this.group
    for (let partition = 0; partition < partitions; partition++) {
      const key = claimKey(topicId, partition)
      let claim = claims.get(key)
      if (claim === undefined) {
        claim = newClaim(topicId, partition)
        claims.set(key, claim)
        holdings.add(claim)
      }
      this.slots.push({ claim, assignee: undefined, isTouched: false })
    }
  }

  /** Claims that can no longer be assigned lose their target. */
  private dropUnassignable(): void {
    const { claims } = this.group
    if (claims.size === this.slots.length) return
    const assignable = new Set(this.slots.map(({ claim }) => claim))
    for (const claim of claims.values())
      if (!assignable.has(claim)) this.touched.push({ claim, assignee: undefined, isTouched: true })
  }

  /** Seeds the assignment with the existing targets and owners. Must run before any member is added to a heap. */
  private keepExisting(): void {
    for (const slot of this.slots) {
      const { topicId, target, owner } = slot.claim
      const assignee = this.byId.get(target ?? owner ?? '')
      if (assignee !== undefined && this.byTopic.get(topicId)?.includes(assignee.heap) === true) {
        slot.assignee = assignee
        assignee.slots.add(slot)
        if (target === undefined) this.touch(slot)
      } else this.free.push(slot)
    }
  }
}

function newClaim(topicId: number, partition: number): Claim {
  return {
    topicId,
    partition,
    owner: undefined,
    generation: 0,
    target: undefined,
    revokedAt: undefined,
  }
}

const byTopicPartition = ({ claim: a }: Slot, { claim: b }: Slot): number =>
  a.topicId - b.topicId || a.partition - b.partition
