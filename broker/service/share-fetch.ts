// `shareFetch` (protocol.md 11): long-polls a share group's partitions and acquires records for a member.

import { LogloomError } from '../../wire/errors.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { type ShareGroup, topicPartitionKey } from '../state/share/share-group.ts'
import {
  partitionsPerShareFetchMax,
  recordLockDurationMsMax,
  shareRecordsPerFetchMax,
} from '../state/share-limits.ts'
import { lastStableOffset, type PartitionState, type TopicState } from '../state/topics.ts'
import type { Call, Caller } from './caller.ts'
import type { GatewayContext } from './context.ts'
import { appendOrTimeout } from './fetch.ts'
import { type ReadFormat, readFormat } from './items.ts'
import { memberKey } from './memberships.ts'
import { acceptedOrThrow } from './propose.ts'
import type { ShareFetchRequest } from './requests.ts'
import { activityOf, type ShareActivity } from './share-activity.ts'
import { type AcquiredRun, deliver } from './share-delivery.ts'
import { demandOf } from './share-demand.ts'
import { keepAlive, msUntilKeepalive } from './share-keepalive.ts'
import { watchLosses } from './share-losses.ts'
import { checkGroupName, checkMemberId, checkRange, checkTopicNames } from './validation.ts'

const recordLockDurationMsDefault = 30_000
const maxRecordsDefault = 500
const maxBytesDefault = 1 << 20
const maxWaitMsDefault = 500
/** Backoff before polling again when records looked available but none could be acquired. */
const emptyPauseMs = 20

type TopicIdPartition = readonly [topicId: number, partition: number]

/** Pending share fetches, which are aborted when their member leaves. */
const pendingFetches = new WeakMap<Caller, Map<string, AbortController>>()

/** Acquires records and locks them for the member. It long-polls like `fetch`. */
export async function shareFetch(
  context: GatewayContext,
  request: ShareFetchRequest,
  caller: Caller,
  call: Call,
): Promise<Frame> {
  const { settings } = context
  const name = checkGroupName(request.group)
  const memberId = checkMemberId(request.memberId)
  const { topics } = request
  checkTopicNames(topics)
  const maxRecords = checkRange(request, 'maxRecords', maxRecordsDefault, shareRecordsPerFetchMax)
  const lockMs = lockMsOf(request)
  const maxBytes = Math.min(request.maxBytes ?? maxBytesDefault, settings.fetchBytesMax)
  const waitMs = Math.min(request.maxWaitMs ?? maxWaitMsDefault, settings.fetchWaitMsMax)
  const format = readFormat(request, caller.kafkaCodecs)
  const abort = registerFetch(caller, memberKey(name, memberId))
  const lease = { group: name, memberId, maxRecords, maxBytes, lockMs }
  try {
    const options = { lease, topics, waitMs, format, signal: abort.signal }
    const reply = await poll(context, caller, call, options)
    // The wire field `unread` lists the requested topics that the group does not subscribe to.
    const unread = unsubscribedTopics(context, name, topics)
    return unread.length === 0 ? reply : { ...reply, unread }
  } finally {
    unregisterFetch(caller, memberKey(name, memberId), abort)
  }
}

interface PollOptions {
  readonly lease: {
    readonly group: string
    readonly memberId: string
    readonly maxRecords: number
    readonly maxBytes: number
    readonly lockMs: number
  }
  readonly topics: readonly string[] | undefined
  readonly waitMs: number
  readonly format: ReadFormat
  readonly signal: AbortSignal
}

const emptyResponse: Frame = { waitedMs: 0, records: [] }

/** Requested topics that the group is not subscribed to, for example after a topic was deleted and recreated. */
function unsubscribedTopics(
  { broker }: GatewayContext,
  group: string,
  topics: readonly string[] = [],
): readonly string[] {
  const read = broker.shareGroup(group)?.topics
  return topics.filter(name => read?.has(broker.topicByName(name)?.id ?? -1) !== true)
}

