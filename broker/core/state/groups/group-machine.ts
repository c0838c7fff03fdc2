// Applies consumer group commands (architecture.md 5.2; KIP-848 for the protocol, KIP-345 for static membership).
// Deterministic; uses log time.
//
// A partition has one owner at a time. A commit is atomic, and accepted only from the owner in the current generation.
// A member keeps its partitions while it is disconnected for less than its session timeout.

import { isCopy } from '../../../../wire/copies.ts'
import { isReplayTopicName, sourceTopicName } from '../../../../wire/topic-name.ts'
import type { ApplyFlags } from '../apply-flags.ts'
import {
  type ApplyContext,
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejected,
} from '../decisions.ts'
import type { StateHash } from '../state-hash.ts'
import { markCopyUsed } from '../topics/copies.ts'
import { deleteReplayTopics } from '../topics/replay-topics.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { TopicState } from '../topics/topics.ts'
import type { BalancedGroup } from './balance.ts'
import { type Claim, claimKey } from './claim.ts'
import { type ClassicMember, memberCount } from './classic.ts'
import { ClassicMachine } from './classic-machine.ts'
import type { ClassicOffset, GroupCommand, GroupCommit } from './commands.ts'
import { readSubscription } from './consumer-protocol.ts'
import { committed, isConsumerGroup, isExpired, type Member, membersOf } from './group.ts'
import { noteCommit } from './group-status.ts'
import { groupEpochOf } from './member-epoch.ts'
import { canUpgrade, upgrade } from './migration.ts'
import { reachesEnd, readablePartitions } from './reading-epoch.ts'
import { rebalance, reconcile, sortedClaims } from './rebalance.ts'
import type { GroupRegistry } from './registry.ts'
import { StartOffsets } from './start-offsets.ts'
import { patternsMax } from './subscribed-patterns.ts'

export const groupMembersMax = 1000
/** Number of previous member ids remembered per static member. */
const formerIdsMax = 4
/** How far a recovery raises a generation. Kafka's epochs have 31 bits, so generations from 2³⁰ on are not raised. */
const lostGenerations = 2 ** 16

type Offsets = GroupCommit['offsets'] | readonly ClassicOffset[]
type JoinCommand = GroupCommand & { readonly type: 'joinGroup' }
type ConnectionCommand = GroupCommand & { readonly type: 'attachMember' | 'detachMember' }

export class GroupMachine {
  readonly registry: GroupRegistry
  /** Changed groups and their affected members. The caller clears it. */
  readonly touched = new Map<string, Set<string>>()
  private readonly topics: TopicRegistry
  private readonly hash: StateHash
  private readonly flags: () => ApplyFlags
  /** See `History.findRecoveryId`. */
  private readonly recoveryId: () => number | undefined
  /** Groups to rebalance at the end of the entry; undefined if each command rebalances immediately. */
  private deferred: Set<BalancedGroup> | undefined
  private readonly starts: StartOffsets
  readonly classic: ClassicMachine

  constructor(
    registry: GroupRegistry,
    topics: TopicRegistry,
    hash: StateHash,
    flags: () => ApplyFlags,
    recoveryId: () => number | undefined,
  ) {
    this.recoveryId = recoveryId
    this.registry = registry
    this.topics = topics
    this.hash = hash
    this.flags = flags
    this.starts = new StartOffsets(registry, topics, hash)
    this.classic = new ClassicMachine({
      registry,
      topics,
      hash,
      changed: group => this.changed(group),
      advance: (...commit) => this.advance(...commit),
      flags,
    })
  }

  apply(command: GroupCommand, context: ApplyContext): Outcome {
    switch (command.type) {
      case 'joinGroup':
        return this.join(command, context)
      case 'leaveGroup':
        return this.withMember(command, (group, member) => this.leave(group, [member], context))
      case 'detachMember':
        return this.detach(command, context)
      case 'attachMember':
        return this.attach(command, context)
      case 'releasePartitions':
        return this.withMember(command, (group, member) =>
          this.release(group, member, command.partitions, context),
        )
      case 'commitOffsets':
        return this.checkCommit(command) ?? this.commit(command, context)
      case 'resetOffsets':
        return this.reset(command, context)
      case 'deleteGroup':
        return this.withEmpty(command.group, group => {
          this.remove(group)
          this.touch(group)
          return done
        })
      case 'arrangeClassicGroup':
      case 'commitClassicOffsets':
      case 'deleteOffsets':
        return this.classic.apply(command, context)
      case 'sweepGroups':
        break
    }
    return this.sweepAll(command, context)
  }

