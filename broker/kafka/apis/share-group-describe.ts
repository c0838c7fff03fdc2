// ShareGroupDescribe. The members are Kafka's share consumers, and the SDK workers that have locked records. Each is
// assigned all partitions of its topics.

import { mapSliced } from '../../../wire/async/time-slice.ts'
import { operationsOmitted } from '../../../wire/kafka/messages/cluster.ts'
import { shareGroupDescribe as api } from '../../../wire/kafka/messages/share-admin.ts'
import { holdersIn, type ShareGroup } from '../../core/state/share/share-group.ts'
import { defineHandler, errorFields, groupErrors, type RequestContext } from '../api-handler.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { ApiError, coordinatorCode, kafkaError } from '../errors.ts'
import { assign, withPartitions } from '../share/members.ts'

export const shareGroupDescribe = defineHandler({
  api,
  versions: [1, 1],
  category: 'admin',
  async handle(ctx, { groupIds, includeAuthorizedOperations }) {
    const { access } = ctx.caller
    await ctx.topics.fresh()
    const groups = await mapSliced(groupIds, groupId => {
      try {
        access?.require('group', groupId, 'describe')
        const group = findShareGroup(ctx, groupId) ?? noShareGroup(groupId)
        const operations = includeAuthorizedOperations
          ? authorizedOperations(access, 'group', groupId)
          : operationsOmitted
        return { groupId, errorCode: 0, ...describe(ctx, group), authorizedOperations: operations }
      } catch (error) {
        return { groupId, ...groupErrorFields(ctx, error) }
      }
    })
    return { groups }
  },
  errorResponse: groupErrors,
})

/** @throws ApiError */
function describe(ctx: RequestContext, group: ShareGroup) {
  const { caller, context, groups } = ctx
  const { broker } = context
  const { epoch = 1, members: consumers } = groups.shareMembers.group(group.name) ?? {}
  const groupTopics = [...group.topics]
    .filter(id => !broker.isInactiveIn(group, id))
    .flatMap(id => broker.topicById(id)?.name ?? [])
  const workers = [...holdersIn(group).keys()]
    .filter(id => consumers?.has(id) !== true)
    .map(id => ({
      id,
      epoch,
      rackId: null,
      clientId: 'logloom',
      clientHost: '',
      topics: groupTopics,
    }))
  const all = [...(consumers?.values() ?? []), ...workers]
  const names = [...new Set(all.flatMap(({ topics }) => topics))]
  if (names.some(name => caller.access?.may('topic', name, 'describe') === false))
    throw new ApiError(
      kafkaError.topicAuthorizationFailed,
      'the group reads a topic that you may not describe',
    )
  const assigned = new Map(assign(ctx, names).map(topic => [topic.name, withPartitions(topic)]))
  const members = all.map(({ id, epoch: memberEpoch, rackId, clientId, clientHost, topics }) => ({
    memberId: id,
    rackId,
    memberEpoch,
    clientId,
    clientHost,
    subscribedTopicNames: topics,
    assignment: { topics: topics.flatMap(name => assigned.get(name) ?? []) },
  }))
  const state = members.length === 0 ? 'Empty' : 'Stable'
  return { state, groupEpoch: epoch, assignmentEpoch: epoch, assignorName: 'simple', members }
}

/** Undefined if no group has this name. @throws NOT_COORDINATOR, or ApiError if it is another kind of group */
export function findShareGroup(
  { context, groups }: RequestContext,
  name: string,
): ShareGroup | undefined {
  if (groups.find(name) !== undefined || context.broker.group(name) !== undefined)
    throw new ApiError(kafkaError.groupIdNotFound, `Group ${name} is not a share group.`)
  return context.broker.shareGroup(name)
}

/** @throws ApiError */
export function noShareGroup(name: string): never {
  throw new ApiError(kafkaError.groupIdNotFound, `Group ${name} not found.`)
}

/** Like {@link errorFields}, with the codes of a coordinator. */
export function groupErrorFields(
  ctx: RequestContext,
  error: unknown,
): ReturnType<typeof errorFields> {
  const { errorCode, errorMessage } = errorFields(ctx, error)
  return { errorCode: coordinatorCode(errorCode), errorMessage }
}
