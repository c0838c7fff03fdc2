// All consumer groups, in memory, backed by rows in the state store. Indexes find the groups affected by a topic or a
// broker session without a scan.
//
//   group row      members and claims        written when any of them changes
//   offset row     one partition's commit    written separately, so a commit does not rewrite its group

import { heapWeights, reweigh } from '../heap-size.ts'
import { addTo, removeFrom } from '../set-map.ts'
import type { Steps } from '../steps.ts'
import { groupKey, groupOffsetKey, groupOffsetRange, prefixRange } from '../store/keys.ts'
import { packRow } from '../store/row-bytes.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import type { TopicState } from '../topics/topics.ts'
import { unpackRow } from '../trusted-frame.ts'
import type { BalancedGroup } from './balance.ts'
import type { ClassicArrangement } from './classic.ts'
import type { GroupCommit } from './commands.ts'
import { type Assignor, type CommittedOffset, committed, type Member } from './group.ts'
import { GroupMap } from './group-map.ts'
import { decodeGroup, encodeGroup } from './group-rows.ts'
import { assignmentBytes, memberBytes, offsetBytes } from './group-size.ts'
import { forgetTopic } from './group-status.ts'
import { Holdings } from './holdings.ts'
import { SubscribedPatterns } from './subscribed-patterns.ts'

/** Maximum consumer groups in the cluster. */
export const groupsMax = 100_000

/** A committed offset. */
interface OffsetRow {
  /** The id of the group. */
  g: number
  /** `topicId` */
  t: number
  /** `partition` */
  p: number
  /** `offset` */
  o: number
  /** `metadata` */
  m: string
  /** `committedAt` */
  c: number
  /** `leaderEpoch` */
  e?: number
}

export class GroupRegistry {
  readonly byName = new GroupMap<BalancedGroup>(
    () => heapWeights.group,
    'consumer groups',
    groupsMax,
    'groupsMax',
  )
  nextGroupId = 1
  /** The heap that members and their assignments take. */
  memberBytes = 0
  /** Groups with members that use Kafka's classic protocol. */
  readonly classic = new Set<BalancedGroup>()
  readonly patterns: SubscribedPatterns<BalancedGroup>
  private readonly store: StateStore
  private readonly byTopicName = new Map<string, Set<BalancedGroup>>()
  private readonly bySession = new Map<number, Set<BalancedGroup>>()
  private readonly indexed = new Map<BalancedGroup, IndexKeys>()
  private readonly dirtyGroups = new Set<BalancedGroup>()
  /** Partitions with unstored commits, by group and topic. */
  private readonly dirtyOffsets = new Map<BalancedGroup, Map<number, Set<number>>>()
  /** Groups with offsets or claims, by topic id. */
  private readonly byTopic = new Map<number, Set<BalancedGroup>>()
  private deletions: StoreOp[] = []
  private offsetsBytes = 0

  /** No pattern matches a topic that `isExcluded`. */
  constructor(store: StateStore, isExcluded: (topic: TopicState) => boolean) {
    this.store = store
    this.patterns = new SubscribedPatterns(isExcluded)
  }

  /** The heap that groups and their offsets take. */
  get heapBytes(): number {
    return this.byName.heapBytes + this.offsetsBytes
  }

  load(): void {
    const byId = new Map<number, BalancedGroup>()
    for (const [, value] of this.store.range(prefixRange(8))) {
      const group = decodeGroup(value)
      byId.set(group.id, group)
      this.byName.set(group.name, group)
      if ((group.classic?.members.size ?? 0) > 0) this.classic.add(group)
      for (const member of group.members.values()) this.index(group, member)
      this.memberBytes += reweigh(group, assignmentBytes(group))
      this.watchTopics(group)
    }
    for (const [, value] of this.store.range(prefixRange(9))) {
      const row = unpackRow<OffsetRow>(value)
      const group = byId.get(row.g)
      if (group === undefined) continue
      this.put(group, row.t, row.p, {
        offset: row.o,
        metadata: row.m,
        committedAt: row.c,
        ...(row.e === undefined ? {} : { leaderEpoch: row.e }),
      })
    }
  }

