// The Kafka clients that this broker coordinates in consumer groups, with either protocol. A member that stops sending
// heartbeats is removed. Nothing here has to survive a failover: a member's next heartbeat attaches it again.

import { proposeWithRetry } from '../../core/host/background-proposals.ts'
import type { GroupCommand } from '../../core/state/groups/commands.ts'
import type { Group, Member } from '../../core/state/groups/group.ts'
import { epochFloorOf, groupEpochOf } from '../../core/state/groups/member-epoch.ts'
import type { MemberView } from '../../core/state/groups/member-view.ts'
import type { ClusterContext, GroupContext } from '../../service/context.ts'
import { memberClient } from '../../service/groups/groups.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import type { KafkaCaller } from '../caller.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { MemberConnection } from './member-connection.ts'
import type { MemberIdentity, Protocol } from './messages.ts'
import type { SetTimer } from './pause-tolerant-timer.ts'

export interface MemberSession {
  /**
   * The member as this broker attached it; undefined if it was replaced at once. Each join creates a new object, while
   * attachment numbers repeat once a member has been removed.
   */
  readonly member: Member | undefined
  /** The assignment revision last sent to the member. */
  sentRevision: number
  /** The epoch that the member was sent, if that is below its `epochFloor`. */
  earlyEpoch?: number
  /** The partitions that the member last reported, plus those sent to it since. Undefined until it reports them. */
  mayOwn?: Set<string> | undefined
  /** True once an error response has asked the member to report its partitions. */
  isReportRequested?: boolean
  /** For a classic member, its last JoinGroup on this broker and the generation that it got. */
  joined?: { readonly generation: number; readonly protocols: readonly Protocol[] }
  readonly connection: MemberConnection
  cancel: () => void
}

/** The sender of a request. */
export interface Sender {
  readonly caller: KafkaCaller
  readonly clientId: string
}

type JoinFields = Omit<GroupCommand & { readonly type: 'joinGroup' }, 'type'>

export class MemberSessions {
  private readonly context: GroupContext & ClusterContext
  private readonly after: SetTimer
  private readonly sessions = new Map<string, MemberSession>()
  /** The joins that are proposed but not yet applied. */
  private readonly joining = new Set<JoinFields>()

  constructor(context: GroupContext & ClusterContext, after: SetTimer) {
    this.context = context
    this.after = after
  }

  /** The member's session, unless another broker has taken it over. */
  get(group: string, member: Member | undefined): MemberSession | undefined {
    const session = member && this.sessions.get(keyOf(group, member.id))
    return session?.member === member ? session : undefined
  }

  /** Adds or updates a member, and attaches it to this broker with a new session. */
  async join(sender: Sender, fields: JoinFields): Promise<MemberSession> {
    const { group, memberId, sessionTimeoutMs } = fields
    this.joining.add(fields)
    const { result = {} } = await proposeOrThrow(this.context, {
      type: 'joinGroup',
      ...fields,
      client: memberClient(sender.clientId, sender.caller.address),
      readsAtOnce: true,
    }).finally(() => this.joining.delete(fields))
    this.end(group, memberId)
    const member = this.context.broker.group(group)?.members.get(memberId)
    const session: MemberSession = {
      member: member?.attachment === result['attachment'] ? member : undefined,
      sentRevision: -1,
      connection: new MemberConnection(),
      cancel: () => {},
    }
    this.sessions.set(keyOf(group, memberId), session)
    this.keepAlive(sender, group, memberId, sessionTimeoutMs)
    return session
  }

  /**
   * The epoch to check a member's offset request with. The log expects a join to start a new generation. If the join
   * has moved no partition, the member was sent the epoch before that, which is as good.
   */
  effectiveEpoch(group: Group, member: Member, epoch: number): number {
    const isFirst =
      this.get(group.name, member)?.earlyEpoch === epoch && member.epochFloor === epoch + 1
    return isFirst ? (epochFloorOf(group, member) ?? epoch) : epoch
  }

  /** Restarts the member's session timeout. */
  keepAlive({ caller }: Sender, group: string, memberId: string, timeoutMs: number): void {
    const session = this.sessions.get(keyOf(group, memberId))
    if (session === undefined) return
    session.connection.set(caller.memberCounter)
    session.cancel()
    session.cancel = this.after(timeoutMs, () => {
      this.end(group, memberId)
      if (session.member !== undefined) this.evict(group, session.member)
    })
  }

