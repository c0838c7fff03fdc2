// The Kafka members of share groups (KIP-932). Locks keep members apart, so each one is assigned all partitions of its
// topics, and no member waits for a rebalance.
//
// Members exist only in the coordinator's memory. After a failover they join again, and keep their locks.

import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import type { shareGroupHeartbeat } from '../../../wire/kafka/messages/share.ts'
import { topicsPerMemberMax } from '../../core/state/group-limits.ts'
import type { HandlerContext } from '../../service/context.ts'
import { groupSettings } from '../../service/groups/group-config.ts'
import { keepAlive } from '../../service/share/share-keepalive.ts'
import type { ShareConsumer } from '../../service/share/share-members.ts'
import { checkCount, checkMemberId } from '../../service/validation.ts'
import type { KafkaCaller } from '../caller.ts'
import type { ClusterMetadata } from '../cluster-metadata.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'
import { MemberConnection } from '../groups/member-connection.ts'
import { createShareGroup } from './open-group.ts'

type HeartbeatRequest = RequestOf<typeof shareGroupHeartbeat>
type HeartbeatResponse = ResponseOf<typeof shareGroupHeartbeat>

/** The part of the request context that is needed here. */
interface HeartbeatContext {
  readonly context: HandlerContext
  readonly caller: KafkaCaller
  readonly metadata: ClusterMetadata
  readonly clientId: string
}

interface AssignedTopic {
  readonly topicId: string
  readonly name: string
  readonly partitionCount: number
}

interface ShareMember {
  readonly id: string
  readonly epoch: number
  readonly rackId: string | null
  readonly clientId: string
  /** In Kafka's format, with a leading slash. */
  readonly clientHost: string
  readonly topics: readonly string[]
}

interface Member extends ShareMember {
  readonly assignment: readonly AssignedTopic[]
  /** Still accepted, because the response with the current epoch may have been lost. */
  readonly previousEpoch: number
  readonly bytes: number
  readonly connection: MemberConnection
  readonly cancelTimeout: () => void
}

interface Group<M> {
  epoch: number
  readonly members: M
}

const joinEpoch = 0
const leaveEpoch = -1
const shareMembersMax = 1000
/** The share of the memory budget for the members of all groups. */
const budgetShare = 1 / 16
/** Estimated memory, without the strings. */
const memberBytes = 1024
const topicBytes = 128

export class ShareMembers {
  private readonly groups = new Map<string, Group<Map<string, Member>>>()
  private bytes = 0

  /** Undefined if the group has no Kafka members on this broker. */
  group(name: string): Readonly<Group<ReadonlyMap<string, ShareMember>>> | undefined {
    return this.groups.get(name)
  }

  /** The group's members, for the SDK's admin calls. */
  consumersOf(name: string): readonly ShareConsumer[] {
    const members = [...(this.groups.get(name)?.members.values() ?? [])]
    return members.map(({ id, clientId, clientHost }) => ({
      memberId: id,
      clientId,
      host: clientHost.slice(1),
    }))
  }

  /** @throws ApiError, AUTHORIZATION_FAILED, LIMIT_EXCEEDED, UNSUPPORTED_VERSION … */
  async heartbeat(ctx: HeartbeatContext, request: HeartbeatRequest): Promise<HeartbeatResponse> {
    const { caller, context } = ctx
    const { groupId, memberEpoch, memberId, subscribedTopicNames } = request
    checkRequest(request)
    for (const topic of subscribedTopicNames ?? [])
      caller.access?.require('topic', topic, 'describe')
    // The group or its topics may just have been created through another broker.
    if (subscribedTopicNames !== null || !this.groups.has(groupId)) await context.broker.fresh()
    if (memberEpoch !== joinEpoch) this.checkMember(context, request)
    if (memberEpoch === leaveEpoch) {
      this.remove(groupId, memberId)
      return { errorCode: 0, memberId, memberEpoch }
    }
    keepAlive(context, await createShareGroup(context, groupId), memberId)
    return this.update(ctx, request)
  }

  /** @throws ApiError */
  private checkMember(
    { broker }: HandlerContext,
    { groupId, memberEpoch, memberId }: HeartbeatRequest,
  ): void {
    const member = this.groups.get(groupId)?.members.get(memberId)
    // GROUP_ID_NOT_FOUND is fatal. A member whose group was lost in a recovery creates it by joining again.
    if (member === undefined)
      throw broker.shareGroup(groupId) === undefined && memberEpoch === leaveEpoch
        ? new ApiError(kafkaError.groupIdNotFound, `share group ${groupId} does not exist`)
        : new ApiError(kafkaError.unknownMemberId, `${memberId} is not a member: join again`)
    if (![member.epoch, member.previousEpoch, leaveEpoch].includes(memberEpoch))
      throw new ApiError(
        kafkaError.fencedMemberEpoch,
        `the member's epoch is ${member.epoch}, not ${memberEpoch}: join again`,
      )
  }