  create(name: string, assignor: Assignor, time: number): BalancedGroup {
    const group: BalancedGroup = {
      id: this.nextGroupId++,
      name,
      assignor,
      generation: 0,
      members: new Map(),
      claims: new Map(),
      offsets: new Map(),
      emptySince: time,
      holdings: new Holdings(),
      balance: undefined,
      classic: undefined,
      hadKafkaMember: false,
      history: undefined,
      hasOnlyStarts: false,
      heapBytes: 0,
    }
    this.byName.set(name, group)
    this.watchTopics(group)
    this.changed(group)
    return group
  }

  /** Removes a group, which must have no members. */
  delete(group: BalancedGroup): void {
    this.dirtyOffsets.delete(group)
    const topics = [...group.offsets.keys()]
    for (const topicId of topics) this.dropOffsets(group, topicId)
    this.memberBytes += reweigh(group, 0)
    group.holdings.clear()
    for (const topicId of topics) this.reindexTopic(group, topicId)
    this.deletions.push({ type: 'deleteRange', ...groupOffsetRange(group.id) })
    this.byName.delete(group.name)
    this.dirtyGroups.delete(group)
    this.deletions.push({ type: 'delete', key: groupKey(group.id) })
  }

  setClassic(group: BalancedGroup, classic: ClassicArrangement | undefined): void {
    group.classic = classic
    group.hadKafkaMember = false
    group.history = undefined
    if ((classic?.members.size ?? 0) > 0) this.classic.add(group)
    else this.classic.delete(group)
    this.changed(group)
  }

  commit(group: BalancedGroup, topicId: number, partition: number, value: CommittedOffset): void {
    this.put(group, topicId, partition, value)
    const ofGroup = this.dirtyOffsets.get(group) ?? new Map<number, Set<number>>()
    const ofTopic = ofGroup.get(topicId) ?? new Set()
    if (ofTopic.size === 0) this.dirtyOffsets.set(group, ofGroup.set(topicId, ofTopic))
    ofTopic.add(partition)
  }

  /** Commits a list of offsets. Optimized for consecutive offsets of the same topic. */
  commitEach(group: BalancedGroup, offsets: GroupCommit['offsets'], committedAt: number): void {
    let current: number | undefined
    let ofTopic = new Map<number, CommittedOffset>()
    let dirty = new Set<number>()
    for (const [topicId, partition, offset, , metadata] of offsets) {
      const value = { offset, metadata, committedAt }
      if (topicId === current) {
        this.setOffset(ofTopic, partition, value)
        dirty.add(partition)
        continue
      }
      this.commit(group, topicId, partition, value)
      current = topicId
      ofTopic = group.offsets.get(topicId) ?? ofTopic
      dirty = this.dirtyOffsets.get(group)?.get(topicId) ?? dirty
    }
  }

  /** Commits the same offset to many partitions of a topic. */
  commitAll(
    group: BalancedGroup,
    topicId: number,
    partitions: Iterable<number>,
    value: CommittedOffset,
  ): void {
    const offsets = group.offsets.get(topicId) ?? new Map<number, CommittedOffset>()
    const ofGroup = this.dirtyOffsets.get(group) ?? new Map<number, Set<number>>()
    const ofTopic = ofGroup.get(topicId) ?? new Set()
    for (const partition of partitions) {
      this.setOffset(offsets, partition, value)
      ofTopic.add(partition)
    }
    if (offsets.size > 0 && !group.offsets.has(topicId)) {
      this.addOffsets(group, topicId, offsets)
    }
    if (ofTopic.size > 0) this.dirtyOffsets.set(group, ofGroup.set(topicId, ofTopic))
  }

  /** Must be called when a client commits or resets offsets. */
  markProgress(group: BalancedGroup): void {
    if (!group.hasOnlyStarts) return
    group.hasOnlyStarts = false
    this.changed(group)
  }

  /** Drops a committed offset. */
  deleteOffset(group: BalancedGroup, topicId: number, partition: number): void {
    const ofTopic = group.offsets.get(topicId)
    const before = ofTopic?.get(partition)
    if (ofTopic === undefined || before === undefined) return
    ofTopic.delete(partition)
    this.offsetsBytes -= offsetBytes(before.metadata)
    if (ofTopic.size === 0) {
      this.dropOffsets(group, topicId)
      this.reindexTopic(group, topicId)
    }
    this.dirtyOffsets.get(group)?.get(topicId)?.delete(partition)
    this.deletions.push({ type: 'delete', key: groupOffsetKey(group.id, topicId, partition) })
  }

