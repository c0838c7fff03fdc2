// The group coordinator for Kafka clients. The log determines which broker coordinates a group (state/coordinator.ts);
// pending joins and heartbeats exist only in this broker's memory.
//
// Guarantees: once another broker coordinates a group, this broker's writes for it are fenced. The new coordinator
// loads the group from the log without a rebalance.

import { LogloomError } from '../../../wire/errors.ts'
import { proposeWithRetry } from '../../core/host/background-proposals.ts'
import { type ClassicArrangement, rowOf } from '../../core/state/groups/classic.ts'
import type { GroupCommand } from '../../core/state/groups/commands.ts'
import type { Group } from '../../core/state/groups/group.ts'
import { groupsMax } from '../../core/state/groups/registry.ts'
import { heapWeights } from '../../core/state/heap-size.ts'
import type { ClusterContext, GroupContext } from '../../service/context.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { serveShareConsumers } from '../../service/share/share-members.ts'
import { checkGroupName } from '../../service/validation.ts'
import { coordinatorCode, kafkaCodeOf, kafkaError } from '../errors.ts'
import { ShareMembers } from '../share/members.ts'
import { ClassicGroup } from './classic-group.ts'
import { ConsumerMembers } from './consumer-members.ts'
import { randomMemberId } from './member-id.ts'
import { MemberSessions } from './member-sessions.ts'
import { subscriptionBytesMax } from './messages.ts'
import { MigratingMembers } from './migrating-members.ts'
import { pauseTolerant, type SetTimer } from './pause-tolerant-timer.ts'

/** Members per group, the same limit as for native groups. */
const classicMembersMax = 1000
/** Limit on the large subscriptions of all groups. It is also capped at a quarter of the memory budget. */
const subscriptionsBytesMax = 128 << 20
/** Groups up to this size do not count toward that limit, because there are many small groups. */
const smallSubscriptionBytes = 64 << 10
/** How often to check for coordinator changes, even without client requests. */
const termCheckMs = 1000

type StoreCommand = GroupCommand & { readonly type: 'arrangeClassicGroup' }

export class GroupCoordinator {
  private readonly context: GroupContext & ClusterContext
  private readonly loaded = new Map<string, ClassicGroup>()
  readonly sessions: MemberSessions
  /** Members that use the KIP-848 protocol. */
  readonly consumerMembers: ConsumerMembers
  /** Classic members of consumer groups. */
  readonly migratingMembers: MigratingMembers
  /** Members of share groups (KIP-932). */
  readonly shareMembers = new ShareMembers()
  /** The group metadata in the log, as this broker last wrote or read it. */
  private readonly lastStored = new Map<string, ClassicArrangement | undefined>()
  /** The coordinator term, included in all group commands for fencing. */
  term = -1
  private readonly after: SetTimer
  private readonly stopServing: () => void
  private cancelPoll: () => void = () => {}

  constructor(context: GroupContext & ClusterContext) {
    this.context = context
    this.after = pauseTolerant(
      (ms, fn) => context.timers.after(ms, fn),
      () => context.broker.clock.now(),
    )
    this.sessions = new MemberSessions(context, this.after)
    this.consumerMembers = new ConsumerMembers(this.sessions)
    this.migratingMembers = new MigratingMembers(context, this.sessions)
    this.stopServing = serveShareConsumers(context, group =>
      // After the coordinator has moved, members remain here until they time out.
      this.coordinates(group) ? this.shareMembers.consumersOf(group) : [],
    )
    this.poll()
  }

  /** Gets or creates a classic group. @throws NOT_COORDINATOR, INCONSISTENT_GROUP_PROTOCOL, INVALID_GROUP */
  getOrCreate(name: string): ClassicGroup {
    const found = this.find(name)
    const { broker } = this.context
    const stored = broker.group(name)
    if (
      (stored?.members.size ?? 0) > 0 ||
      (broker.shareGroup(name) ?? broker.reservedGroupTopic(name)) !== undefined
    )
      throw new LogloomError(
        'INCONSISTENT_GROUP_PROTOCOL',
        `members of group ${name} use the native Logloom protocol`,
        { group: name, kind: stored === undefined ? 'share' : 'consumer' },
      )
    return found ?? this.load(name, stored)
  }