  /** Defers rebalances until {@link runDeferredRebalances}. */
  deferRebalances(): void {
    this.deferred = new Set()
  }

  /** Rebalances each group once for all changes since {@link deferRebalances}. */
  runDeferredRebalances(time: number): void {
    const deferred = [...(this.deferred ?? [])].sort((a, b) => a.id - b.id)
    this.deferred = undefined
    for (const group of deferred) {
      if (this.registry.byName.get(group.name) !== group) continue
      const moved = rebalance(group, this.topics, this.registry.patterns, time, this.flags())
      this.hash.number(group.id)
      this.hash.number(group.generation)
      let before: string | undefined
      for (const { topicId, partition, target = '' } of sortedClaims(moved)) {
        this.hash.number(topicId)
        this.hash.number(partition)
        if (target !== before) this.hash.string(target)
        before = target
      }
      this.changed(group)
    }
  }

  topicCreated(topic: TopicState, time: number): void {
    for (const group of this.registry.topicCreated(topic)) {
      this.starts.topicCreated(group, topic, time)
      if (group.balance?.add(topic, this.registry.patterns) === false) group.balance = undefined
      this.scheduleRebalance(group, time)
    }
  }

  /** Must be called when a topic has become a copy or an ordinary topic, which changes the patterns that match it. */
  copyStatusChanged(topic: TopicState, time: number): void {
    if (!this.flags().isolatesCopies || this.topics.byName.get(topic.name) !== topic) return
    const becameCopy = isCopy(topic)
    if (becameCopy) this.registry.patterns.topicDeleted(topic.id)
    const groups = becameCopy ? this.registry.onTopic(topic) : this.registry.topicCreated(topic)
    for (const group of groups) {
      if (!becameCopy) this.starts.topicCreated(group, topic, time)
      group.balance = undefined
      this.scheduleRebalance(group, time)
    }
  }

  /** Handles new partitions, numbered from `from`. */
  partitionsAdded(topic: TopicState, from: number, time: number): void {
    // Groups that already consume the topic read the new partitions from the start, as `latest` would skip records
    // written before the assignment.
    const added = topic.partitions.slice(from).map(({ partition }) => partition)
    const first = { offset: topic.partitions[from]?.start ?? 0, metadata: '', committedAt: time }
    for (const group of this.registry.onTopic(topic)) {
      group.balance = undefined
      this.registry.commitAll(group, topic.id, added, first)
      added.forEach(() => this.hash.number(group.id))
    }
    for (const group of this.registry.topicCreated(topic)) {
      this.notifyAll(group)
      this.scheduleRebalance(group, time)
    }
  }

  /** Makes the group read the partitions of its replay topic that it does not read yet, and tells its members. */
  addReplayTopic(group: BalancedGroup, topic: TopicState, time: number): void {
    const added = topic.partitions
      .map(({ partition }) => partition)
      .filter(partition => committed(group, topic.id, partition) === undefined)
    this.registry.commitAll(group, topic.id, added, { offset: 0, metadata: '', committedAt: time })
    if (added.length > 0) this.notifyAll(group)
    this.registry.markProgress(group)
    group.emptySince = time
    this.changed(group)
  }

  /** Must be called after a topic is deleted. */
  topicDeleted(topic: TopicState, time: number): void {
    this.registry.patterns.topicDeleted(topic.id)
    for (const group of this.registry.onTopic(topic)) {
      this.registry.deleteTopicOffsets(group, topic.id)
      for (const { partition } of group.claims.size === 0 ? [] : topic.partitions) {
        const key = claimKey(topic.id, partition)
        const claim = group.claims.get(key)
        if (claim === undefined) continue
        group.claims.delete(key)
        group.holdings.remove(claim)
      }
      group.balance = undefined
      this.scheduleRebalance(group, time)
    }
  }

