// ShareGroupHeartbeat, ShareFetch, ShareAcknowledge: Kafka's share consumers (KIP-932). Their groups are the same as
// Logloom's queues.

import type { RequestOf, ResponseOf } from '../../../wire/kafka/codec/api.ts'
import {
  shareAcknowledge as acknowledgeApi,
  shareFetch as fetchApi,
  shareGroupHeartbeat as heartbeatApi,
} from '../../../wire/kafka/messages/share.ts'
import type { ReadContext, ShareContext } from '../../service/context.ts'
import { groupSettings } from '../../service/groups/group-config.ts'
import { appendOrTimeout } from '../../service/read/fetch.ts'
import { checkGroupName, checkMemberId } from '../../service/validation.ts'
import { defineHandler, errorFields, type RequestContext, reportError } from '../api-handler.ts'
import { ApiError, invalidRequest, isExpected, kafkaCodeOf, kafkaError } from '../errors.ts'
import { groupCodeOf } from '../groups/coordinator.ts'
import type { Holder } from '../share/acks.ts'
import { type PartitionResult, ShareExchange } from '../share/exchange.ts'
import { closeEpoch, openEpoch } from '../share/sessions.ts'
import { clientBackoffMsMax } from './fetch.ts'

type FetchRequest = RequestOf<typeof fetchApi>
type AcknowledgeRequest = RequestOf<typeof acknowledgeApi>

export const shareGroupHeartbeat = defineHandler({
  api: heartbeatApi,
  versions: [1, 1],
  category: 'group',
  async handle(ctx, request) {
    const { groupId } = request
    try {
      ctx.caller.access?.require('group', groupId, 'read')
      if (groupId === '') invalidRequest('the group id is empty')
      // A classic group is not in the log until its first rebalance completes.
      if (ctx.groups.find(groupId) !== undefined)
        throw new ApiError(kafkaError.groupIdNotFound, `Group ${groupId} is not a share group.`)
      return await ctx.groups.shareMembers.heartbeat(ctx, request)
    } catch (error) {
      if (!isExpected(error)) throw error
      reportError(ctx, 'openShareGroup', error)
      return { errorCode: groupCodeOf(error), errorMessage: error.message }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode }),
})

export const shareFetch = defineHandler({
  api: fetchApi,
  versions: [1, 2],
  category: 'fetch',
  async handle(ctx: RequestContext<ReadContext & ShareContext>, request) {
    const { caller, context, large } = ctx
    const waitMs = Math.min(request.maxWaitMs, context.settings.fetchWaitMsMax)
    try {
      return await fetch(ctx, request, waitMs)
    } catch (error) {
      if (!isExpected(error)) throw error
      // Clients retry immediately.
      if (kafkaCodeOf(error) === kafkaError.shareSessionLimitReached && large.mayWait)
        await large.withoutPermit(appendOrTimeout(context, caller, [], waitMs))
      return { ...errorFields(ctx, error), topics: [] }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

async function fetch(
  ctx: RequestContext<ReadContext & ShareContext>,
  request: FetchRequest,
  waitMs: number,
): Promise<ResponseOf<typeof fetchApi>> {
  const { caller, large, shareSessions } = ctx
  const { isRenewAck, maxRecords, sessionEpoch } = request
  const holder = authorize(ctx, request)
  checkFetch(request)
  const session =
    sessionEpoch === openEpoch
      ? shareSessions.open(caller, holder)
      : shareSessions.resume(holder, sessionEpoch)
  const exchange = new ShareExchange(ctx, session)
  try {
    await exchange.resolve(request.topics)
    exchange.updateSession(request.forgottenTopics)
  } catch (error) {
    // The client must send all its partitions again.
    shareSessions.remove(session)
    throw error
  }
  const { applied } = await exchange.acknowledge(isRenewAck)
  const { mayWait } = large
  if (sessionEpoch !== closeEpoch && maxRecords > 0)
    await large.withoutPermit(exchange.fetch(request, mayWait ? waitMs : 0))
  await applied
  if (sessionEpoch === closeEpoch) await shareSessions.close(session)
  // Without memory to park the request, use the throttle time to make the client wait instead.
  const backsOff = !mayWait && ctx.call.readBytes === 0
  return {
    ...response(ctx, holder, exchange, ({ ackError, fetchError, ...result }) => ({
      ...result,
      errorCode: fetchError?.code ?? 0,
      errorMessage: fetchError?.message ?? null,
      acknowledgeErrorCode: ackError?.code ?? 0,
      acknowledgeErrorMessage: ackError?.message ?? null,
    })),
    throttleTimeMs: backsOff ? Math.max(0, Math.min(waitMs, clientBackoffMsMax)) : 0,
  }
}

/** @throws ApiError */
function checkFetch(request: FetchRequest): void {
  const { acquireMode, maxBytes, maxRecords, maxWaitMs, minBytes, topics } = request
  if (acquireMode !== 0 && acquireMode !== 1)
    invalidRequest(`acquire mode ${acquireMode}: use 0 (batch_optimized) or 1 (record_limit)`)
  if (request.isRenewAck && [maxBytes, maxRecords, maxWaitMs, minBytes].some(each => each !== 0))
    invalidRequest('a request that renews locks cannot fetch: set its limits and wait time to 0')
  const hasAcks = topics.some(({ partitions }) => partitions.some(each => each.batches.length > 0))
  if (request.sessionEpoch === openEpoch && hasAcks)
    invalidRequest('the request that opens a share session cannot acknowledge records')
}

export const shareAcknowledge = defineHandler({
  api: acknowledgeApi,
  versions: [1, 2],
  category: 'group',
  async handle(ctx: RequestContext<ReadContext & ShareContext>, request) {
    try {
      const holder = authorize(ctx, request)
      const session = ctx.shareSessions.resume(holder, request.sessionEpoch)
      const exchange = new ShareExchange(ctx, session)
      await exchange.resolve(request.topics)
      const { applied } = await exchange.acknowledge(request.isRenewAck)
      await applied
      if (request.sessionEpoch === closeEpoch) await ctx.shareSessions.close(session)
      return response(ctx, holder, exchange, ({ ackError, fetchError, index }) => {
        const error = ackError ?? fetchError
        return { index, errorCode: error?.code ?? 0, errorMessage: error?.message ?? null }
      })
    } catch (error) {
      if (!isExpected(error)) throw error
      return { ...errorFields(ctx, error), topics: [] }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, topics: [] }),
})

/** @throws ApiError, AUTHORIZATION_FAILED, INVALID_GROUP, INVALID_REQUEST */
function authorize({ caller }: RequestContext, { groupId, memberId }: AcknowledgeRequest): Holder {
  if (groupId === null || groupId === '') invalidRequest('the group id is empty')
  caller.access?.require('group', groupId, 'read')
  return { group: checkGroupName(groupId), memberId: checkMemberId(memberId ?? '') }
}

function response<P>(
  { context }: RequestContext,
  { group }: Holder,
  { results }: ShareExchange,
  format: (result: PartitionResult) => P,
) {
  return {
    errorCode: 0,
    acquisitionLockTimeoutMs: groupSettings(context, group).lockMs,
    topics: [...results].map(([topicId, partitions]) => {
      return { topicId, partitions: [...partitions.values()].map(format) }
    }),
  }
}