  /** A classic group with members or pending members, if there is one. @throws NOT_COORDINATOR, INVALID_GROUP */
  find(name: string): ClassicGroup | undefined {
    if (this.findConsumerGroup(name) !== undefined) return undefined
    const stored = this.context.broker.group(name)
    if (this.isFenced(name, stored)) this.unload(name, kafkaError.notCoordinator)
    const isDowngraded = stored?.classic?.leader === '' && stored.classic.members.size > 0
    return this.loaded.get(name) ?? (isDowngraded ? this.load(name, stored) : undefined)
  }

  /** A consumer group that classic members may join, if there is one. @throws NOT_COORDINATOR, INVALID_GROUP */
  findConsumerGroup(name: string): Group | undefined {
    this.assertCoordinator(name)
    return this.unloadIfUpgraded(name)
  }

  *all(): Iterable<readonly [name: string, group: ClassicGroup]> {
    for (const entry of this.loaded) if (this.unloadIfUpgraded(entry[0]) === undefined) yield entry
  }

  /** @throws NOT_COORDINATOR, INVALID_GROUP */
  assertCoordinator(name: string): void {
    // Old clients without a `group.id` commit their offsets under the empty name.
    if (name !== '') checkGroupName(name)
    this.syncTerm()
    if (this.coordinates(name)) return
    throw new LogloomError('NOT_COORDINATOR', `another broker coordinates group ${name}`, {
      group: name,
    })
  }

  coordinates(name: string): boolean {
    return this.context.broker.coordinator(name)?.isSelf === true
  }

  close(): void {
    this.cancelPoll()
    this.sessions.close()
    this.stopServing()
    for (const group of this.loaded.values()) group.unload(kafkaError.notCoordinator)
    this.loaded.clear()
  }

  /** Unloads a classic group that has been converted. @returns the consumer group, if classic members may join it */
  unloadIfUpgraded(name: string): Group | undefined {
    const { broker } = this.context
    const group = broker.group(name)
    if (group === undefined || group.members.size === 0) return undefined
    const classic = this.loaded.get(name)
    if (classic === undefined) return group
    // The log lists a member that has left until the next rebalance completes.
    for (const member of group.members.values())
      if (member.isClassic === true && !classic.has(member.id)) this.sessions.evict(name, member)
    this.unload(name, kafkaError.rebalanceInProgress)
    return group
  }

  /** Whether the log has removed the members that this broker stored, as it does at a restore of their topic. */
  private isFenced(name: string, stored: Group | undefined): boolean {
    if (stored?.classic?.members.size !== 0 || this.loaded.get(name)?.isStoring !== false)
      return false
    return (this.lastStored.get(name)?.members.size ?? 0) > 0
  }

  private poll(): void {
    this.syncTerm()
    this.cancelPoll = this.context.timers.after(termCheckMs, () => this.poll())
  }

  /** After a term change, unloads the groups that moved to other brokers and loads those that moved here. */
  private syncTerm(): void {
    const { broker } = this.context
    if (broker.term === this.term) return
    this.term = broker.term
    for (const [name, group] of this.loaded) {
      // An empty group may wait long for a retry, and another coordinator may have stored it meanwhile.
      const isWriting = group.isStoring && group.size > 0
      const isSame = isWriting || broker.group(name)?.classic === this.lastStored.get(name)
      if (!isSame || !this.coordinates(name)) this.unload(name, kafkaError.notCoordinator)
    }
    for (const group of broker.classicGroups()) this.loadIfCoordinator(group)
  }

  private loadIfCoordinator(group: Group | undefined): void {
    if (group?.classic === undefined || group.classic.members.size === 0) return
    if (!this.loaded.has(group.name) && this.coordinates(group.name)) this.load(group.name, group)
  }