  /** Must be called when a broker session ends. Detaches the members connected to that broker. */
  sessionClosed(session: number, time: number): void {
    for (const group of this.registry.attachedTo(session)) {
      for (const member of group.members.values()) {
        if (member.session !== session) continue
        this.registry.setSession(group, member, undefined)
        member.detachedAt = time
        group.holdings.wake(member.id)
      }
      this.changed(group)
    }
  }

  /** Restarts all timeouts after a full outage, during which no member could connect. */
  restartTimeouts(time: number): void {
    for (const group of this.registry.inOrder()) {
      let isChanged = false
      for (const member of group.members.values()) {
        if (member.session !== undefined) continue
        member.detachedAt = time
        isChanged = true
      }
      for (const claim of group.claims.values()) {
        if (claim.revokedAt === undefined) continue
        claim.revokedAt = time
        isChanged = true
      }
      if (isChanged) this.changed(group)
    }
  }

  /**
   * Fences all members at a recovery. Their assignments and positions may be from the lost entries, so they must
   * continue at the committed offsets. The SDK does so in a new generation, but Kafka's clients must join again.
   */
  fenceMembers(context: ApplyContext): void {
    for (const group of this.registry.inOrder()) {
      this.classic.removeMembers(group, context)
      if (!isConsumerGroup(group)) continue
      this.skipLostGenerations(group)
      for (const claim of group.claims.values()) claim.generation = group.generation
      this.notifyAll(group)
      this.changed(group)
      const members = membersOf(group).filter(member => this.isKafkaMember(member))
      if (members.length > 0) this.leave(group, members, context)
    }
  }

  /**
   * Fences the classic groups that subscribe to restored topics. Their members may hold positions in deleted topics of
   * the same names, beyond the restored ends, and would skip new records. All other members know topics by their ids.
   */
  topicsRestored(names: ReadonlySet<string>, context: ApplyContext): void {
    if (!this.flags().fencesGroupsAtRestore || names.size === 0) return
    for (const group of this.classicSubscribers(names)) this.classic.removeMembers(group, context)
  }

  /**
   * Gives the running groups of a restored topic the offsets that they lack, at its start. A Kafka client would resolve
   * `latest` only after its next rebalance, and skip the records that are written until then.
   */
  startSubscribers(topic: TopicState, time: number): void {
    const classic = this.classicSubscribers(new Set([topic.name]))
    for (const group of new Set([...this.registry.topicCreated(topic), ...classic]))
      this.starts.topicRestored(group, topic, time)
  }

  private classicSubscribers(names: ReadonlySet<string>): readonly BalancedGroup[] {
    const isSubscriber = ({ subscription }: ClassicMember): boolean =>
      readSubscription(subscription).some(name => names.has(name))
    return this.registry
      .inOrder()
      .filter(
        ({ classic }) =>
          classic?.protocolType === 'consumer' && classic.members.values().some(isSubscriber),
      )
  }

  /** A client can keep its member id, so only the generation fences it. The random part separates two restores. */
  private skipLostGenerations(group: BalancedGroup): void {
    const random = this.recoveryId()
    if (random === undefined || group.generation >= 2 ** 30) return
    group.generation += lostGenerations + (random % lostGenerations)
  }

  /** Like {@link checkCommit}, but also rejects a duplicate. For commits that are atomic with other changes. */
  checkAtomicCommit(commit: GroupCommit): Rejection | undefined {
    const { group: name, memberId, sequence } = commit
    const member = this.registry.byName.get(name)?.members.get(memberId ?? '')
    if (member === undefined || sequence === undefined || sequence > member.commitSequence)
      return this.checkCommit(commit)
    return rejected(
      'STALE_GENERATION',
      `member ${member.id} of group ${name} has already made commit ${member.commitSequence}, ` +
        `so commit ${sequence} is stale`,
      { group: name, memberId: member.id, limit: member.commitSequence, actual: sequence },
    )
  }

