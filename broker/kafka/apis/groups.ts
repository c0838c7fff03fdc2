// DescribeGroups, ListGroups, DeleteGroups, for both Kafka and native groups. Each broker reports the groups that it
// coordinates, and admin clients query all brokers.

import { allSliced, mapSliced } from '../../../wire/async/time-slice.ts'
import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import { operationsOmitted } from '../../../wire/kafka/messages/cluster.ts'
import {
  deleteGroups as deleteApi,
  describeGroups as describeApi,
  listGroups as listApi,
} from '../../../wire/kafka/messages/groups.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import { writeAssignment, writeSubscription } from '../../core/state/groups/consumer-protocol.ts'
import { type Group, isConsumerGroup, membersOf } from '../../core/state/groups/group.ts'
import { holdersIn } from '../../core/state/share/share-group.ts'
import { defineHandler, groupErrors, type RequestContext, reportError } from '../api-handler.ts'
import { authorizedOperations } from '../authorized-operations.ts'
import { byTopic } from '../by-topic.ts'
import { kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'
import type { MemberDescription } from '../groups/messages.ts'
import { consumerStateOf } from './consumer-groups.ts'

type DescribedGroup = ResponseOf<typeof describeApi>['groups'][number]

/** The protocol type reported for native groups. */
const consumer = 'consumer'
/** First version that reports a missing group as an error; earlier ones use the state `Dead`. */
const notFoundSince = 6

export const describeGroups = defineHandler({
  api: describeApi,
  versions: [0, 6],
  category: 'admin',
  async handle(ctx, { groupIds, includeAuthorizedOperations }) {
    await ctx.context.broker.fresh()
    return {
      groups: await mapSliced(groupIds, groupId => {
        try {
          ctx.caller.access?.require('group', groupId, 'describe')
          const operations = includeAuthorizedOperations
            ? authorizedOperations(ctx.caller.access, 'group', groupId)
            : operationsOmitted
          return { ...describe(ctx, groupId), authorizedOperations: operations }
        } catch (error) {
          reportError(ctx, 'DescribeGroups', error)
          return { groupId, errorCode: groupCodeOf(error) }
        }
      }),
    }
  },
  errorResponse: groupErrors,
})

/** @throws NOT_COORDINATOR */
function describe({ context, groups, version }: RequestContext, groupId: string): DescribedGroup {
  const classic = groups.find(groupId)
  if (classic !== undefined) {
    const { protocol, protocolType, state } = classic
    const protocolName = state === 'Stable' ? protocol : ''
    return { groupId, errorCode: 0, state, protocolType, protocolName, members: classic.describe() }
  }
  const group = context.broker.group(groupId)
  if (group === undefined) {
    const errorMessage = `Group ${groupId} not found.`
    return version < notFoundSince
      ? { groupId, errorCode: 0, state: 'Dead' }
      : { groupId, errorCode: kafkaError.groupIdNotFound, errorMessage, state: 'Dead' }
  }
  return {
    groupId,
    errorCode: 0,
    state: stateOf(group),
    protocolType: typeOf(group),
    protocolName: group.members.size === 0 ? '' : group.assignor,
    members: nativeMembers(context, group),
  }
}

/** Native members, presented as Kafka consumers. */
function nativeMembers(
  { broker }: RequestContext['context'],
  group: Group,
): readonly MemberDescription[] {
  return membersOf(group).map(({ client, id, instanceId, topics }) => {
    const assigned = byTopic(broker, group.holdings.of(id))
    return {
      memberId: id,
      instanceId: instanceId ?? null,
      clientId: client?.id ?? 'logloom',
      clientHost: client === undefined ? '' : `/${client.host}`,
      metadata: writeSubscription(topics),
      assignment: writeAssignment(
        assigned.map(([{ name: topic }, partitions]) => ({ topic, partitions })),
      ),
    }
  })
}

export const listGroups = defineHandler({
  api: listApi,
  versions: [0, 5],
  category: 'admin',
  async handle({ caller, context, groups }, { states, types }) {
    const { broker } = context
    await broker.fresh()
    const found = new Map<string, ListedGroup>()
    for (const group of broker.groups()) {
      const listed = isConsumerGroup(group)
        ? { type: consumer, state: consumerStateOf(group) }
        : { type: 'classic', state: stateOf(group) }
      found.set(group.name, { ...listed, protocolType: typeOf(group) })
    }
    for (const group of broker.shareGroups()) {
      const isEmpty =
        groups.shareMembers.group(group.name) === undefined && holdersIn(group).size === 0
      found.set(group.name, {
        type: 'share',
        protocolType: 'share',
        state: isEmpty ? 'Empty' : 'Stable',
      })
    }
    for (const [name, { protocolType, state }] of groups.all())
      found.set(name, { type: 'classic', protocolType, state })
    const matches = (filter: readonly string[], value: string): boolean =>
      filter.length === 0 || filter.some(each => each.toLowerCase() === value.toLowerCase())
    return {
      errorCode: 0,
      groups: [...found]
        .filter(([name]) => groups.coordinates(name))
        .filter(([name]) => caller.access?.mayDescribe('group', name) !== false)
        .filter(([, { state, type }]) => matches(states, state) && matches(types, type))
        .map(([groupId, listed]) => ({ groupId, ...listed })),
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, groups: [] }),
})

interface ListedGroup {
  readonly type: string
  readonly protocolType: string
  readonly state: string
}

/** The group's state, mapped to the states of a classic group. */
function stateOf(group: Group): string {
  if ((group.classic?.members.size ?? 0) > 0) return 'Stable'
  const state = consumerStateOf(group)
  return state === 'Reconciling' ? 'PreparingRebalance' : state
}

/** Empty for a group that only stores offsets. */
const typeOf = (group: Group): string =>
  group.classic?.protocolType ?? (isConsumerGroup(group) ? consumer : '')

export const deleteGroups = defineHandler({
  api: deleteApi,
  versions: [0, 3],
  async handle(ctx, { groupIds }: RequestOf<typeof deleteApi>) {
    return {
      groups: await allSliced(groupIds, async groupId => {
        try {
          const classic = ctx.groups.find(groupId)
          // Session timers are coarse. Their next tick removes the members whose sessions have just ended.
          if (classic !== undefined && classic.size > 0)
            await new Promise<void>(resolve => ctx.context.timers.after(0, resolve))
          if (classic !== undefined && classic.size > 0)
            return {
              groupId,
              errorCode: kafkaError.nonEmptyGroup,
              errorMessage: `${groupId} has ${pluralize(classic.size, 'member')}`,
            }
          await ctx.run('deleteGroup', { group: groupId }).catch(error => {
            // A group with only pending members is not in the log.
            if (classic === undefined || groupCodeOf(error) !== kafkaError.groupIdNotFound)
              throw error
          })
          classic?.removePendingMembers()
          return { groupId, errorCode: 0 }
        } catch (error) {
          const errorMessage = (error as Error).message
          return { groupId, errorCode: groupCodeOf(error), errorMessage }
        }
      }),
    }
  },
  errorResponse: groupErrors,
})
