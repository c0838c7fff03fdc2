// `shareFetch` (protocol.md 11): long-polls a share group's partitions and acquires records for a member.

import { invalidRequest } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { isReplayTopicName, replayedTopicName } from '../../../wire/topic-name.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import { type Isolation, isolations } from '../../core/state/share/commands.ts'
import { expiredLocksMax } from '../../core/state/share/delivery.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import { recordLockDurationMsMax, shareRecordsPerFetchMax } from '../../core/state/share-limits.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { Caller } from '../caller.ts'
import type { OpHandler, ReadContext, ShareContext } from '../context.ts'
import { memberKey } from '../groups/memberships.ts'
import { readFormat } from '../read/items.ts'
import type { ShareFetchRequest } from '../requests.ts'
import { checkGroupName, checkMemberId, checkRange, checkTopicNames } from '../validation.ts'
import { deliver } from './share-delivery.ts'
import { type Polled, pollShareGroup } from './share-poll.ts'

const recordLockDurationMsDefault = 30_000
const maxRecordsDefault = 500
const maxBytesDefault = 1 << 20
/** The SDK of release 0.24.0 defers records only if a response has this `level`. */
const isolationLevel = 25
const maxWaitMsDefault = 500

/** Pending share fetches, which are aborted when their member leaves. */
const pendingFetches = new WeakMap<Caller, Map<string, AbortController>>()

/** Acquires records and locks them for the member. It long-polls like `fetch`. */
export const shareFetch: OpHandler<'shareFetch', ReadContext & ShareContext> = async (
  context,
  request,
  caller,
  call,
) => {
  const { broker, settings } = context
  const name = checkGroupName(request.group)
  const memberId = checkMemberId(request.memberId)
  const { topics } = request
  checkTopicNames(topics)
  const maxRecords = checkRange(request, 'maxRecords', maxRecordsDefault, shareRecordsPerFetchMax)
  const lockMs = lockMsOf(request)
  const maxBytes = withinQuota(
    call.quota,
    request.maxBytes ?? maxBytesDefault,
    settings.fetchBytesMax,
  )
  const waitMs = Math.min(request.maxWaitMs ?? maxWaitMsDefault, settings.fetchWaitMsMax)
  const format = readFormat(request, caller)
  const isolation = isolationOf(request)
  const suspectLocksMin = checkRange(request, 'suspectLocksMin', 1, expiredLocksMax)
  const abort = registerFetch(caller, memberKey(name, memberId))
  const lease = {
    group: name,
    memberId,
    maxRecords,
    maxBytes,
    lockMs,
    ...(isolation && { isolation, suspectLocksMin }),
  }
  try {
    const polled = await pollShareGroup(context, caller, call, {
      lease,
      waitMs,
      isPersistent: request.notify === true,
      replayedTopics: request.replays === true ? topics : undefined,
      signal: abort.signal,
      topicIds: group => readableTopics(caller, subscribedTopics(context, group, request)),
    })
    const { acquired = [], skipped = [], waitedMs = 0 } = polled ?? {}
    const reply = {
      waitedMs,
      ...(skipped.length > 0 && { skipped }),
      ...(isolation && polled && isolationFields(context, name, polled)),
      ...(isolation && { level: isolationLevel }),
      ...(acquired.some(([topicId]) => broker.shareLimit(topicId)) && { limited: true }),
      ...(request.notify === true &&
        context.workerDisconnects.notify(lease, caller.address, acquired.length === 0)),
      ...(request.notify === true && pausedField(context, name, topics)),
      records: await deliver(context, { group: name, memberId }, acquired, format, call),
    }
    // The wire field `unread` lists the requested topics that the group does not subscribe to.
    const unread = unsubscribedTopics(context, name, topics)
    return unread.length === 0 ? reply : { ...reply, unread }
  } finally {
    unregisterFetch(caller, memberKey(name, memberId), abort)
  }
}

/** @throws INVALID_REQUEST */
function isolationOf(request: ShareFetchRequest): Isolation | undefined {
  if (request.isolation === undefined) return undefined
  const isolation = isolations.find(each => each === request.isolation)
  if (isolation === undefined) {
    throw invalidRequest(`field isolation must be one of ${isolations.join(', ')}`, {
      field: 'isolation',
    })
  }
  return isolation
}