  /** Returns the rejection for an invalid commit, or undefined. Has no side effects. */
  checkCommit(commit: GroupCommit): Rejection | undefined {
    const { group: name, memberId, offsets } = commit
    const group = this.registry.byName.get(name)
    if (memberId !== undefined && group?.members.has(memberId) !== true)
      return this.unknownMember(group, name, memberId)
    const members = group === undefined ? 0 : memberCount(group)
    if (memberId === undefined && members > 0)
      return rejected(
        'GROUP_NOT_EMPTY',
        `group ${name} has ${members} members, so only members can commit its offsets`,
        { group: name, actual: members },
      )
    const rejection = group === undefined ? this.registry.byName.checkCapacity(name) : undefined
    if (rejection !== undefined) return rejection
    for (const [topicId, partition, offset, generation] of offsets) {
      const found = this.topics.byId.get(topicId)
      const state = found?.partitions[partition]
      const claimedId = found && this.claimedTopicId(group, found)
      if (state === undefined || found === undefined || claimedId === undefined)
        return rejected('UNKNOWN_TOPIC', `topic ${topicId} has no partition ${partition}`, {
          topicId,
          partition,
        })
      const { name: topic } = found
      const claim =
        memberId === undefined ? undefined : group?.claims.get(claimKey(claimedId, partition))
      if (memberId !== undefined && (claim?.owner !== memberId || claim.generation !== generation))
        return rejected(
          'STALE_GENERATION',
          `${topic}[${partition}] is no longer assigned to ${memberId} in generation ${generation}`,
          { group: name, memberId, topic, partition, actual: generation },
        )
      if (offset > state.next)
        return rejected(
          'OFFSET_OUT_OF_RANGE',
          `${topic}[${partition}] ends at ${state.next}, so offset ${offset} cannot be committed`,
          { topic, partition, start: state.start, end: state.next, actual: offset },
        )
    }
    return undefined
  }

  /** A partition of a replay topic belongs to the owner of its source's. Undefined for another group's replay topic. */
  private claimedTopicId(group: BalancedGroup | undefined, topic: TopicState): number | undefined {
    if (!isReplayTopicName(topic.name)) return topic.id
    if (group?.offsets.has(topic.id) !== true) return undefined
    return this.topics.byName.get(sourceTopicName(topic.name))?.id
  }

  /** Applies a commit that passed {@link checkCommit}. */
  commit(commit: GroupCommit, { time }: ApplyContext): Outcome {
    const { group: name, memberId, sequence } = commit
    const group = this.registry.byName.get(name) ?? this.registry.create(name, 'sticky', time)
    const offsets = this.withoutReplayRewinds(group, commit.offsets)
    const member = memberId === undefined ? undefined : group.members.get(memberId)
    if (member !== undefined && sequence !== undefined) {
      if (sequence <= member.commitSequence) return done
      member.commitSequence = sequence
      this.registry.changed(group)
    }
    if (member === undefined) {
      group.emptySince = time
      this.changed(group)
    }
    this.hash.string(name)
    if (offsets.length > 0) this.registry.markProgress(group)
    this.advance(group, offsets, time, () => {
      this.registry.commitEach(group, offsets, time)
      for (const [topicId, partition, offset] of offsets) {
        this.hash.number(topicId)
        this.hash.number(partition)
        this.hash.number(offset)
      }
    })
    return done
  }

  /** An offset in a replay topic only advances, because the records before it are finished and may be trimmed. */
  private withoutReplayRewinds(
    group: BalancedGroup,
    offsets: GroupCommit['offsets'],
  ): GroupCommit['offsets'] {
    if (this.topics.internal.size === 0) return offsets
    const highest = new Map<string, number>()
    return offsets.filter(([topicId, partition, offset]) => {
      if (!isReplayTopicName(this.topics.byId.get(topicId)?.name ?? '')) return true
      const key = claimKey(topicId, partition)
      if (offset <= (highest.get(key) ?? committed(group, topicId, partition)?.offset ?? 0))
        return false
      highest.set(key, offset)
      return true
    })
  }