  /** Drops the committed offsets of a deleted topic. */
  deleteTopicOffsets(group: BalancedGroup, topicId: number): void {
    if (!group.offsets.has(topicId)) return
    this.dirtyOffsets.get(group)?.delete(topicId)
    this.dropOffsets(group, topicId)
    this.reindexTopic(group, topicId)
    this.deletions.push({ type: 'deleteRange', ...groupOffsetRange(group.id, topicId) })
  }

  /** Must be called when members or claims have changed. Offsets are tracked separately. */
  changed(group: BalancedGroup): void {
    this.dirtyGroups.add(group)
    if (this.byName.get(group.name) === group)
      this.memberBytes += reweigh(group, assignmentBytes(group))
  }

  /** Adds a member, replacing the one with the same id. */
  setMember(group: BalancedGroup, member: Member): void {
    const before = group.members.get(member.id)
    if (before === member) return
    group.members.set(member.id, member)
    // Index the new member first, because a pattern's matches are dropped with its last subscriber.
    this.index(group, member)
    if (before !== undefined) this.unindex(group, before)
    this.changed(group)
  }

  dropMember(group: BalancedGroup, member: Member): void {
    group.members.delete(member.id)
    this.unindex(group, member)
    this.changed(group)
  }

  /** Sets the broker session that holds the member's connection. */
  setSession(group: BalancedGroup, member: Member, session: number | undefined): void {
    this.unindex(group, member, 'session')
    member.session = session
    this.index(group, member, 'session')
    this.changed(group)
  }

  /** Registers a new topic. @returns the groups that subscribe to it, ordered by id */
  topicCreated(topic: TopicState): readonly BalancedGroup[] {
    const found = this.patterns.topicCreated(topic)
    for (const group of this.byTopicName.get(topic.name) ?? []) found.add(group)
    return inOrder(found)
  }

  /** At least the number of groups that would subscribe to a new topic with this name. */
  countSubscribers(name: string): number {
    return (this.byTopicName.get(name)?.size ?? 0) + this.patterns.countSubscribers(name)
  }

  /** The member with this instance id. */
  instance(group: BalancedGroup, instanceId: string | undefined): Member | undefined {
    return instanceId === undefined ? undefined : this.indexed.get(group)?.instances.get(instanceId)
  }

  /** The static member that replaced this member id, if any. */
  successorOf(group: BalancedGroup | undefined, memberId: string): Member | undefined {
    if (group === undefined || group.members.has(memberId)) return undefined
    return this.indexed.get(group)?.successors.get(memberId)
  }

  /** All groups, ordered by id. */
  inOrder(): readonly BalancedGroup[] {
    return inOrder(this.byName.values())
  }

  /** Groups with members connected to this broker session. */
  attachedTo(session: number): readonly BalancedGroup[] {
    return inOrder(this.bySession.get(session) ?? [])
  }

  /** Groups with offsets or claims for the topic. */
  onTopic(topic: TopicState): readonly BalancedGroup[] {
    return inOrder(this.byTopic.get(topic.id) ?? [])
  }

  *takeChanges(ops: StoreOp[]): Steps {
    for (const deletion of this.deletions) ops.push(deletion)
    this.deletions = []
    for (const group of this.dirtyGroups) {
      ops.push({ type: 'put', key: groupKey(group.id), value: yield* encodeGroup(group) })
      yield
    }
    this.dirtyGroups.clear()
    for (const [group, ofGroup] of this.dirtyOffsets)
      for (const [topicId, partitions] of ofGroup)
        for (const partition of partitions) {
          const value = committed(group, topicId, partition)
          if (value === undefined) continue
          const { offset: o, metadata: m, committedAt: c, leaderEpoch: e } = value
          const row = { g: group.id, t: topicId, p: partition, o, m, c }
          ops.push({
            type: 'put',
            key: groupOffsetKey(group.id, topicId, partition),
            value: packRow(e === undefined ? row : { ...row, e }),
          })
          yield
        }
    this.dirtyOffsets.clear()
  }

  private put(
    group: BalancedGroup,
    topicId: number,
    partition: number,
    value: CommittedOffset,
  ): void {
    const ofTopic = group.offsets.get(topicId) ?? new Map<number, CommittedOffset>()
    if (ofTopic.size === 0) this.addOffsets(group, topicId, ofTopic)
    this.setOffset(ofTopic, partition, value)
  }

