// ConsumerGroupHeartbeat, ConsumerGroupDescribe: the consumer group protocol with broker-side assignment (KIP-848).
// These groups are the same as Logloom's native consumer groups.

import { mapSliced } from '../../../wire/async/time-slice.ts'
import { operationsOmitted } from '../../../wire/kafka/messages/cluster.ts'
import {
  consumerGroupDescribe as describeApi,
  consumerGroupHeartbeat as heartbeatApi,
} from '../../../wire/kafka/messages/consumer-groups.ts'
import type { Claim } from '../../core/state/groups/claim.ts'
import { type Group, isConsumerGroup, isReconciled } from '../../core/state/groups/group.ts'
import { groupEpochOf } from '../../core/state/groups/member-epoch.ts'
import { defineHandler, groupErrors, type RequestContext, reportError } from '../api-handler.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { byTopic } from '../by-topic.ts'
import { isExpected, kafkaError } from '../errors.ts'
import { staticLeaveEpoch } from '../groups/consumer-members.ts'
import { groupCodeOf } from '../groups/coordinator.ts'

export const consumerGroupHeartbeat = defineHandler({
  api: heartbeatApi,
  versions: [0, 1],
  category: 'group',
  async handle(ctx, request) {
    try {
      ctx.caller.access?.require('group', request.groupId, 'read')
      ctx.groups.assertCoordinator(request.groupId)
      const response = await ctx.groups.consumerMembers.heartbeat(ctx, request)
      // If this join converted a classic group, its members need not wait for a rebalance in progress.
      if (request.memberEpoch === 0) ctx.groups.unloadIfUpgraded(request.groupId)
      return response
    } catch (error) {
      if (!isExpected(error)) throw error
      reportError(ctx, 'joinGroup', error)
      return { errorCode: groupCodeOf(error), errorMessage: error.message }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

export const consumerGroupDescribe = defineHandler({
  api: describeApi,
  versions: [0, 1],
  category: 'admin',
  async handle(ctx, { groupIds, includeAuthorizedOperations }) {
    await ctx.context.broker.fresh()
    const { access } = ctx.caller
    const groups = await mapSliced(groupIds, groupId => {
      if (access?.may('group', groupId, 'describe') === false)
        return { groupId, errorCode: kafkaError.groupAuthorizationFailed }
      const group = ctx.context.broker.group(groupId)
      // Classic groups are described by DescribeGroups.
      if (group === undefined || !isConsumerGroup(group))
        return { groupId, errorCode: kafkaError.groupIdNotFound, errorMessage: 'no such group' }
      const topics = byTopic(ctx.context.broker, group.claims.values())
      if (topics.some(([{ name }]) => access?.may('topic', name, 'describe') === false))
        return { groupId, errorCode: kafkaError.topicAuthorizationFailed }
      const authorized = includeAuthorizedOperations
        ? authorizedOperations(access, 'group', groupId)
        : operationsOmitted
      return { groupId, errorCode: 0, ...describe(ctx, group), authorizedOperations: authorized }
    })
    return { groups }
  },
  errorResponse: groupErrors,
})

/** The KIP-848 state of a consumer group. */
export function consumerStateOf(group: Group): 'Empty' | 'Reconciling' | 'Stable' {
  if (group.members.size === 0) return 'Empty'
  return isReconciled(group) ? 'Stable' : 'Reconciling'
}

function describe(ctx: RequestContext, group: Group) {
  const { assignor, claims, holdings, members } = group
  const epoch = groupEpochOf(group)
  const targets = new Map<string | undefined, Claim[]>([...members.keys()].map(id => [id, []]))
  for (const claim of claims.values()) targets.get(claim.target)?.push(claim)
  return {
    state: consumerStateOf(group),
    groupEpoch: epoch,
    assignmentEpoch: epoch,
    assignorName: assignor === 'range' ? 'range' : 'uniform',
    members: [...members.values()].map(member => ({
      memberId: member.id,
      instanceId: member.instanceId ?? null,
      memberEpoch: member.hasLeft === true ? staticLeaveEpoch : epoch,
      clientId: member.client?.id ?? member.id,
      clientHost: `/${member.client?.host ?? ''}`,
      subscribedTopicNames: member.topics,
      subscribedTopicRegex: member.pattern ?? '',
      assignment: assignmentOf(ctx, holdings.of(member.id)),
      targetAssignment: assignmentOf(ctx, targets.get(member.id) ?? []),
      memberType: member.isClassic === true ? 0 : 1,
    })),
  }
}

function assignmentOf({ context, metadata }: RequestContext, claims: Iterable<Claim>) {
  const topics = byTopic(context.broker, claims).map(([topic, partitions]) => {
    return { topicId: metadata.topicId(topic), name: topic.name, partitions }
  })
  return { topics }
}