  /** See `ClassicDependencies.advance`. */
  private advance(group: BalancedGroup, offsets: Offsets, time: number, write: () => void): void {
    const ending = this.topicsFinishingEpoch(group, offsets)
    write()
    this.markCopiesUsed(group, offsets)
    if (group.leftAt?.size || group.starts?.size)
      for (const [topicId, partition] of offsets)
        if (noteCommit(group, topicId, partition)) this.registry.changed(group)
    // Finishing a partition epoch makes the next epoch's partitions assignable, and the last one has no claim yet.
    const hasNewPartitions = (topic: TopicState): boolean =>
      !group.claims.has(claimKey(topic.id, readablePartitions(group, topic) - 1))
    if (group.members.size > 0 && ending.some(hasNewPartitions)) {
      this.notifyAll(group)
      this.scheduleRebalance(group, time)
    }
  }

  private markCopiesUsed(group: BalancedGroup, offsets: Offsets): void {
    if (!this.flags().isolatesCopies) return
    let previous: number | undefined
    for (const [topicId] of offsets) {
      if (topicId !== previous && markCopyUsed(group, this.topics.byId.get(topicId)))
        this.registry.changed(group)
      previous = topicId
    }
  }

  /** Notifies all members that their read limits have changed, even if no partition moves. */
  private notifyAll(group: BalancedGroup): void {
    group.balance = undefined
    for (const id of group.members.keys()) group.holdings.markChanged(id)
  }

  /** Topics with added partitions in which these offsets reach the end of an earlier epoch. */
  private topicsFinishingEpoch(group: BalancedGroup, offsets: Offsets): readonly TopicState[] {
    const ending = new Set<TopicState>()
    for (const [topicId, partition, offset] of offsets) {
      const topic = this.topics.byId.get(topicId)
      if (topic === undefined || topic.epochs.length === 1) continue
      const before = committed(group, topicId, partition)?.offset ?? 0
      if (reachesEnd(topic, partition, before, offset)) ending.add(topic)
    }
    return [...ending]
  }

  private join(command: JoinCommand, context: ApplyContext): Outcome {
    const { group: name, memberId, instanceId, assignor } = command
    const { time, session } = context
    const known = this.registry.byName.get(name)
    const rejection = this.checkJoin(command, known)
    if (rejection !== undefined) return rejection
    const group = known ?? this.registry.create(name, assignor, time)
    // The group may have had members in the lost entries.
    if (group.generation === 0 && memberCount(group) === 0) this.skipLostGenerations(group)
    if (group.classic !== undefined && group.classic.members.size > 0) {
      upgrade(group, group.classic, { registry: this.registry, topics: this.topics }, time)
      this.scheduleRebalance(group, time)
    }
    group.classic = undefined
    const named = this.registry.instance(group, instanceId)
    const holder = named?.id === memberId ? undefined : named
    const self = group.members.get(memberId)
    const before = self ?? holder
    if (self !== undefined && holder !== undefined) this.leave(group, [holder], context)
    if (before === undefined && group.members.size >= groupMembersMax)
      return rejected(
        'LIMIT_EXCEEDED',
        `group ${name} has reached the limit of ${groupMembersMax} members (groupMembersMax)`,
        { limit: groupMembersMax, actual: group.members.size + 1 },
      )
    const {
      client,
      isClassic,
      topics,
      pattern,
      readsAtOnce,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
    } = command
    if (pattern !== undefined && !this.registry.patterns.canSubscribe(pattern))
      return limitReached('distinct subscription patterns', patternsMax, 'patternsMax')
    const member: Member = {
      id: memberId,
      instanceId,
      topics,
      pattern,
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      session,
      attachment: (before?.attachment ?? 0) + 1,
      detachedAt: undefined,
      commitSequence: before?.id === memberId ? before.commitSequence : 0,
      ...(readsAtOnce === undefined ? {} : { readsAtOnce }),
      former: formerIds(memberId, before, holder),
      ...(client === undefined ? {} : { client }),
      ...(isClassic === undefined ? {} : { isClassic }),
      ...(command.takesReplays && { takesReplays: true }),
    }
    if (this.isKafkaMember(member)) {
      group.hadKafkaMember = true
      if (group.members.size === 0) group.history = undefined
      // A new member's first epoch follows the rebalance that its join causes.
      member.epochFloor = self?.epochFloor ?? groupEpochOf(group) + (before === undefined ? 1 : 0)
    }
    if (before !== undefined && before.id !== memberId) this.takeOver(group, before, member, time)
    const isSame =
      before !== undefined &&
      before.pattern === pattern &&
      before.topics.join() === topics.join() &&
      group.assignor === assignor
    const isIncremental = before === undefined && group.assignor === assignor
    // The group has one assignor: the last member to join sets it.
    group.assignor = assignor
    this.registry.setMember(group, member)
    if (!isSame && !(isIncremental && group.balance?.join(member) === true))
      group.balance = undefined
    const started = command.start && this.starts.subscribe(group, member, command.start, time)
    // A start can be beyond the end of a partition epoch, which makes more partitions assignable.
    const isUnblocked = started?.some(({ epochs }) => epochs.length > 1) === true
    if (isUnblocked) this.notifyAll(group)
    group.holdings.wake(memberId)
    this.hash.string(memberId)
    if (isSame && !isUnblocked) this.changed(group)
    else this.scheduleRebalance(group, time)
    const { generation } = group
    return {
      ok: true,
      result: { group: name, memberId, generation, attachment: member.attachment },
    }
  }

