// Group members that use Kafka's `group.protocol=consumer` (KIP-848). The state machine computes one assignment for all
// members, whichever protocol they use. Native clients get it pushed, while these members poll: each heartbeat reports
// the partitions that the member owns, and the response carries its assignment.
//
// Guarantees: a revoked partition moves to its next owner once the member acknowledges the revocation. Until then, the
// member keeps its epoch (state/groups/member-epoch.ts) and gets no new partitions. A member that stops sending
// heartbeats is removed. No state in this class has to survive a failover.

import { randomUUID } from 'node:crypto'
import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import type { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import type { GatewayContext } from '../../service/context.ts'
import { mayJoin } from '../../service/permissions.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { checkGroupName, checkMemberId } from '../../service/validation.ts'
import { rebalanceTimeoutMsMax, topicsPerMemberMax } from '../../state/group-limits.ts'
import type { Assignor, Group, Member } from '../../state/groups/group.ts'
import { epochFloorOf, groupEpochOf } from '../../state/groups/member-epoch.ts'
import type { MemberView } from '../../state/groups/member-view.ts'
import { checkPattern } from '../../state/groups/pattern.ts'
import { byTopic } from '../by-topic.ts'
import type { KafkaCaller } from '../caller.ts'
import type { ClusterMetadata } from '../cluster-metadata.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { MemberConnection } from './member-connection.ts'
import type { MemberIdentity } from './messages.ts'

export type HeartbeatRequest = RequestOf<typeof consumerGroupHeartbeat>
type HeartbeatResponse = ResponseOf<typeof consumerGroupHeartbeat>

/** The part of the request context that is needed here. */
interface HeartbeatContext {
  readonly context: GatewayContext
  readonly caller: KafkaCaller
  readonly metadata: ClusterMetadata
}

const joinEpoch = 0
const leaveEpoch = -1
/** Sent by a static member that leaves temporarily. */
const staticLeaveEpoch = -2

/** Heartbeat interval while the group is reconciling. */
const reconcilingIntervalMs = 500
const rebalanceTimeoutMsDefault = 300_000

/** Maps Kafka's server-side assignors to Logloom's. */
const assignors: Readonly<Record<string, Assignor>> = { uniform: 'sticky', range: 'range' }

interface MemberSession {
  /** The member's attachment number in the state. It changes when another broker takes over the member. */
  readonly attachment: number
  /** The assignment revision last sent to the member. */
  sentRevision: number
  /** The partitions that the member last reported, plus those sent to it since. Undefined until it reports them. */
  mayOwn: Set<string> | undefined
  readonly connection: MemberConnection
  cancel: () => void
}

export class ConsumerMembers {
  /** By group and member. */
  private readonly sessions = new Map<string, MemberSession>()

  /** @throws ApiError, UNKNOWN_MEMBER, LIMIT_EXCEEDED … */
  async heartbeat(ctx: HeartbeatContext, request: HeartbeatRequest): Promise<HeartbeatResponse> {
    const { groupId: group, memberEpoch } = request
    checkGroupName(group)
    const memberId = request.memberId === '' ? randomUUID() : checkMemberId(request.memberId)
    const groupState = ctx.context.broker.group(group)
    if (memberEpoch === joinEpoch)
      await this.join(ctx, request, memberId, groupState?.members.get(memberId))
    else {
      const member = findMember(groupState, { memberId, instanceId: request.instanceId })
      if (memberEpoch === leaveEpoch || memberEpoch === staticLeaveEpoch) {
        await this.leave(ctx.context, group, member, memberEpoch === staticLeaveEpoch)
        return { errorCode: 0, memberId, memberEpoch }
      }
      await this.refresh(ctx, request, member)
    }
    await this.releaseRevoked(ctx, request, memberId)
    return this.buildResponse(ctx, request, memberId)
  }

  /** Removes a member for an admin client, by member id or instance id. @throws ApiError, UNKNOWN_MEMBER … */
  async remove(context: GatewayContext, group: string, sender: MemberIdentity): Promise<void> {
    await this.leave(context, group, findMember(context.broker.group(group), sender), false)
  }

  /** Cancels all session timers. */
  close(): void {
    for (const key of this.sessions.keys()) this.endSession(key)
  }

  private endSession(key: string): void {
    const session = this.sessions.get(key)
    session?.cancel()
    session?.connection.set()
    this.sessions.delete(key)
  }

  private async refresh(
    ctx: HeartbeatContext,
    request: HeartbeatRequest,
    member: Member,
  ): Promise<void> {
    const { id: memberId } = member
    const { groupId, memberEpoch, subscribedTopicNames: topics, subscribedTopicRegex } = request
    const generation = ctx.context.broker.group(groupId)?.generation ?? 0
    if (memberEpoch > groupEpochOf({ generation }))
      throw new ApiError(kafkaError.fencedMemberEpoch, `epoch ${memberEpoch} was never issued`)
    const session = this.sessions.get(keyOf(groupId, memberId))
    const isAttachedHere = session?.attachment === member.attachment && member.session !== undefined
    const subscriptionChanged =
      (topics !== null && topics.join() !== member.topics.join()) ||
      (subscribedTopicRegex !== null && subscribedTopicRegex !== (member.pattern ?? ''))
    if (!isAttachedHere || subscriptionChanged) await this.join(ctx, request, memberId, member)
  }

  /** Adds a new member, or takes one over from another broker. Fields missing from the request keep their values. */
  private async join(
    ctx: HeartbeatContext,
    request: HeartbeatRequest,
    memberId: string,
    before: Member | undefined,
  ): Promise<void> {
    const { caller, context } = ctx
    const { groupId: group, instanceId, rebalanceTimeoutMs, serverAssignor } = request
    const topics = request.subscribedTopicNames ?? before?.topics ?? []
    const regex = request.subscribedTopicRegex ?? before?.pattern ?? ''
    const pattern = regex === '' ? undefined : regex
    if (topics.length > topicsPerMemberMax)
      throw new LogloomError(
        'LIMIT_EXCEEDED',
        `too many topics: ${topics.length} (topicsPerMemberMax)`,
      )
    if (pattern !== undefined) checkRegex(pattern)
    if (caller.access !== undefined) mayJoin(caller.access, { group, topics, pattern })
    const groupState = context.broker.group(group)
    const assignor =
      serverAssignor === null ? (groupState?.assignor ?? 'sticky') : assignors[serverAssignor]
    if (assignor === undefined)
      throw new ApiError(
        kafkaError.unsupportedAssignor,
        `unsupported assignor ${String(serverAssignor)}: use ${Object.keys(assignors).join(' or ')}`,
      )
    const staticId = instanceId ?? before?.instanceId
    const { result = {} } = await proposeOrThrow(context, {
      type: 'joinGroup',
      group,
      memberId,
      ...(staticId === undefined ? {} : { instanceId: checkMemberId(staticId, 'instanceId') }),
      topics: [...topics],
      ...(pattern === undefined ? {} : { pattern }),
      assignor,
      sessionTimeoutMs: context.settings.groupConsumerSessionTimeoutMs,
      rebalanceTimeoutMs:
        rebalanceTimeoutMs < 0
          ? (before?.rebalanceTimeoutMs ?? rebalanceTimeoutMsDefault)
          : Math.min(rebalanceTimeoutMs, rebalanceTimeoutMsMax),
      readsAtOnce: true,
    })
    const key = keyOf(group, memberId)
    const session = this.sessions.get(key)
    const mayOwn = session?.attachment === before?.attachment ? session?.mayOwn : undefined
    this.endSession(key)
    const attachment = Number(result['attachment'])
    this.sessions.set(key, {
      attachment,
      sentRevision: -1,
      mayOwn,
      connection: new MemberConnection(),
      cancel: () => {},
    })
  }

  /**
   * Releases the member's revoked partitions once it owns none of them. That includes partitions it was never sent,
   * whose revocation it would not acknowledge.
   */
  private async releaseRevoked(
    { context, metadata }: HeartbeatContext,
    { groupId: group, topics }: HeartbeatRequest,
    memberId: string,
  ): Promise<void> {
    const session = this.sessions.get(keyOf(group, memberId))
    if (session !== undefined && topics !== null) session.mayOwn = new Set(partitionKeys(topics))
    const mayOwn = session?.mayOwn
    const revoking = context.broker.memberView(group, memberId)?.revoking ?? []
    if (mayOwn === undefined || revoking.length === 0) return
    if (partitionKeys(byTopicId({ context, metadata }, revoking)).some(key => mayOwn.has(key)))
      return
    const partitions = revoking.map(
      each => [each.topicId, each.partition, each.generation] as const,
    )
    await proposeOrThrow(context, { type: 'releasePartitions', group, memberId, partitions })
  }

  private buildResponse(
    ctx: HeartbeatContext,
    request: HeartbeatRequest,
    memberId: string,
  ): HeartbeatResponse {
    const { groupId: group, topics } = request
    const { broker, settings } = ctx.context
    const groupState = broker.group(group)
    const member = groupState?.members.get(memberId)
    const view = broker.memberView(group, memberId)
    const session = this.sessions.get(keyOf(group, memberId))
    if (
      groupState === undefined ||
      member === undefined ||
      view === undefined ||
      session === undefined
    )
      throw notMember(memberId)
    this.resetSessionTimer(ctx, group, memberId, session)
    session.connection.set(ctx.caller.memberCounter)
    const revision = groupState.holdings.revision(memberId)
    // A member that reports its partitions expects the full assignment.
    const sendsAssignment = revision !== session.sentRevision || topics !== null
    session.sentRevision = revision
    const isRevoking = view.revoking.length > 0 && request.memberEpoch > joinEpoch
    const memberEpoch = isRevoking
      ? Math.max(request.memberEpoch, epochFloorOf(groupState, member) ?? 0)
      : groupEpochOf(groupState)
    const assigned = view.assigned.filter(({ generation }) => generation < memberEpoch)
    const assignedTopics = byTopicId(ctx, assigned)
    if (sendsAssignment) for (const key of partitionKeys(assignedTopics)) session.mayOwn?.add(key)
    return {
      errorCode: 0,
      memberId,
      memberEpoch,
      heartbeatIntervalMs: isReconciling(ctx, group, view)
        ? reconcilingIntervalMs
        : settings.groupConsumerHeartbeatIntervalMs,
      assignment: sendsAssignment ? { topics: assignedTopics } : null,
    }
  }

  /** Restarts the member's session timeout. */
  private resetSessionTimer(
    { context }: HeartbeatContext,
    group: string,
    memberId: string,
    session: MemberSession,
  ): void {
    const { broker, settings, timers } = context
    session.cancel()
    session.cancel = timers.after(settings.groupConsumerSessionTimeoutMs, () => {
      const key = keyOf(group, memberId)
      if (this.sessions.get(key) === session) this.endSession(key)
      // Skip the removal if another broker has taken over the member.
      const { attachment } = broker.group(group)?.members.get(memberId) ?? {}
      if (attachment !== session.attachment) return
      // If neither command can be proposed now, the periodic group sweep removes the member.
      broker
        .propose({ type: 'leaveGroup', group, memberId })
        .catch(() => broker.propose({ type: 'detachMember', group, memberId, attachment }))
        .catch(() => {})
    })
  }

  /** A static member that leaves temporarily keeps its partitions until its session times out. */
  private async leave(
    context: GatewayContext,
    group: string,
    { attachment, id: memberId }: Member,
    isTemporary: boolean,
  ): Promise<void> {
    await proposeOrThrow(
      context,
      isTemporary
        ? { type: 'detachMember', group, memberId, attachment }
        : { type: 'leaveGroup', group, memberId },
    )
    const key = keyOf(group, memberId)
    // If the proposal fails, the session timeout still removes the member.
    if (this.sessions.get(key)?.attachment === attachment) this.endSession(key)
  }
}

/** Finds a member by id, or by instance id if the member id is empty. @throws ApiError */
function findMember(group: Group | undefined, { instanceId, memberId }: MemberIdentity): Member {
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

function notMember(memberId: string): ApiError {
  return new ApiError(kafkaError.unknownMemberId, `${memberId} is not a member: join again`)
}

type TopicPartitions = NonNullable<HeartbeatRequest['topics']>

function byTopicId(
  { context, metadata }: Pick<HeartbeatContext, 'context' | 'metadata'>,
  claims: MemberView['revoking'],
): TopicPartitions {
  return byTopic(context.broker, claims).map(([topic, partitions]) => {
    return { topicId: metadata.topicId(topic), partitions }
  })
}

function partitionKeys(topics: TopicPartitions): string[] {
  return topics.flatMap(({ partitions, topicId }) => partitions.map(each => `${topicId}/${each}`))
}

/** @throws ApiError with INVALID_REGULAR_EXPRESSION */
function checkRegex(pattern: string): void {
  try {
    checkPattern(pattern)
  } catch (error) {
    throw new ApiError(kafkaError.invalidRegularExpression, (error as Error).message)
  }
}

function keyOf(group: string, memberId: string): string {
  return `${group} ${memberId}`
}

/** True if the member still has to revoke partitions, or any partition of the group is changing owner. */
function isReconciling(
  { context }: HeartbeatContext,
  group: string,
  { revoking }: MemberView,
): boolean {
  if (revoking.length > 0) return true
  for (const { owner, target } of context.broker.group(group)?.claims.values() ?? [])
    if (owner !== target) return true
  return false
}
