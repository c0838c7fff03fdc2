// Group members that use Kafka's `group.protocol=consumer` (KIP-848). The state machine computes one assignment for all
// members, whichever protocol they use. Native clients get it pushed, while these members poll: each heartbeat reports
// the partitions that the member owns, and the response carries its assignment.
//
// Guarantees: a revoked partition moves to its next owner once the member acknowledges the revocation. Until then, the
// member keeps its epoch (state/groups/member-epoch.ts) and gets no new partitions.

import { LogloomError } from '../../../wire/errors.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import type { consumerGroupHeartbeat } from '../../../wire/kafka/messages/consumer-groups.ts'
import {
  kafkaIdLengthMax,
  rebalanceTimeoutMsMax,
  topicsPerMemberMax,
} from '../../core/state/group-limits.ts'
import { type Assignor, isReconciled, type Member } from '../../core/state/groups/group.ts'
import { groupEpochOf } from '../../core/state/groups/member-epoch.ts'
import type { MemberView } from '../../core/state/groups/member-view.ts'
import { checkPattern } from '../../core/state/groups/pattern.ts'
import type { HandlerContext } from '../../service/context.ts'
import { groupSettings } from '../../service/groups/group-config.ts'
import { mayJoin } from '../../service/permissions.ts'
import { checkGroupName } from '../../service/validation.ts'
import { byTopic } from '../by-topic.ts'
import type { ClusterMetadata } from '../cluster-metadata.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'
import { randomMemberId } from './member-id.ts'
import {
  findMember,
  type MemberSession,
  type MemberSessions,
  nextEpoch,
  notMember,
  type Sender,
} from './member-sessions.ts'

export type HeartbeatRequest = RequestOf<typeof consumerGroupHeartbeat>
type HeartbeatResponse = ResponseOf<typeof consumerGroupHeartbeat>

/** The part of the request context that is needed here. */
interface HeartbeatContext extends Sender {
  readonly context: HandlerContext
  readonly metadata: ClusterMetadata
}

const joinEpoch = 0
const leaveEpoch = -1
/** Sent by a static member that leaves temporarily. */
export const staticLeaveEpoch = -2

/** Heartbeat interval while the group is reconciling. */
const reconcilingIntervalMs = 500
const rebalanceTimeoutMsDefault = 300_000

/** Maps Kafka's server-side assignors to Logloom's. */
const assignors: Readonly<Record<string, Assignor>> = { uniform: 'sticky', range: 'range' }

export class ConsumerMembers {
  private readonly sessions: MemberSessions

  constructor(sessions: MemberSessions) {
    this.sessions = sessions
  }

  /** @throws ApiError, UNKNOWN_MEMBER, LIMIT_EXCEEDED … */
  async heartbeat(ctx: HeartbeatContext, request: HeartbeatRequest): Promise<HeartbeatResponse> {
    const { groupId: group, instanceId, memberEpoch } = request
    checkGroupName(group)
    const memberId =
      request.memberId === ''
        ? randomMemberId(ctx.context.broker.random)
        : checkId(request.memberId, 'memberId')
    if (instanceId !== null) checkId(instanceId, 'instanceId')
    const groupState = ctx.context.broker.group(group)
    if (groupState?.members.get(memberId)?.isClassic === true) throw notMember(memberId)
    if (memberEpoch === joinEpoch)
      await this.join(ctx, request, memberId, groupState?.members.get(memberId))
    else {
      const member = findMember(groupState, { memberId, instanceId })
      if (memberEpoch === leaveEpoch || memberEpoch === staticLeaveEpoch) {
        await this.sessions.leave(group, member, memberEpoch === staticLeaveEpoch)
        return { errorCode: 0, memberId, memberEpoch }
      }
      await this.refresh(ctx, request, member)
    }
    await this.releaseRevoked(ctx, request, memberId)
    return this.buildResponse(ctx, request, memberId)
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
    if (member.hasLeft === true)
      throw new ApiError(kafkaError.fencedMemberEpoch, `${memberId} has left: join again`)
    const isAttachedHere =
      this.sessions.get(groupId, member) !== undefined && member.session !== undefined
    // It joined before release 0.7.0.
    const lacksClient = member.client === undefined
    const subscriptionChanged =
      (topics !== null && topics.join() !== member.topics.join()) ||
      (subscribedTopicRegex !== null && subscribedTopicRegex !== (member.pattern ?? ''))
    if (!isAttachedHere || lacksClient || subscriptionChanged)
      await this.join(ctx, request, memberId, member)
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
    // The choice of members that have all left does not count.
    const current = groupState?.members.size === 0 ? undefined : groupState?.assignor
    const assignor = serverAssignor === null ? (current ?? 'sticky') : assignors[serverAssignor]
    if (assignor === undefined)
      throw new ApiError(
        kafkaError.unsupportedAssignor,
        `unsupported assignor ${String(serverAssignor)}: use ${Object.keys(assignors).join(' or ')}`,
      )
    const staticId = instanceId ?? before?.instanceId
    const mayOwn = this.sessions.get(group, before)?.mayOwn
    const session = await this.sessions
      .join(ctx, {
        group,
        memberId,
        ...(staticId === undefined ? {} : { instanceId: staticId }),
        topics: [...topics],
        ...(pattern === undefined ? {} : { pattern }),
        assignor,
        sessionTimeoutMs: groupSettings(context, group).consumerSessionTimeoutMs,
        rebalanceTimeoutMs:
          rebalanceTimeoutMs < 0
            ? (before?.rebalanceTimeoutMs ?? rebalanceTimeoutMsDefault)
            : Math.min(rebalanceTimeoutMs, rebalanceTimeoutMsMax),
      })
      .catch(rethrowJoinError)
    session.mayOwn = mayOwn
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
    const session = this.sessions.get(group, context.broker.group(group)?.members.get(memberId))
    if (session !== undefined && topics !== null) session.mayOwn = new Set(partitionKeys(topics))
    const mayOwn = session?.mayOwn
    const revoking = context.broker.memberView(group, memberId)?.revoking ?? []
    if (mayOwn === undefined || revoking.length === 0) return
    if (partitionKeys(byTopicId({ context, metadata }, revoking)).some(key => mayOwn.has(key)))
      return
    await this.sessions.release(group, memberId, revoking)
  }