  /** Returns the rejection for a member that must not join. Has no side effects. */
  private checkJoin(command: JoinCommand, known: BalancedGroup | undefined): Rejection | undefined {
    const { group: name, memberId, instanceId, isClassic } = command
    const details = { group: name, memberId }
    if (isClassic === true && (known?.members.size ?? 0) === 0)
      return rejected('STALE_GENERATION', `group ${name} is no longer a consumer group`, details)
    if (known === undefined) return this.registry.byName.checkCapacity(name)
    const holder = this.registry.instance(known, instanceId)
    const isTaken = holder !== undefined && holder.id !== memberId && holder.hasLeft !== true
    if (isTaken && releasesInstanceId(holder) && releasesInstanceId(command))
      return rejected(
        'MEMBER_FENCED',
        `instance id ${instanceId} is in use by member ${holder.id}: stop it, or wait for its session to time out`,
        { ...details, holder: holder.id },
      )
    // A member that was replaced while it was disconnected stays fenced.
    const successor = this.registry.successorOf(known, memberId)
    if (successor !== undefined && successor.hasLeft !== true)
      return this.unknownMember(known, name, memberId)
    const { classic } = known
    if (classic === undefined || classic.members.size === 0) return undefined
    const migrates = this.flags().migratesGroups
    if (migrates && canUpgrade(classic)) return undefined
    const reason = migrates ? 'depend on their own assignor' : "use Kafka's protocol"
    return rejected(
      'INCONSISTENT_GROUP_PROTOCOL',
      `group ${name} has members that ${reason}: stop them first, or use another group`,
      { group: name, kind: 'classic' },
    )
  }

  /** Gives a restarted static member its predecessor's partitions immediately, which fences the predecessor. */
  private takeOver(group: BalancedGroup, before: Member, after: Member, time: number): void {
    const { holdings } = group
    group.balance = undefined
    this.registry.setMember(group, after)
    this.registry.dropMember(group, before)
    for (const claim of group.claims.values()) {
      const { owner, target } = claim
      if (owner !== before.id && target !== before.id) continue
      // Partitions being revoked from the old process are freed now, because the new one never consumed them.
      if (owner === before.id) holdings.setOwner(claim, target === before.id ? after.id : undefined)
      if (target === before.id) holdings.setTarget(claim, after.id)
      reconcile(group, claim, time)
    }
    holdings.forget(before.id)
  }

  private detach(
    { group: name, memberId, attachment, hasLeft }: ConnectionCommand,
    { time }: ApplyContext,
  ): Outcome {
    const group = this.registry.byName.get(name)
    const member = group?.members.get(memberId)
    if (group === undefined || member?.attachment !== attachment) return done
    if (hasLeft === true) {
      member.hasLeft = true
      for (const claim of sortedClaims(group.holdings.of(memberId)))
        if (claim.target !== memberId) this.free(group, claim, time)
    } else if (member.session === undefined) return done
    this.registry.setSession(group, member, undefined)
    member.detachedAt = time
    group.holdings.wake(memberId)
    this.changed(group)
    return done
  }

