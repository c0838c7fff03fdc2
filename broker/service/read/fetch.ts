// `fetch`: a read with long polling (protocol.md 6.3). A waiting request costs only a listener and a timer.

import { LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { checkTopicName, sourceTopicName } from '../../../wire/topic-name.ts'
import type { PastResult } from '../../core/engine/read/past-read.ts'
import { trimmedResult } from '../../core/engine/read/read-result.ts'
import { detachFromCache, type OffsetSpec } from '../../core/engine/read/reader.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import type { PastRange } from '../../core/state/topics/past.ts'
import type { PartitionState, TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../application-context.ts'
import type { Call, Caller } from '../caller.ts'
import type { ReadContext } from '../context.ts'
import type { FetchRequest } from '../requests.ts'
import type { CatchUp } from '../topic-directory.ts'
import { managerOf } from '../topic-hooks.ts'
import { forTopic } from '../write/record-limits.ts'
import { asOfPosition } from './as-of.ts'
import { batchItems, formatItems, mayMerge, RecordBudget, readFormat } from './items.ts'
import { rawBytesOf, remainingBytes, responseBytesOf, smallReadBytes } from './read-size.ts'
import { sentTraffic } from './sent-traffic.ts'
import { readInTime } from './timed-read.ts'

export const maxBytesDefault = 1 << 20
export const maxWaitMsDefault = 500

/** Options for the HTTP API. */
export interface FetchOptions {
  /** The managed topic that the request names. Clients cannot fetch from one. */
  readonly managed?: TopicState
  /** The limits for the `records` format; default: what fits in one frame. */
  readonly budget?: RecordBudget
}

export async function fetch(
  context: ReadContext,
  request: FetchRequest,
  caller: Caller,
  call: Call,
  { managed, budget = new RecordBudget() }: FetchOptions = {},
): Promise<ServiceResponse<'fetch'>> {
  const { broker, settings } = context
  const asOf = await asOfPosition(context, request.asOf)
  const { topic, source, check } = await findFetched(context, request.topic, asOf, caller, managed)
  const state = await context.topics.findPartition(topic, request.partition)
  const { partition } = state
  const past = asOf === undefined ? undefined : broker.past(topic.id, partition, asOf)
  const format = forTopic(context, topic, readFormat(request, caller))
  const maxBytes = withinQuota(
    call.quota,
    request.maxBytes ?? maxBytesDefault,
    settings.fetchBytesMax,
  )
  const minBytes = Math.min(request.minBytes ?? 1, maxBytes)
  const maxWaitMs = Math.min(request.maxWaitMs ?? maxWaitMsDefault, settings.fetchWaitMsMax)
  const from = await startOffset(context, request.from, topic, partition, past)
  const deadline = context.broker.clock.now() + maxWaitMs
  // A client that does not wait for new records still expects a full response.
  const readDeadline = maxWaitMs === 0 ? deadline + maxWaitMsDefault : deadline
  // Compressed records can fill a response, however small their batches are.
  let mayShrink = true
  for (;;) {
    const fullBytes = Math.max(maxBytes, broker.batchBytesAt(topic.id, partition, from), 1)
    const smallBytes =
      mayShrink && !caller.output.hasCapacity(fullBytes)
        ? remainingBytes(context, state, from)
        : undefined
    const readBytes = Math.min(maxBytes, Math.max(smallBytes ?? maxBytes, 1))
    const reservation = caller.output.reserve(call, smallBytes ?? fullBytes)
    if (reservation !== undefined) await reservation
    check()
    const partitions = topic.partitions.length
    // The records that existed at the `asOf` position may have been trimmed since.
    if (past !== undefined && from < Math.min(state.start, past.end)) {
      caller.output.release(call)
      const trimmed = batchItems(trimmedResult(from, state.start, past.end), format)
      return { ...trimmed, start: state.start, end: past.end, partitions }
    }
    const merges = mayMerge(format, state, asOf)
    const reading = readInTime(context, {
      from,
      maxBytes: readBytes,
      recordsMax: format.records ? budget.recordsLeft : Number.POSITIVE_INFINITY,
      deadline: readDeadline,
      read: (at, bytes, options) =>
        broker.read(topic.id, partition, at, bytes, past?.end, { ...options, merges }),
    })
    const found = await (format.records ? detachFromCache(reading) : reading)
    const read: PastResult =
      asOf === undefined ? found : broker.asOf(topic.id, partition, asOf, found)
    if (format.records && smallBytes !== undefined && rawBytesOf(read) > smallReadBytes) {
      mayShrink = false
      caller.output.release(call)
      continue
    }
    const result = format.records
      ? read
      : await context.converter.asNative(topic.id, partition, read, from, format)
    const now = context.broker.clock.now()
    // Waiting adds nothing to a point-in-time read, or to one that a limit has ended.
    const isComplete =
      past !== undefined ||
      result.next < result.end ||
      result.bytes >= minBytes ||
      (result.items.length > 0 && result.bytes === 0)
    if (isComplete || now >= deadline || caller.isClosing) {
      caller.output.release(call, responseBytesOf(result, format))
      const page = await formatItems(result, from, format, budget)
      const sent = sentTraffic(result, from, page, format)
      context.stats.fetched(source.name, sent.records, sent.bytes)
      call.readBytes = result.bytes
      const compacted = read.compacted === true ? { compacted: true } : {}
      return { ...page, start: result.start, end: result.end, partitions, ...compacted }
    }
    caller.output.release(call)
    await appendOrTimeout(context, caller, [[topic.id, partition]], deadline - now)
    call.parkedMs += context.broker.clock.now() - now
  }
}

export interface FetchedTopic {
  readonly topic: TopicState
  /** The topic whose permissions and metrics apply. */
  readonly source: TopicState
  /** Call this after a wait. @throws AUTHORIZATION_FAILED, UNKNOWN_TOPIC */
  readonly check: () => void
}

/** @throws UNKNOWN_TOPIC, AUTHORIZATION_FAILED */
export async function findFetched(
  context: ReadContext,
  name: string,
  asOf: number | undefined,
  caller: Caller,
  managed?: TopicState,
): Promise<FetchedTopic> {
  const { broker } = context
  // A snapshot also reads internal topics, with the permission of their source, and managed ones, even if deleted.
  const internal = asOf === undefined ? undefined : broker.internalTopic(name)
  const pastManaged = asOf === undefined ? undefined : broker.managedTopics.at(name, asOf)
  const manager = asOf === undefined ? undefined : managerOf(context, name)
  if (manager !== undefined && pastManaged === undefined) throw manager.notFoundError(name)
  if (pastManaged !== undefined) caller.access?.requireCluster('alter')
  const source =
    managed ??
    pastManaged ??
    (await existingTopic(context, internal ? sourceTopicName(internal.name) : name))
  const topic = internal ?? source
  const check = (): void => {
    caller.access?.require('topic', source.name, 'read')
    if (pastManaged === undefined && broker.topicById(source.id) === undefined)
      throw new LogloomError('UNKNOWN_TOPIC', `topic ${topic.name} was deleted`, {
        topic: topic.name,
      })
  }
  return { topic, source, check }
}

/** What offset 0 stands for. Clients read a new partition from 0, but after a loss it starts beyond the jump. */
export function firstOffset(state: PartitionState): number {
  return state.trimmedAt <= 0 ? state.start : 0
}

/** Resolves the start offset. If it depends on the end of the partition, the broker catches up with the log first. */
export async function startOffset(
  context: ReadContext,
  spec: OffsetSpec,
  topic: TopicState,
  partition: number,
  past: PastRange | undefined,
  fresh: CatchUp = () => context.broker.fresh(),
): Promise<number> {
  const state = context.topics.partition(topic, partition)
  if (spec === 0 && past === undefined && firstOffset(state) > 0) return firstOffset(state)
  // An existing offset or a point-in-time read needs no catch-up.
  const isKnown = past !== undefined || (typeof spec === 'number' && spec <= state.next)
  if (spec !== 'beginning' && !isKnown) await fresh()
  return context.broker.offsetAt(topic.id, partition, spec, past)
}

/** Finds a topic without auto-creating it. */
export async function existingTopic(
  context: ApplicationContext,
  name: string,
): Promise<TopicState> {
  checkTopicName(name)
  return context.topics.find(name)
}

/**
 * Resolves when one of the partitions changes, after `ms`, on a permission change, or when the caller is closing.
 * `alsoWatch` subscribes to further events and returns the functions that unsubscribe.
 */
export function appendOrTimeout(
  { broker, timers }: ApplicationContext,
  caller: Caller,
  partitions: readonly (readonly [topicId: number, partition: number])[],
  ms: number,
  alsoWatch?: (wake: () => void) => readonly (() => void)[],
): Promise<void> {
  return new Promise(resolve => {
    const wake = (): void => {
      for (const stop of stops) stop()
      resolve()
    }
    const stops = [
      ...partitions.map(([topicId, partition]) => broker.onAppend(topicId, partition, wake)),
      timers.after(Math.max(0, ms), wake),
      caller.onClosing(wake),
      ...(alsoWatch?.(wake) ?? []),
    ]
    if (caller.access !== undefined) stops.push(caller.onReauthorize(wake))
  })
}
