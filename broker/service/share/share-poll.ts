// Long-polls a share group and acquires records for a member, whichever protocol it uses.
//
// Guarantees: one command acquires from many partitions, and a poll that finds nothing writes nothing to the log. A
// new record wakes one of the waiting polls (share-waiters.ts).

import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { visibleEnd } from '../../core/engine/read/read-plan.ts'
import type { AcquiredRun, AcquireRecordsResult } from '../../core/state/share/acquire-records.ts'
import type {
  Isolation,
  KafkaAcquireOptions,
  OffsetRun,
  ProposerTime,
} from '../../core/state/share/commands.ts'
import { findAllowance } from '../../core/state/share/delivery-limit.ts'
import { type ShareGroup, topicPartitionKey } from '../../core/state/share/share-group.ts'
import {
  partitionsPerKafkaShareFetchMax,
  partitionsPerShareFetchMax,
} from '../../core/state/share-limits.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { Call, Caller } from '../caller.ts'
import type { HandlerContext } from '../context.ts'
import { acceptedOrThrow } from '../propose.ts'
import { appendOrTimeout } from '../read/fetch.ts'
import { remainingBytes, smallReadBytes } from '../read/read-size.ts'
import { activityOf } from './share-activity.ts'
import { demandOf } from './share-demand.ts'
import { keepAlive, msUntilKeepalive } from './share-keepalive.ts'
import { watchLosses } from './share-losses.ts'
import { throttleAcquisitions } from './share-throttle.ts'
import { ShareWaiter } from './share-waiters.ts'

/** Backoff before polling again when records looked available but none could be acquired. */
const emptyPauseMs = 20

/** The member's part of an `acquireRecords` command. */
export interface Lease {
  readonly group: string
  readonly memberId: string
  readonly maxRecords: number
  readonly maxBytes: number
  readonly lockMs: number
  readonly kafka?: KafkaAcquireOptions
  readonly isolation?: Isolation
  readonly suspectLocksMin?: number
}

export interface PollOptions {
  readonly lease: Lease
  readonly waitMs: number
  /** The topics whose replays the member takes. */
  readonly replayedTopics?: readonly string[] | undefined
  readonly signal: AbortSignal
  /** The topics to read. Called again after each wait, because permissions may change. */
  readonly topicIds: (group: ShareGroup) => ReadonlySet<number>
  /** Selects among their partitions. Default: all. */
  readonly includes?: (state: PartitionState) => boolean
  /** Required with `includes`: a text that is equal for two polls only if they select the same partitions. */
  readonly describeIncluded?: () => string
  /** Leaves the records of further partitions to other members. */
  readonly partitionsMax?: number
  /** Whether the member stays connected while it has locks, so that the others are notified of a disconnect. */
  readonly isPersistent?: boolean
}

export interface Polled extends Omit<AcquireRecordsResult, 'taken'> {
  /** The locks started after this time, however long the response takes. */
  readonly waitedMs: number
  readonly acquired: readonly AcquiredRun[]
  /** The lost ranges that the group has passed. */
  readonly skipped: readonly Frame[]
}

/**
 * Returns undefined if the wait ends without records. Otherwise `lease.maxBytes` of the caller's output are reserved.
 * @throws UNKNOWN_GROUP, INCONSISTENT_GROUP_PROTOCOL, AUTHORIZATION_FAILED, LOG_UNAVAILABLE …
 */
export async function pollShareGroup(
  context: HandlerContext,
  caller: Caller,
  call: Call,
  options: PollOptions,
): Promise<Polled | undefined> {
  const waiter = new ShareWaiter(context.broker)
  try {
    return await poll(context, caller, call, waiter, options)
  } finally {
    waiter.leave()
  }
}