  private attach(
    { group: name, memberId, attachment }: ConnectionCommand,
    { session }: ApplyContext,
  ): Outcome {
    const group = this.registry.byName.get(name)
    const member = group?.members.get(memberId)
    if (group === undefined || member?.attachment !== attachment) return done
    this.registry.setSession(group, member, session)
    member.detachedAt = undefined
    group.holdings.wake(memberId)
    this.hash.string(memberId)
    this.changed(group)
    return done
  }

  private release(
    group: BalancedGroup,
    member: Member,
    partitions: readonly (readonly [number, number, number])[],
    { time }: ApplyContext,
  ): Outcome {
    for (const [topicId, partition, generation] of partitions) {
      const claim = group.claims.get(claimKey(topicId, partition))
      if (claim?.owner !== member.id || claim.generation !== generation) continue
      // Ignore a partition that is not being revoked: a late release must not undo a newer assignment.
      if (claim.target === member.id) continue
      this.free(group, claim, time)
      this.hash.number(claim.generation)
      if (this.isKafkaMember(member)) member.epochFloor = groupEpochOf(group)
    }
    this.changed(group)
    return done
  }

  /** Whether the rules of member-epoch.ts apply to the member. */
  private isKafkaMember({ readsAtOnce }: Member): boolean {
    return readsAtOnce === true && this.flags().tracksMemberEpochs
  }

  /** Handles a partition that its owner has released. */
  private free(group: BalancedGroup, claim: Claim, time: number): void {
    group.holdings.setOwner(claim, undefined)
    reconcile(group, claim, time)
    // The next rebalance must remove this ownerless claim, and only a full scan finds it.
    if (claim.owner === undefined) group.balance = undefined
  }

  private leave(group: BalancedGroup, members: readonly Member[], { time }: ApplyContext): Outcome {
    // If many members leave, a rebuild costs less than incremental updates.
    if (members.length > group.members.size / 2) group.balance = undefined
    for (const member of members) {
      this.registry.dropMember(group, member)
      for (const claim of group.holdings.of(member.id)) {
        group.holdings.setOwner(claim, undefined)
        group.balance?.vacate(claim)
      }
      if (group.balance?.leave(member.id) === false) group.balance = undefined
      this.hash.string(member.id)
    }
    group.emptySince = time
    // A group with nothing to remember is deleted with its last member.
    const isBlank = group.offsets.size === 0 && !group.hadKafkaMember && group.history === undefined
    if (group.members.size === 0 && isBlank) {
      this.registry.delete(group)
    } else this.scheduleRebalance(group, time)
    for (const member of members) group.holdings.forget(member.id)
    this.touch(group)
    return done
  }

  /** Resets the offsets of a group without members; creates the group if it does not exist. */
  private reset(command: GroupCommand & { type: 'resetOffsets' }, context: ApplyContext): Outcome {
    const { group, offsets, unset } = command
    const commit: GroupCommit = {
      group,
      offsets: offsets.map(([topicId, partition, offset]) => [topicId, partition, offset, -1, '']),
    }
    const outcome = this.checkCommit(commit) ?? this.commit(commit, context)
    return outcome.ok && unset ? this.classic.deleteOffsets(group, unset) : outcome
  }

  private sweepAll(
    { groups, retentionMs }: GroupCommand & { type: 'sweepGroups' },
    context: ApplyContext,
  ): Outcome {
    for (const name of groups) {
      const group = this.registry.byName.get(name)
      if (group !== undefined) this.sweep(group, retentionMs, context)
    }
    return done
  }