/** The response fields for a member that asked for isolation. */
function isolationFields(
  { broker }: ReadContext & ShareContext,
  group: string,
  { acquired, expiredLocks, expired }: Polled,
) {
  const [, , , , deliveryCount = 0] = acquired[0] ?? []
  const isDead = deliveryCount > (broker.shareGroup(group)?.deliveryCountLimit ?? deliveryCount)
  const ranges = expired?.flatMap(([topicId, partition, offset, next, count]) => {
    const topic = broker.deliveredTopic(topicId)?.name
    return topic === undefined ? [] : [{ topic, partition, offset, next, count }]
  })
  return {
    isolation: true,
    ...(expiredLocks !== undefined && { suspect: { expiredLocks, isDead } }),
    ...(ranges && { expired: ranges }),
  }
}

/** Requested topics that the group is not subscribed to, for example after a topic was deleted and recreated. */
function unsubscribedTopics(
  { broker }: ReadContext & ShareContext,
  group: string,
  topics: readonly string[] = [],
): readonly string[] {
  const read = broker.shareGroup(group)?.topics
  return topics.filter(name => read?.has(broker.topicByName(name)?.id ?? -1) !== true)
}

/** Names the first unfinished record of a paused topic, if there is one. */
function pausedField(
  context: ReadContext & ShareContext,
  name: string,
  names: readonly string[] | undefined,
): Frame {
  const { broker } = context
  const group = broker.shareGroup(name)
  if (group === undefined || names === undefined) return {}
  for (const { id, name: topic, partitions } of subscribedTopics(context, group, {
    topics: names,
  })) {
    if (!broker.isSharePaused(id)) continue
    for (const { partition } of partitions) {
      const share = group.partitions.get(topicPartitionKey(id, partition))
      if (share !== undefined && broker.shareLag(group, id, partition) > share.held)
        return { paused: { topic, partition, offset: share.start } }
    }
  }
  return {}
}

/** The requested topics of the group, or its active ones. A member that takes replays also gets their replay topics. */
function subscribedTopics(
  { broker }: ReadContext & ShareContext,
  group: ShareGroup,
  { replays, topics: names }: Pick<ShareFetchRequest, 'replays' | 'topics'>,
): readonly TopicState[] {
  return [...group.topics]
    .flatMap(id => broker.deliveredTopic(id) ?? [])
    .filter(({ name }) => replays === true || !isReplayTopicName(name))
    .filter(
      ({ id, name }) => names?.includes(replayedTopicName(name)) ?? !broker.isInactiveIn(group, id),
    )
}

/** The ids of the topics that the member may read. @throws AUTHORIZATION_FAILED if it may read none of them */
function readableTopics({ access }: Caller, topics: readonly TopicState[]): ReadonlySet<number> {
  const readable = topics.filter(({ name }) => access?.may('topic', name, 'read') !== false)
  const [first] = topics
  if (access !== undefined && readable.length === 0 && first !== undefined)
    throw access.hiddenDenial('topic', first.name, 'read')
  return new Set(readable.map(({ id }) => id))
}

/** Registers a pending fetch and aborts the member's previous one on this connection. */
function registerFetch(caller: Caller, key: string): AbortController {
  const keys = pendingFetches.get(caller) ?? new Map<string, AbortController>()
  pendingFetches.set(caller, keys)
  keys.get(key)?.abort()
  const controller = new AbortController()
  keys.set(key, controller)
  return controller
}

function unregisterFetch(caller: Caller, key: string, controller: AbortController): void {
  const keys = pendingFetches.get(caller)
  if (keys?.get(key) === controller) keys.delete(key)
}

/** Ends the member's pending fetch on this connection. */
export function abortFetch(caller: Caller, key: string): void {
  pendingFetches.get(caller)?.get(key)?.abort()
}

/** The requested lock duration, or the default. @throws INVALID_REQUEST */
export function lockMsOf(request: Pick<ShareFetchRequest, 'recordLockDurationMs'>): number {
  return checkRange(
    request,
    'recordLockDurationMs',
    recordLockDurationMsDefault,
    recordLockDurationMsMax,
  )
}