async function poll(
  context: HandlerContext,
  caller: Caller,
  call: Call,
  waiter: ShareWaiter,
  {
    describeIncluded,
    includes,
    isPersistent,
    lease,
    partitionsMax,
    replayedTopics,
    signal,
    topicIds: topicIdsOf,
    waitMs,
  }: PollOptions,
): Promise<Polled | undefined> {
  const { broker } = context
  const { group: name, memberId, maxBytes } = lease
  const demand = demandOf(broker)
  const startMs = context.broker.clock.now()
  const deadline = startMs + waitMs
  const resumeAt = throttleAcquisitions(broker.clock, caller, call, lease.lockMs)
  context.shareWorkers.onRequest(caller, lease, waitMs, isPersistent, replayedTopics)
  if (broker.shareGroup(name) === undefined) await broker.fresh()
  for (;;) {
    caller.access?.require('group', name, 'read')
    const group = existingShareGroup(context, name)
    keepAlive(context, group, memberId)
    const readable = topicIdsOf(group)
    context.shareWorkers.onPoll(lease, readable)
    const allowed = allowedTopics(context, group, readable)
    const { topicIds } = allowed
    const activity = activityOf(context, group, waitMs)
    const active = (): Iterable<PartitionState> => activity.partitions(topicIds, includes)
    const available = availability(context, group, lease)
    const found = withAvailableRecords(active(), available, lease, demand.pending(name))
    const chosen = found.slice(0, partitionsMax)
    // The next acquisition starts elsewhere. The first partition goes last, since it may fill this one alone.
    if (chosen.length < found.length) for (const state of chosen) activity.rotate(state)
    if (found[0] !== undefined) activity.rotate(found[0])
    // In-flight acquisitions may take everything that is available.
    const hasUnclaimed = (): boolean =>
      Math.min(
        allowed.records,
        found.reduce((sum, state) => sum + available(state), 0),
      ) > demand.pending(name)
    if (broker.clock.now() >= resumeAt && hasUnclaimed()) {
      // The next poll gets what this one leaves, or all of it while this one waits for its connection.
      waiter.leave()
      // While memory is short, a small record must not wait for the size of the largest response. A large one waits
      // before it is locked, since a lock that expires costs a delivery attempt.
      const isShort =
        maxBytes > smallReadBytes &&
        !caller.output.hasCapacity(maxBytes) &&
        isSmall(context, candidateRuns(context, group, lease, chosen))
      const reservedBytes = isShort ? smallReadBytes : Math.max(maxBytes, 1)
      const reservation = caller.output.reserve(call, reservedBytes)
      if (reservation !== undefined) await reservation
      // A departing member must not lock records that it will never receive.
      if (caller.isClosing || signal.aborted) return undefined
      if (reservation !== undefined && !hasUnclaimed()) {
        caller.output.release(call)
        continue
      }
      const waitedMs = Math.floor(context.broker.clock.now() - startMs)
      const polled = await acquire(context, group, lease, chosen)
      const { acquired, skipped, expired } = polled
      const bytes = Math.max(
        oversizedBatchBytes(context, acquired),
        isShort && !isSmall(context, acquired) ? maxBytes : 0,
      )
      if (bytes > reservedBytes) {
        caller.output.release(call)
        await caller.output.reserve(call, bytes)
      }
      const reportsExpired = expired !== undefined && lease.isolation !== undefined
      if (acquired.length > 0 || skipped.length > 0 || reportsExpired)
        return { waitedMs, ...polled }
      caller.output.release(call)
    }
    const now = context.broker.clock.now()
    if (now >= deadline || caller.isClosing || signal.aborted) return undefined
    const waitMsMax = Math.min(
      context.settings.fetchWaitMsMax,
      allowed.waitMs,
      msUntilNextExpiry(context, group, active()),
      Math.max(emptyPauseMs, msUntilKeepalive(context, group)),
    )
    const throttledMs = resumeAt - now
    const isThrottled = throttledMs > 0
    const retryMs =
      found.length > 0 ? Math.max(emptyPauseMs, Math.min(waitMsMax, throttledMs)) : waitMsMax
    const key = JSON.stringify([
      [group.id, [...group.topics], [...readable], describeIncluded?.()],
      [lease.kafka, lease.isolation, lease.suspectLocksMin],
      // A throttled poll cannot acquire for others.
      isThrottled && [memberId, resumeAt],
    ])
    await appendOrTimeout(context, caller, [], deadline - now, wake => {
      signal.addEventListener('abort', wake)
      const stops = [
        () => signal.removeEventListener('abort', wake),
        waiter.sleep(key, wake, notify => [
          activity.onAppend(topicIds, notify),
          broker.onShareGroup(name, notify),
          demand.onEnd(name, notify),
          context.timers.after(Math.max(0, retryMs), notify),
        ]),
      ]
      return caller.beginLongPoll ? [...stops, caller.beginLongPoll()] : stops
    })
    call.parkedMs += context.broker.clock.now() - now
  }
}

/** The topics that are neither paused nor at their limit, their allowed records, and when a rate allows more. */
function allowedTopics({ broker }: HandlerContext, group: ShareGroup, ids: Iterable<number>) {
  const allowed = { topicIds: new Set<number>(), records: 0, waitMs: Infinity }
  const now = broker.clockGuard.expiryTime
  for (const id of ids) {
    if (broker.isSharePaused(id)) continue
    const limit = broker.shareLimit(id)
    const { records = Infinity, nextAt = Infinity } =
      (limit && findAllowance(group, id, limit, now)) ?? {}
    if (records > 0) allowed.topicIds.add(id)
    allowed.records += records
    allowed.waitMs = Math.min(allowed.waitMs, nextAt - now)
  }
  return allowed
}

export function proposerTimeField({ broker }: HandlerContext): ProposerTime {
  return { now: broker.clockGuard.expiryTime }
}