  private sweep(group: BalancedGroup, retentionMs: number, context: ApplyContext): void {
    const { time } = context
    const expired = [...group.members.values()].filter(
      ({ detachedAt, sessionTimeoutMs }) =>
        detachedAt !== undefined && time - detachedAt >= sessionTimeoutMs,
    )
    if (expired.length > 0) this.leave(group, expired, context)
    let hasFreed = false
    const fenced = new Set<Member>()
    for (const claim of sortedClaims(group.claims.values())) {
      const { owner, revokedAt } = claim
      const member = owner === undefined ? undefined : group.members.get(owner)
      if (member === undefined || revokedAt === undefined) continue
      if (time - revokedAt < member.rebalanceTimeoutMs) continue
      // Its epoch would still let it commit to the partition, so remove the member, as Kafka does.
      if (this.isKafkaMember(member)) fenced.add(member)
      else {
        this.free(group, claim, time)
        hasFreed = true
      }
    }
    if (hasFreed) this.changed(group)
    if (fenced.size > 0) this.leave(group, [...fenced], context)
    if (memberCount(group) > 0 || !isExpired(group, time, retentionMs)) return
    if (!this.registry.byName.has(group.name)) return
    this.remove(group)
    this.hash.string(group.name)
    this.touch(group)
  }

  private remove(group: BalancedGroup): void {
    deleteReplayTopics(this.topics, group.offsets.keys())
    this.registry.delete(group)
  }

  private scheduleRebalance(group: BalancedGroup, time: number): void {
    if (this.deferred !== undefined) {
      this.deferred.add(group)
      this.changed(group)
      return
    }
    rebalance(group, this.topics, this.registry.patterns, time, this.flags())
    this.hash.number(group.generation)
    for (const { topicId, partition, target = '' } of sortedClaims(group.claims.values())) {
      this.hash.number(topicId)
      this.hash.number(partition)
      this.hash.string(target)
    }
    this.changed(group)
  }

  /** Must be called when members, claims or offsets have changed. */
  changed(group: BalancedGroup): void {
    this.registry.changed(group)
    this.touch(group)
  }

  /** Marks the members that must check for changes. */
  private touch({ name, holdings }: BalancedGroup): void {
    const members = this.touched.get(name)
    const changed = holdings.takeChanged()
    if (members === undefined) this.touched.set(name, new Set(changed))
    else for (const id of changed) members.add(id)
  }

  private withMember(
    { group: name, memberId }: { readonly group: string; readonly memberId: string },
    run: (group: BalancedGroup, member: Member) => Outcome,
  ): Outcome {
    const group = this.registry.byName.get(name)
    const member = group?.members.get(memberId)
    if (group !== undefined && member !== undefined) return run(group, member)
    return this.unknownMember(group, name, memberId)
  }

  private unknownMember(
    group: BalancedGroup | undefined,
    name: string,
    memberId: string,
  ): Rejection {
    const successor = this.registry.successorOf(group, memberId)
    const details = { group: name, memberId }
    if (successor === undefined)
      return rejected('UNKNOWN_MEMBER', `group ${name} has no member ${memberId}`, details)
    return rejected(
      'MEMBER_FENCED',
      `member ${successor.id} of group ${name} replaced ${memberId}: ` +
        `both have instance id ${successor.instanceId ?? ''}`,
      details,
    )
  }

  private withEmpty(name: string, run: (group: BalancedGroup) => Outcome): Outcome {
    const group = this.registry.byName.get(name)
    if (group === undefined)
      return rejected('UNKNOWN_GROUP', `group ${name} does not exist`, { group: name })
    const members = memberCount(group)
    if (members === 0) return run(group)
    return rejected('GROUP_NOT_EMPTY', `group ${name} has ${members} members: stop them first`, {
      group: name,
      actual: members,
    })
  }
}

/** Whether it uses `group.protocol=consumer` and has named its client. If static, it must leave to be replaced. */
function releasesInstanceId(member: Member | JoinCommand): boolean {
  return member.readsAtOnce === true && member.client !== undefined && member.isClassic !== true
}

const noIds: readonly string[] = []

/** The member ids that this member replaces, directly or through its predecessor. */
function formerIds(
  memberId: string,
  before: Member | undefined,
  holder: Member | undefined,
): readonly string[] {
  if (before === undefined && holder === undefined) return noIds
  const replaced = holder === undefined ? [] : [...holder.former, holder.id]
  const own = before === holder ? [] : (before?.former ?? [])
  return [...own, ...replaced].filter(id => id !== memberId).slice(-formerIdsMax)
}
