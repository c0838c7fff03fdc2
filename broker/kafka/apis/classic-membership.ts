// JoinGroup, SyncGroup, Heartbeat, LeaveGroup: the classic group protocol. Admin clients also use LeaveGroup to remove
// members of either protocol.

import { mapSliced } from '../../../wire/async/time-slice.ts'
import {
  heartbeat as heartbeatApi,
  joinGroup as joinApi,
  leaveGroup as leaveApi,
  syncGroup as syncApi,
} from '../../../wire/kafka/messages/groups.ts'
import { groupSessionTimeoutMsMax, rebalanceTimeoutMsMax } from '../../core/state/group-limits.ts'
import type { Group } from '../../core/state/groups/group.ts'
import { checkCount, checkGroupName } from '../../service/validation.ts'
import { defineHandler, type RequestContext, reportError } from '../api-handler.ts'
import { kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'
import { findMember } from '../groups/member-sessions.ts'
import { type JoinRequest, joinError, type MemberIdentity } from '../groups/messages.ts'

/** First version that requires a member id before joining (KIP-394). */
const memberIdRequiredSince = 4
/** First version with `skipAssignment` (KIP-814). */
const skipAssignmentSince = 9

/** Clients offer a few assignors. Selecting one takes time in proportion to the square of their number. */
const protocolsPerMemberMax = 100

export const joinGroup = defineHandler({
  api: joinApi,
  versions: [0, 9],
  category: 'group',
  async handle(ctx, request) {
    const { caller, clientId, context, groups, version } = ctx
    const { groupId, instanceId, protocols, sessionTimeoutMs } = request
    caller.access?.require('group', groupId, 'read')
    checkGroupName(groupId)
    checkCount(protocols.length, 'protocols', protocolsPerMemberMax, 'protocolsPerMemberMax')
    const { groupMinSessionTimeoutMs: min } = context.settings
    if (sessionTimeoutMs < min || sessionTimeoutMs > groupSessionTimeoutMsMax)
      return { errorCode: kafkaError.invalidSessionTimeout, memberId: request.memberId }
    const rebalanceMs =
      request.rebalanceTimeoutMs < 0 ? sessionTimeoutMs : request.rebalanceTimeoutMs
    const join: JoinRequest = {
      ...request,
      rebalanceTimeoutMs: Math.min(rebalanceMs, rebalanceTimeoutMsMax),
      protocols: protocols.map(({ name, metadata }) => ({ name, metadata: detach(metadata) })),
      clientId,
      clientHost: `/${caller.address}`,
      requiresMemberId: version >= memberIdRequiredSince && instanceId === null,
      supportsSkipAssignment: version >= skipAssignmentSince,
      onDisconnect: disconnectOf(ctx),
    }
    const consumerGroup = groups.findConsumerGroup(groupId)
    if (consumerGroup !== undefined)
      return groups.migratingMembers
        .join(ctx, consumerGroup, join)
        .catch(error => joinError(join, failureCode(ctx, 'joinGroup', error)))
    const group = groups.getOrCreate(groupId)
    const response = await awaitDelayed(ctx, group.join(join))
    if (response.errorCode === 0) group.trackConnection(response.memberId, caller.memberCounter)
    return response
  },
  errorResponse: ({ memberId }, errorCode) => ({ errorCode, memberId }),
})

export const syncGroup = defineHandler({
  api: syncApi,
  versions: [0, 5],
  category: 'group',
  async handle(ctx, request) {
    const { caller, groups } = ctx
    caller.access?.require('group', request.groupId, 'read')
    const consumerGroup = groups.findConsumerGroup(checkGroupName(request.groupId))
    if (consumerGroup !== undefined)
      try {
        return groups.migratingMembers.sync(ctx, consumerGroup, request)
      } catch (error) {
        return { errorCode: failureCode(ctx, 'syncGroup', error) }
      }
    const group = groups.find(request.groupId)
    if (group === undefined) return { errorCode: kafkaError.unknownMemberId }
    const response = await awaitDelayed(
      ctx,
      group.sync({ ...request, onDisconnect: disconnectOf(ctx) }),
    )
    if (response.errorCode === 0) group.trackConnection(request.memberId, caller.memberCounter)
    return response
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

export const heartbeat = defineHandler({
  api: heartbeatApi,
  versions: [0, 4],
  category: 'group',
  handle(ctx, request) {
    const { caller, groups } = ctx
    caller.access?.require('group', request.groupId, 'read')
    const consumerGroup = groups.findConsumerGroup(checkGroupName(request.groupId))
    if (consumerGroup !== undefined) return migratingHeartbeat(ctx, consumerGroup, request)
    const group = groups.find(request.groupId)
    const errorCode = group?.heartbeat(request)
    if (errorCode === 0) group?.trackConnection(request.memberId, caller.memberCounter)
    return { errorCode: errorCode ?? kafkaError.unknownMemberId }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

async function migratingHeartbeat(
  ctx: RequestContext,
  group: Group,
  request: MemberIdentity & { readonly generationId: number },
): Promise<{ errorCode: number }> {
  const { groups } = ctx
  try {
    const errorCode = await groups.migratingMembers.heartbeat(ctx, group, request)
    if (errorCode !== 0) return { errorCode }
    await groups.migratingMembers.maybeDowngrade(group, groups.term)
    return { errorCode: groups.find(group.name)?.heartbeat(request) ?? 0 }
  } catch (error) {
    return { errorCode: failureCode(ctx, 'heartbeat', error) }
  }
}

/** Reports the error. @returns its Kafka error code */
function failureCode(ctx: RequestContext, op: string, error: unknown): number {
  reportError(ctx, op, error)
  return groupCodeOf(error)
}

/** Before version 3, a request has a single member, whose error is the top-level error. */
const batchedSince = 3

export const leaveGroup = defineHandler({
  api: leaveApi,
  versions: [0, 5],
  category: 'group',
  async handle(ctx, { groupId, memberId, members }) {
    const { caller, context, groups, version } = ctx
    caller.access?.require('group', groupId, 'read')
    groups.assertCoordinator(checkGroupName(groupId))
    const leave = async (member: MemberIdentity): Promise<number> => {
      try {
        const classic = groups.find(groupId)
        const group = context.broker.group(groupId)
        if ((group?.members.size ?? 0) === 0)
          return classic?.leave(member) ?? kafkaError.unknownMemberId
        await groups.sessions.leave(groupId, findMember(group, member))
        return 0
      } catch (error) {
        return failureCode(ctx, 'leaveGroup', error)
      }
    }
    if (version < batchedSince) return { errorCode: await leave({ memberId, instanceId: null }) }
    const codes = await mapSliced(members, leave)
    return {
      errorCode: 0,
      members: members.map((member, i) => ({ ...member, errorCode: codes[i] ?? 0 })),
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

/** Copies the bytes so that a view does not retain the whole request, unless they make up most of it. */
function detach(bytes: Uint8Array): Uint8Array {
  return 2 * bytes.length > bytes.buffer.byteLength ? bytes : new Uint8Array(bytes)
}

/** Subscribes to the client's disconnect or the broker's shutdown. */
function disconnectOf({ caller }: RequestContext): JoinRequest['onDisconnect'] {
  return fn => {
    if (!caller.isClosing) return caller.onClosing(fn)
    queueMicrotask(fn)
    return () => {}
  }
}

/** Awaits a delayed response. The wait does not count toward the request latency. */
async function awaitDelayed<T>(
  { call, context, large }: RequestContext,
  response: T | Promise<T>,
): Promise<T> {
  const start = context.broker.clock.now()
  try {
    return await (response instanceof Promise ? large.withoutPermit(response) : response)
  } finally {
    call.parkedMs += context.broker.clock.now() - start
  }
}