async function acquire(
  context: HandlerContext,
  group: ShareGroup,
  lease: Lease,
  states: readonly PartitionState[],
): Promise<Omit<Polled, 'waitedMs'>> {
  const { broker } = context
  const partitions = states.map(({ topicId, partition }) => [topicId, partition] as const)
  const end = demandOf(broker).begin(group.name, lease.maxRecords)
  const skippedBy = watchLosses(context, group, partitions)
  const decision = await broker
    .propose({
      type: 'acquireRecords',
      ...lease,
      partitions,
      unfinishedMax: broker.unfinishedMax,
      ...proposerTimeField(context),
    })
    .finally(end)
  const { result = {} } = acceptedOrThrow(decision)
  const { taken: acquired, ...rest } = result as AcquireRecordsResult
  return { ...rest, acquired, skipped: skippedBy(acquired) }
}

/** The offsets that an acquisition could return now. */
function candidateRuns(
  { broker }: HandlerContext,
  group: ShareGroup,
  { maxRecords }: Lease,
  states: readonly PartitionState[],
): readonly OffsetRun[] {
  return states.map(({ topicId, partition, start }) => {
    const share = group.partitions.get(topicPartitionKey(topicId, partition))
    const end = Math.max(start, share?.end ?? start)
    const mayRedeliver = share && (share.records.size > share.held || share.due <= broker.now)
    const from = mayRedeliver ? Math.max(start, share.start) : end
    return [topicId, partition, from, end + maxRecords - from]
  })
}

/** Whether the batches of the records fit in a small read. */
function isSmall(context: HandlerContext, runs: readonly (OffsetRun | AcquiredRun)[]): boolean {
  let bytes = 0
  for (const [topicId, partition, from, count] of runs) {
    const state = context.broker.deliveredTopic(topicId)?.partitions[partition]
    if (state !== undefined) bytes += remainingBytes(context, state, from, from + count) ?? Infinity
    if (bytes > smallReadBytes) return false
  }
  return true
}

/** The size of an acquired batch above `batchBytesMax`, or 0. Only the first or last run can exceed `maxBytes`. */
function oversizedBatchBytes(
  { broker, settings }: HandlerContext,
  acquired: readonly AcquiredRun[],
): number {
  const sizeAt = (run: AcquiredRun | undefined): number =>
    run === undefined ? 0 : broker.batchBytesAt(run[0], run[1], run[2])
  const bytes = Math.max(sizeAt(acquired[0]), sizeAt(acquired.at(-1)))
  return bytes > settings.batchBytesMax ? bytes : 0
}

function existingShareGroup({ broker }: HandlerContext, name: string): ShareGroup {
  const group = broker.shareGroup(name)
  if (group !== undefined) return group
  if (broker.group(name) !== undefined)
    throw new LogloomError('INCONSISTENT_GROUP_PROTOCOL', `${name} is a consumer group`, {
      group: name,
      kind: 'consumer',
    })
  throw new LogloomError('UNKNOWN_GROUP', `share group ${name} does not exist`, { group: name })
}

/** The number of records that could be acquired now; a partition with expired locks or delays counts as having one. */
type Availability = (state: PartitionState) => number

function availability(
  { broker }: HandlerContext,
  group: ShareGroup,
  { kafka, isolation, suspectLocksMin }: Lease,
): Availability {
  const { unfinishedMax } = broker
  return state => {
    if (!group.topics.has(state.topicId)) return 0
    const share = group.partitions.get(topicPartitionKey(state.topicId, state.partition))
    const end = visibleEnd(state, kafka?.uncommitted === true)
    if (share === undefined) return end - state.start
    return kafka === undefined
      ? share.available(broker.now, end, unfinishedMax, isolation, suspectLocksMin)
      : share.availableToKafka(broker.now, end, kafka.locksMax, group)
  }
}

/** The first partitions with records to deliver. In-flight acquisitions may take `claimed` of those. */
function withAvailableRecords(
  active: Iterable<PartitionState>,
  available: Availability,
  { kafka, maxRecords }: Lease,
  claimed: number,
): readonly PartitionState[] {
  const max = kafka === undefined ? partitionsPerShareFetchMax : partitionsPerKafkaShareFetchMax
  const found: PartitionState[] = []
  let missing = claimed + maxRecords
  for (const state of active) {
    const records = available(state)
    if (records > 0) found.push(state)
    missing -= records
    if (found.length >= (missing > 0 ? max : partitionsPerShareFetchMax)) break
  }
  return found
}

function msUntilNextExpiry(
  { broker }: HandlerContext,
  group: ShareGroup,
  partitions: Iterable<PartitionState>,
): number {
  let due = Number.POSITIVE_INFINITY
  for (const { topicId, partition } of partitions)
    due = Math.min(due, group.partitions.get(topicPartitionKey(topicId, partition))?.due ?? due)
  return Math.max(0, due - broker.now)
}