  /** Adds or updates the member, and restarts its session timeout. @throws ApiError */
  private update(ctx: HeartbeatContext, request: HeartbeatRequest): HeartbeatResponse {
    const { caller, clientId, context } = ctx
    const { groupId, memberId: id, subscribedTopicNames } = request
    // The member may have timed out while the group was being created.
    if (request.memberEpoch !== joinEpoch) this.checkMember(context, request)
    const group = this.groups.get(groupId) ?? { epoch: 0, members: new Map<string, Member>() }
    const before = group.members.get(id)
    const topics = [...new Set(subscribedTopicNames ?? before?.topics)]
    const rackId = request.rackId ?? before?.rackId ?? null
    const characters = [groupId, clientId, rackId ?? '', ...topics].join('').length
    const bytes = memberBytes + topics.length * topicBytes + 2 * characters
    const addedBytes = bytes - (before?.bytes ?? 0)
    this.checkCapacity(context, before === undefined ? group.members.size + 1 : 0, addedBytes)
    const assignment = assign(ctx, topics)
    const isChanged = before === undefined || !isSame(before.assignment, assignment)
    const epoch = isChanged ? ++group.epoch : before.epoch
    const { shareHeartbeatIntervalMs, shareSessionTimeoutMs } = groupSettings(context, groupId)
    const connection = before?.connection ?? new MemberConnection()
    connection.set(caller.memberCounter)
    before?.cancelTimeout()
    this.bytes += addedBytes
    this.groups.set(groupId, group)
    group.members.set(id, {
      id,
      epoch,
      previousEpoch: request.memberEpoch,
      rackId,
      clientId,
      clientHost: `/${caller.address}`,
      topics,
      assignment,
      bytes,
      connection,
      cancelTimeout: context.timers.after(shareSessionTimeoutMs, () => this.remove(groupId, id)),
    })
    const sendsAssignment = epoch !== request.memberEpoch || subscribedTopicNames !== null
    return {
      errorCode: 0,
      memberId: id,
      memberEpoch: epoch,
      heartbeatIntervalMs: shareHeartbeatIntervalMs,
      assignment: sendsAssignment ? { topics: assignment.map(withPartitions) } : null,
    }
  }

  /** @throws ApiError */
  private checkCapacity({ load }: HandlerContext, members: number, addedBytes: number): void {
    if (members > shareMembersMax)
      throw new ApiError(
        kafkaError.groupMaxSizeReached,
        `the group has ${shareMembersMax} members (shareMembersMax): use fewer consumers`,
      )
    if (addedBytes > 0 && this.bytes + addedBytes > load.budget.hardBytes * budgetShare)
      throw new ApiError(
        kafkaError.coordinatorNotAvailable,
        `share group members use ${this.bytes} bytes, their share of memoryBudgetBytes: raise that setting`,
      )
  }

  private remove(groupId: string, memberId: string): void {
    const group = this.groups.get(groupId)
    const member = group?.members.get(memberId)
    if (group === undefined || member === undefined) return
    member.cancelTimeout()
    member.connection.set()
    this.bytes -= member.bytes
    group.members.delete(memberId)
    if (group.members.size === 0) this.groups.delete(groupId)
  }
}

/** @throws ApiError, INVALID_REQUEST, LIMIT_EXCEEDED */
function checkRequest(request: HeartbeatRequest): void {
  const { memberEpoch, memberId, rackId, subscribedTopicNames: topics } = request
  checkMemberId(memberId)
  checkCount(topics?.length ?? 0, 'topics', topicsPerMemberMax, 'topicsPerMemberMax')
  if (rackId === '') invalidRequest('the rack id is empty: send null instead')
  if (memberEpoch < leaveEpoch) invalidRequest(`invalid member epoch ${memberEpoch}`)
  if (memberEpoch === joinEpoch && (topics ?? []).length === 0)
    invalidRequest('a member must subscribe to a topic when it joins')
}

/** All partitions of the topics that exist. */
export function assign(
  { context, metadata }: HeartbeatContext,
  names: readonly string[],
): readonly AssignedTopic[] {
  return names.flatMap(name => {
    const topic = context.broker.topicByName(name)
    if (topic === undefined) return []
    return { topicId: metadata.topicId(topic), name, partitionCount: topic.partitions.length }
  })
}

function isSame(a: readonly AssignedTopic[], b: readonly AssignedTopic[]): boolean {
  const matches = ({ partitionCount, topicId }: AssignedTopic, i: number): boolean =>
    b[i]?.topicId === topicId && b[i].partitionCount === partitionCount
  return a.length === b.length && a.every(matches)
}

/** Adds the list of partitions that Kafka's messages have. */
export function withPartitions(
  topic: AssignedTopic,
): AssignedTopic & { readonly partitions: readonly number[] } {
  return { ...topic, partitions: Array.from({ length: topic.partitionCount }, (_, i) => i) }
}