  private buildResponse(
    ctx: HeartbeatContext,
    request: HeartbeatRequest,
    memberId: string,
  ): HeartbeatResponse {
    const { groupId: group, topics } = request
    const { broker } = ctx.context
    const settings = groupSettings(ctx.context, group)
    const groupState = broker.group(group)
    const member = groupState?.members.get(memberId)
    const view = broker.memberView(group, memberId)
    const session = this.sessions.get(group, member)
    if (
      groupState === undefined ||
      member === undefined ||
      view === undefined ||
      session === undefined
    )
      throw notMember(memberId)
    this.sessions.keepAlive(ctx, group, memberId, settings.consumerSessionTimeoutMs)
    const revision = groupState.holdings.revision(memberId)
    // A member that reports its partitions expects the full assignment.
    const sendsAssignment = revision !== session.sentRevision || topics !== null
    if (!sendsAssignment && view.revoking.length > 0) requestReport(session)
    session.sentRevision = revision
    const before = request.memberEpoch > joinEpoch ? request.memberEpoch : undefined
    const { assigned, epoch: memberEpoch } = nextEpoch(groupState, member, view, before)
    if (memberEpoch < (member.epochFloor ?? 0)) session.earlyEpoch = memberEpoch
    const assignedTopics = byTopicId(ctx, assigned)
    if (sendsAssignment) for (const key of partitionKeys(assignedTopics)) session.mayOwn?.add(key)
    return {
      errorCode: 0,
      memberId,
      memberEpoch,
      heartbeatIntervalMs: isReconciled(groupState)
        ? settings.consumerHeartbeatIntervalMs
        : reconcilingIntervalMs,
      assignment: sendsAssignment ? { topics: assignedTopics } : null,
    }
  }
}

/**
 * A new coordinator does not know whether a member ever got a revoked partition. If it did not, it has no change to
 * report, and would block the partition until its rebalance timeout. Clients send all fields after an error.
 * @throws ApiError, once per session, if the member has not reported its partitions
 */
function requestReport(session: MemberSession): void {
  if (session.mayOwn !== undefined || session.isReportRequested === true) return
  session.isReportRequested = true
  throw new ApiError(
    kafkaError.coordinatorNotAvailable,
    'the coordinator has changed: send a full heartbeat',
  )
}

/** Rethrows the error, with the code that Kafka uses for it in ConsumerGroupHeartbeat. */
function rethrowJoinError(error: unknown): never {
  if (!(error instanceof LogloomError)) throw error
  if ('holder' in error.details) throw new ApiError(kafkaError.unreleasedInstanceId, error.message)
  const isOtherKind = error.code === 'INCONSISTENT_GROUP_PROTOCOL'
  throw isOtherKind ? new ApiError(kafkaError.groupIdNotFound, error.message) : error
}

/** @throws ApiError with INVALID_REQUEST */
function checkId(id: string, field: string): string {
  if (id !== '' && id.length <= kafkaIdLengthMax) return id
  return invalidRequest(`${field}: use 1 to ${kafkaIdLengthMax} characters (kafkaIdLengthMax)`)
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