async function poll(
  context: GatewayContext,
  caller: Caller,
  call: Call,
  { lease, topics, waitMs, format, signal }: PollOptions,
): Promise<Frame> {
  const { broker } = context
  const { group: name, memberId, maxBytes } = lease
  const demand = demandOf(broker)
  const startMs = performance.now()
  const deadline = startMs + waitMs
  if (broker.shareGroup(name) === undefined) await broker.fresh()
  for (;;) {
    caller.access?.require('group', name, 'read')
    const group = existingShareGroup(context, name)
    keepAlive(context, group, memberId)
    const topicIds = readableTopics(caller, subscribedTopics(context, group, topics))
    const activity = activityOf(context, group, waitMs)
    const partitions = withAvailableRecords(context, group, activity, topicIds)
    // In-flight acquisitions may take everything that is available.
    const hasUnclaimed = (): boolean => available(context, group, partitions) > demand.pending(name)
    if (hasUnclaimed()) {
      const reservation = caller.output.reserve(call, Math.max(maxBytes, 1))
      if (reservation !== undefined) await reservation
      // A departing member must not lock records that it will never receive.
      if (caller.isClosing || signal.aborted) return emptyResponse
      if (reservation !== undefined && !hasUnclaimed()) {
        caller.output.release(call)
        continue
      }
      // The locks start after this point, however long the response takes.
      const waitedMs = Math.floor(performance.now() - startMs)
      const end = demand.begin(name, lease.maxRecords)
      const skippedBy = watchLosses(context, group, partitions)
      // The limit is omitted if an older broker in the cluster would not understand it.
      const { unfinishedMax } = broker
      const limit = unfinishedMax === undefined ? {} : { unfinishedMax }
      const decision = await broker
        .propose({ type: 'acquireRecords', ...lease, partitions, ...limit })
        .finally(end)
      const { result = {} } = acceptedOrThrow(decision)
      const acquired = result['taken'] as readonly AcquiredRun[]
      const skipped = skippedBy(acquired)
      if (acquired.length > 0 || skipped.length > 0)
        return {
          waitedMs,
          ...(skipped.length > 0 && { skipped }),
          records: await deliver(context, { group: name, memberId }, acquired, format, call),
        }
      caller.output.release(call)
    }
    const now = performance.now()
    if (now >= deadline || caller.isClosing || signal.aborted) return emptyResponse
    const waitMsMax = Math.min(
      deadline - now,
      msUntilNextExpiry(context, group, activity.partitions(topicIds)),
      Math.max(emptyPauseMs, msUntilKeepalive(context, group)),
    )
    const pauseMs = partitions.length > 0 ? emptyPauseMs : waitMsMax
    await appendOrTimeout(context, caller, [], pauseMs, wake => {
      signal.addEventListener('abort', wake)
      const stopAbort = (): void => signal.removeEventListener('abort', wake)
      const stopAppend = activity.onAppend(topicIds, wake)
      return [stopAppend, broker.onShareGroup(name, wake), demand.onEnd(name, wake), stopAbort]
    })
    call.parkedMs += performance.now() - now
  }
}

function existingShareGroup({ broker }: GatewayContext, name: string): ShareGroup {
  const group = broker.shareGroup(name)
  if (group !== undefined) return group
  if (broker.group(name) !== undefined)
    throw new LogloomError('INCONSISTENT_GROUP_PROTOCOL', `${name} is a consumer group`, {
      group: name,
      kind: 'consumer',
    })
  throw new LogloomError('UNKNOWN_GROUP', `share group ${name} does not exist`, { group: name })
}

/** The group's topics, restricted to `names` if given. */
function subscribedTopics(
  { broker }: GatewayContext,
  group: ShareGroup,
  names: readonly string[] | undefined,
): readonly TopicState[] {
  return [...group.topics]
    .flatMap(id => broker.topicById(id) ?? [])
    .filter(({ name }) => names?.includes(name) !== false)
}

/** The ids of the topics that the member may read. @throws AUTHORIZATION_FAILED if it may read none of them */
function readableTopics({ access }: Caller, topics: readonly TopicState[]): ReadonlySet<number> {
  const readable = topics.filter(({ name }) => access?.may('topic', name, 'read') !== false)
  const [first] = topics
  if (access !== undefined && readable.length === 0 && first !== undefined)
    throw access.hiddenDenial('topic', first.name, 'read')
  return new Set(readable.map(({ id }) => id))
}

/** Partitions with records to deliver, starting at a different one each time. */
function withAvailableRecords(
  context: GatewayContext,
  group: ShareGroup,
  activity: ShareActivity,
  topicIds: ReadonlySet<number>,
): readonly TopicIdPartition[] {
  const found: PartitionState[] = []
  const { unfinishedMax } = context.broker
  for (const state of activity.partitions(topicIds)) {
    if (availableAt(context, group, [state.topicId, state.partition], unfinishedMax) > 0)
      found.push(state)
    if (found.length === partitionsPerShareFetchMax) break
  }
  if (found[0] !== undefined) activity.rotate(found[0])
  return found.map(({ topicId, partition }) => [topicId, partition])
}

/** The number of records that could be acquired now; a partition with expired locks or delays counts as having one. */
function available(
  context: GatewayContext,
  group: ShareGroup,
  candidates: readonly TopicIdPartition[],
): number {
  const { unfinishedMax } = context.broker
  return candidates.reduce((sum, each) => sum + availableAt(context, group, each, unfinishedMax), 0)
}

function availableAt(
  { broker }: GatewayContext,
  group: ShareGroup,
  [topicId, partition]: TopicIdPartition,
  unfinishedMax: number | undefined,
): number {
  const state = broker.topicById(topicId)?.partitions[partition]
  if (state === undefined) return 0
  const share = group.partitions.get(topicPartitionKey(topicId, partition))
  const end = lastStableOffset(state)
  return share?.available(broker.now, end, unfinishedMax) ?? end - state.start
}

function msUntilNextExpiry(
  { broker }: GatewayContext,
  group: ShareGroup,
  partitions: Iterable<PartitionState>,
): number {
  let due = Number.POSITIVE_INFINITY
  for (const { topicId, partition } of partitions)
    due = Math.min(due, group.partitions.get(topicPartitionKey(topicId, partition))?.due ?? due)
  return Math.max(0, due - broker.now)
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