  private setOffset(
    ofTopic: Map<number, CommittedOffset>,
    partition: number,
    value: CommittedOffset,
  ): void {
    const before = ofTopic.get(partition)?.metadata
    if (before !== value.metadata)
      this.offsetsBytes +=
        offsetBytes(value.metadata) - (before === undefined ? 0 : offsetBytes(before))
    ofTopic.set(partition, value)
  }

  private addOffsets(
    group: BalancedGroup,
    topicId: number,
    ofTopic: Map<number, CommittedOffset>,
  ): void {
    group.offsets.set(topicId, ofTopic)
    this.offsetsBytes += heapWeights.groupTopic
    this.reindexTopic(group, topicId)
  }

  private dropOffsets(group: BalancedGroup, topicId: number): void {
    for (const { metadata } of group.offsets.get(topicId)?.values() ?? [])
      this.offsetsBytes -= offsetBytes(metadata)
    if (group.offsets.delete(topicId)) this.offsetsBytes -= heapWeights.groupTopic
    group.usedCopies?.delete(topicId)
    if (forgetTopic(group, topicId)) this.changed(group)
  }

  private watchTopics(group: BalancedGroup): void {
    group.holdings.watchTopics(topicId => this.reindexTopic(group, topicId))
  }

  /** Must be called when a group gains its first offset or claim for the topic, or loses its last. */
  private reindexTopic(group: BalancedGroup, topicId: number): void {
    if (group.offsets.has(topicId) || group.holdings.hasTopic(topicId))
      addTo(this.byTopic, topicId, group)
    else removeFrom(this.byTopic, topicId, group)
  }

  private index(group: BalancedGroup, member: Member, only?: 'session'): void {
    const known = this.indexed.get(group)
    const keys = known ?? newKeys()
    if (known === undefined) this.indexed.set(group, keys)
    const { topics, pattern, session, instanceId, former } = member
    if (session !== undefined && increment(keys.sessions, session))
      addTo(this.bySession, session, group)
    if (only === 'session') return
    this.memberBytes += memberBytes(member)
    if (instanceId !== undefined) keys.instances.set(instanceId, member)
    for (const id of former) keys.successors.set(id, member)
    for (const name of topics) if (increment(keys.names, name)) addTo(this.byTopicName, name, group)
    if (pattern !== undefined && increment(keys.patterns, pattern))
      this.patterns.subscribe(pattern, group)
  }

  private unindex(group: BalancedGroup, member: Member, only?: 'session'): void {
    const keys = this.indexed.get(group)
    if (keys === undefined) return
    const { topics, pattern, session, instanceId, former } = member
    if (session !== undefined && decrement(keys.sessions, session))
      removeFrom(this.bySession, session, group)
    if (only === 'session') return
    this.memberBytes -= memberBytes(member)
    // Its replacement may be indexed already.
    if (keys.instances.get(instanceId ?? '') === member) keys.instances.delete(instanceId ?? '')
    for (const id of former) if (keys.successors.get(id) === member) keys.successors.delete(id)
    for (const name of topics)
      if (decrement(keys.names, name)) removeFrom(this.byTopicName, name, group)
    if (pattern !== undefined && decrement(keys.patterns, pattern))
      this.patterns.unsubscribe(pattern, group)
    if (group.members.size === 0) this.indexed.delete(group)
  }
}

/** The topic names, patterns and sessions under which a group is indexed, each with its member count. */
interface IndexKeys {
  readonly names: Map<string, number>
  readonly patterns: Map<string, number>
  readonly sessions: Map<number, number>
  /** Members by instance id, and by the member ids that they replaced. */
  readonly instances: Map<string, Member>
  readonly successors: Map<string, Member>
}

const newKeys = (): IndexKeys => ({
  names: new Map(),
  patterns: new Map(),
  sessions: new Map(),
  instances: new Map(),
  successors: new Map(),
})

/** @returns whether the key is new */
function increment<K>(counts: Map<K, number>, key: K): boolean {
  const before = counts.get(key) ?? 0
  counts.set(key, before + 1)
  return before === 0
}

/** @returns whether the key is now gone */
function decrement<K>(counts: Map<K, number>, key: K): boolean {
  const remaining = (counts.get(key) ?? 1) - 1
  if (remaining > 0) counts.set(key, remaining)
  else counts.delete(key)
  return remaining === 0
}

const inOrder = (groups: Iterable<BalancedGroup>): readonly BalancedGroup[] =>
  [...groups].sort((a, b) => a.id - b.id)