  /** @throws LIMIT_EXCEEDED */
  private load(name: string, stored: Group | undefined): ClassicGroup {
    if (stored === undefined && this.loaded.size >= groupsMax)
      throw new LogloomError('LIMIT_EXCEEDED', `${groupsMax} groups have members (groupsMax)`, {
        limit: groupsMax,
        actual: this.loaded.size + 1,
      })
    const { broker, settings } = this.context
    // The group is stored only after its first rebalance, and its members should not wait for a rejection until then.
    if (stored === undefined)
      broker.heapGate.check({
        part: 'groups',
        bytes: heapWeights.group + heapWeights.member,
        isNew: true,
      })
    const group: ClassicGroup = new ClassicGroup(
      {
        now: () => broker.clock.now(),
        after: this.after,
        randomId: () => randomMemberId(broker.random),
        initialDelayMs: settings.groupInitialRebalanceDelayMs,
        membersMax: classicMembersMax,
        hasCapacity: bytes => this.hasCapacity(group, bytes),
        store: (arrangement, generation) => {
          const command = this.commandFor(name, arrangement, generation)
          return arrangement.members.size === 0
            ? this.storeEmpty(group, command)
            : this.store(group, command)
        },
        onIdle: () => {
          if (this.loaded.get(name) === group) this.remove(name)
        },
      },
      stored?.generation ?? 0,
    )
    if (stored?.classic !== undefined) group.load(stored.classic)
    this.lastStored.set(name, stored?.classic)
    this.loaded.set(name, group)
    return group
  }

  private hasCapacity(group: ClassicGroup, bytes: number): boolean {
    if (bytes <= smallSubscriptionBytes || bytes > subscriptionBytesMax)
      return bytes <= smallSubscriptionBytes
    let all = bytes
    for (const other of this.loaded.values())
      if (other !== group && other.bytes > smallSubscriptionBytes) all += other.bytes
    return all <= Math.min(subscriptionsBytesMax, this.context.load.budget.hardBytes / 4)
  }

  private commandFor(
    group: string,
    { leader, members, protocol, protocolType }: ClassicArrangement,
    generation: number,
  ): StoreCommand {
    return {
      type: 'arrangeClassicGroup',
      group,
      term: this.term,
      generation,
      protocolType,
      protocol,
      leader,
      members: [...members.values()].map(rowOf),
    }
  }

  /** @returns an error code for the members that wait, or 0 */
  private async store(group: ClassicGroup, command: StoreCommand): Promise<number> {
    try {
      return await this.propose(group, command)
    } catch (error) {
      if (!(error instanceof LogloomError)) this.context.onInternalError(error, 'kafka group')
      return groupCodeOf(error)
    }
  }

  /** Like {@link store}, with retries: no member is left to cause another rebalance. */
  private async storeEmpty(group: ClassicGroup, command: StoreCommand): Promise<number> {
    let code: number = kafkaError.coordinatorNotAvailable
    await proposeWithRetry(this.context, {
      operation: 'store an empty Kafka group',
      isNeeded: () =>
        this.loaded.get(command.group) === group &&
        group.generation === command.generation &&
        // A retry must not recreate a deleted group.
        this.context.broker.group(command.group) !== undefined,
      propose: async () => {
        code = await this.propose(group, command)
      },
    })
    return code
  }

  /** @returns an error code if the group was fenced and is now unloaded, or 0 @throws any other error */
  private async propose(group: ClassicGroup, command: StoreCommand): Promise<number> {
    const { broker } = this.context
    const { group: name } = command
    try {
      await proposeOrThrow(this.context, command)
      if (this.loaded.get(name) === group) this.lastStored.set(name, broker.group(name)?.classic)
      return 0
    } catch (error) {
      // A group that is behind the log must be reloaded. ILLEGAL_GENERATION is not a valid response to JoinGroup.
      const isStale = groupCodeOf(error) === kafkaError.illegalGeneration
      const code = isStale ? kafkaError.notCoordinator : groupCodeOf(error)
      const isOtherProtocol = code === kafkaError.inconsistentGroupProtocol
      if (!isOtherProtocol && code !== kafkaError.notCoordinator) throw error
      if (isOtherProtocol && this.unloadIfUpgraded(name) !== undefined) {
        return kafkaError.rebalanceInProgress
      }
      if (this.loaded.get(name) === group) {
        this.unload(name, code)
        // This broker may coordinate the group in the new term too, and must then time out its stored members.
        this.loadIfCoordinator(broker.group(name))
      }
      return code
    }
  }

  private unload(name: string, errorCode: number): void {
    const group = this.loaded.get(name)
    this.remove(name)
    group?.unload(errorCode)
  }

  private remove(name: string): void {
    this.loaded.delete(name)
    this.lastStored.delete(name)
  }
}

/** The Kafka error code for a failed group request. An unavailable log maps to a retriable coordinator error. */
export function groupCodeOf(error: unknown): number {
  return coordinatorCode(kafkaCodeOf(error))
}