  /** Removes a member in the background, unless it joins again first, here or on another broker. */
  evict(group: string, member: Member): void {
    const { context } = this
    const { attachment, id: memberId } = member
    const isCurrent = (): boolean => context.broker.group(group)?.members.get(memberId) === member
    if (!isCurrent()) return
    void proposeWithRetry(context, {
      operation: 'remove a Kafka group member',
      isNeeded: isCurrent,
      expected: ['UNKNOWN_MEMBER', 'MEMBER_FENCED'],
      propose: async () => {
        // Only this command is fenced by the attachment. Once it is applied, so are all earlier joins on other brokers.
        await proposeOrThrow(context, { type: 'detachMember', group, memberId, attachment })
        // If a pending join fails, the group sweep removes the detached member.
        if (!isCurrent() || this.isJoining(group, memberId)) return
        await proposeOrThrow(context, { type: 'leaveGroup', group, memberId })
      },
    })
  }

  private isJoining(group: string, memberId: string): boolean {
    return [...this.joining].some(each => each.group === group && each.memberId === memberId)
  }

  /** Releases revoked partitions to their next owners. */
  async release(group: string, memberId: string, revoking: MemberView['revoking']): Promise<void> {
    const partitions = revoking.map(
      each => [each.topicId, each.partition, each.generation] as const,
    )
    await proposeOrThrow(this.context, { type: 'releasePartitions', group, memberId, partitions })
  }

  /** A static member that leaves temporarily keeps its partitions until its session times out. */
  async leave(group: string, member: Member, isTemporary = false): Promise<void> {
    const { attachment, id: memberId } = member
    await proposeOrThrow(
      this.context,
      isTemporary
        ? { type: 'detachMember', group, memberId, attachment, hasLeft: true }
        : { type: 'leaveGroup', group, memberId },
    )
    // If the proposal fails, the session timeout still removes the member.
    if (this.get(group, member) !== undefined) this.end(group, memberId)
  }

  end(group: string, memberId: string): void {
    const key = keyOf(group, memberId)
    stop(this.sessions.get(key))
    this.sessions.delete(key)
  }

  close(): void {
    for (const session of this.sessions.values()) stop(session)
    this.sessions.clear()
  }
}

function stop(session: MemberSession | undefined): void {
  session?.cancel()
  session?.connection.set()
}

/** Both names may contain any character. */
function keyOf(group: string, memberId: string): string {
  return `${group.length} ${group}${memberId}`
}

/**
 * The epoch to send to a member that is at `epoch`, and the partitions that it may own in it. A member keeps its epoch,
 * and gets no new partitions, until it has released the revoked ones.
 */
export function nextEpoch(
  group: Group,
  member: Member,
  { assigned, revoking }: MemberView,
  epoch: number | undefined,
): { readonly epoch: number; readonly assigned: MemberView['assigned'] } {
  const next =
    revoking.length > 0 && epoch !== undefined
      ? Math.max(epoch, epochFloorOf(group, member) ?? 0)
      : groupEpochOf(group)
  return { epoch: next, assigned: assigned.filter(({ generation }) => generation < next) }
}

/** Finds a member by id, or by instance id if the member id is empty. @throws ApiError */
export function findMember(
  group: Group | undefined,
  { instanceId, memberId }: MemberIdentity,
): Member {
  const member = group?.members.get(memberId)
  if (member !== undefined && (instanceId === null || instanceId === member.instanceId))
    return member
  for (const other of group?.members.values() ?? []) {
    if (memberId === '' && other.instanceId === instanceId) return other
    if (other.instanceId === instanceId || other.former.includes(memberId))
      throw new ApiError(
        kafkaError.fencedInstanceId,
        `instance id ${other.instanceId} belongs to member ${other.id}, not to ${memberId}`,
      )
  }
  throw notMember(memberId)
}

export function notMember(memberId: string): ApiError {
  return new ApiError(kafkaError.unknownMemberId, `${memberId} is not a member: join again`)
}
