// Operations on subscriptions: subscribe, subscribeMany, unsubscribe, credit (protocol.md 6.4).

import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { yieldIfNeeded } from '../../wire/async/time-slice.ts'
import { count } from '../../wire/count.ts'
import { invalidRequest, LogloomError } from '../../wire/errors.ts'
import { optArray, optBool, optUint, uint } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import { checkTopicName } from '../../wire/topic-name.ts'
import type { OffsetSpec } from '../core/engine/read/reader.ts'
import { readDenial } from '../core/security/record-key.ts'
import type { TimelineToken } from '../core/state/history/timeline-token.ts'
import { beginningOf } from '../core/state/topics/managed-topics.ts'
import { lastStableOffset, type TopicState } from '../core/state/topics/topics.ts'
import type { Caller } from '../service/caller.ts'
import type { ReadContext, ShareContext } from '../service/context.ts'
import { asOfPosition } from '../service/read/as-of.ts'
import { startOffset } from '../service/read/fetch.ts'
import { LastMatches } from '../service/read/filter/last-matches.ts'
import type { RecordFilter } from '../service/read/filter/record-filter.ts'
import { type ReadFormat, readFormat } from '../service/read/items.ts'
import { toClientError } from '../service/request-pipeline.ts'
import type { FormatOptions, ReadRequest } from '../service/requests.ts'
import type { CatchUp } from '../service/topic-directory.ts'
import { type ManagedTopicHooks, managerOf } from '../service/topic-hooks.ts'
import { runSearch } from './filtered-stream.ts'
import { optTimelineField } from './history-tracker.ts'
import { filterOf, formatOf, invalid, offsetSpec, rows, topicPartitionOf } from './parse/fields.ts'
import { read } from './parse/records.ts'
import type { StreamStart } from './partition-stream.ts'
import type { PushScheduler, PushSource } from './push-scheduler.ts'
import {
  checkStoredOffset,
  parseResumedStart,
  type ResumedStart,
  resolveResumedStart,
} from './resumed-start.ts'
import { type Receiver, Subscription } from './subscription.ts'
import { type Member, SubscriptionSet } from './subscription-set.ts'

/** A start position by time reads from the log. */
const lookupsInFlightMax = 128

type SubscribingCaller = Receiver &
  Pick<Caller, 'kafkaCodecs' | 'readsSignedTimes' | 'isClosing' | 'onClosing'>

interface SubscribeRequest extends ReadRequest {
  readonly resumed: ResumedStart | undefined
  readonly timeline: TimelineToken | undefined
  readonly credit: number
  readonly until: number | undefined
  readonly sliced: boolean | undefined
  /** The managed topic that `from` refers to. */
  readonly topicId: number | undefined
}

interface WantedPartition {
  readonly topic: string
  readonly partition: number
  readonly from: OffsetSpec
  /** It replaces `from`. */
  readonly resumed: ResumedStart | undefined
  /** The timeline in which an earlier connection has reached the offset `from`. */
  readonly timeline: TimelineToken | undefined
  /** The exclusive end offset, unless the partition ends earlier. */
  readonly until: number | undefined
  readonly filter?: RecordFilter | undefined
  readonly sliced: boolean | undefined
}

interface ResolvedStart extends StreamStart {
  /** With a filter and `{ last }`, it replaces `next`. */
  readonly search: LastMatches | undefined
}

interface SubscribeManyRequest extends FormatOptions {
  /** The set to add to. Without it, a new set is created with `credit` and `asOf`. */
  readonly sub: number | undefined
  readonly credit: number
  readonly asOf: number | undefined
  readonly partitions: readonly (WantedPartition & {
    readonly slot: number
    readonly stored: boolean | undefined
  })[]
}

export function parseSubscribe(frame: Frame): SubscribeRequest {
  const [until, topicId] = [optUint(frame, 'until'), optUint(frame, 'topicId')]
  const resumed = parseResumedStart(frame)
  return {
    resumed,
    timeline: optTimelineField(frame),
    credit: uint(frame, 'credit'),
    until,
    topicId,
    sliced: optBool(frame, 'sliced'),
    ...read(resumed ? { ...frame, from: resumed.offset } : frame),
  }
}

export async function subscribe(
  context: ReadContext & ShareContext,
  request: SubscribeRequest,
  caller: SubscribingCaller,
): Promise<Frame> {
  const { pushes } = caller
  const asOf = await asOfPosition(context, request.asOf)
  const format = readFormat(request, caller)
  const manager = managerOf(context, request.topic)
  if (manager !== undefined && request.filter !== undefined)
    throw invalidRequest(`${request.topic} is not a topic, so it cannot be read with a filter`, {
      field: 'filter',
    })
  const start = await (manager !== undefined && asOf === undefined
    ? resolveManagedStart(context, manager, request, format)
    : resolveStart(context, request, asOf, format))
  warnOfLongScan(context, caller, start)
  if (start.search !== undefined) await runSearch(start.search, caller)
  const credit = Math.min(request.credit, context.settings.creditBytesMax)
  const subscription = pushes.add(id => new Subscription(context, caller, id, found(start), credit))
  return { sub: subscription.id, ...startFields(context, start) }
}

export function parseSubscribeMany(frame: Frame): SubscribeManyRequest {
  const sub = optUint(frame, 'sub')
  for (const field of sub === undefined ? [] : ['credit', 'asOf'])
    if (optUint(frame, field) !== undefined)
      throw invalid(frame, `${field} is set when the subscription is created: omit it`, field)
  const slots = new Set<number>()
  const filter = filterOf(frame)
  const partitions = rows(frame, 'partitions', row => {
    const slot = uint(row, 'slot')
    if (slots.has(slot)) throw invalid(frame, `slot ${slot} is listed twice`, 'partitions')
    slots.add(slot)
    const { topic, partition } = topicPartitionOf(row)
    const resumed = parseResumedStart(row)
    const [from, until] = [resumed?.offset ?? offsetSpec(row, 'from'), optUint(row, 'until')]
    return {
      slot,
      topic,
      partition,
      from,
      resumed,
      timeline: optTimelineField(row),
      until,
      filter,
      sliced: optBool(row, 'sliced'),
      stored: optBool(row, 'stored'),
    }
  })
  const credit = sub === undefined ? uint(frame, 'credit') : 0
  return { sub, credit, asOf: optUint(frame, 'asOf'), partitions, ...formatOf(frame) }
}

/** Each partition succeeds or fails on its own, in a push that follows the response. */
export async function subscribeMany(
  context: ReadContext & ShareContext,
  request: SubscribeManyRequest,
  caller: SubscribingCaller,
): Promise<Frame> {
  // Slots are taken without an await, so that a later `unsubscribe` finds them.
  const set =
    request.sub === undefined
      ? await createSet(context, request, caller)
      : existingSet(caller.pushes, request.sub)
  const taken = request.partitions.find(({ slot }) => set.hasSlot(slot))
  if (taken !== undefined)
    throw invalidRequest(
      `slot ${taken.slot} of subscription ${set.id} is in use: choose another number`,
      { field: 'partitions' },
    )
  // Requests are not read while the send buffer is full, which then bounds their deliveries too.
  set.flush()
  const members = set.add(request.partitions.map(({ slot }) => slot))
  let catchingUp: Promise<void> | undefined
  const fresh = (): Promise<void> => (catchingUp ??= context.broker.fresh())
  const denials = new Map<string, LogloomError>()
  const searches: [Member, ResolvedStart, LastMatches][] = []
  await forEachConcurrent(request.partitions, lookupsInFlightMax, async (wanted, i) => {
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    const member = members[i]
    if (member === undefined || !set.has(member)) return
    try {
      authorize(caller, wanted, denials)
      const options = { ...request, stored: wanted.stored ?? request.stored }
      const format = readFormat(options, caller)
      const start = await resolveStart(context, wanted, set.asOf, format, fresh)
      warnOfLongScan(context, caller, start)
      if (start.search === undefined) open(member, start)
      else searches.push([member, start, start.search])
    } catch (error) {
      fail(member, error)
    }
  })
  // They start together, so that they share the credit and the scans of the log.
  set.start(members)
  // A search can take longer than a client waits for a response.
  for (const [member, start, search] of searches)
    void runSearch(search, caller, () => set.has(member))
      .then(() => open(member, start))
      .catch((error: unknown) => fail(member, error))
      .then(() => set.start([member]))
  return { sub: set.id }

  function open(member: Member, start: ResolvedStart): void {
    set.open(member, found(start), startFields(context, start))
  }

  function fail(member: Member, cause: unknown): void {
    set.fail(member, toClientError(context, cause, 'subscribe'))
  }
}

async function createSet(
  context: ReadContext & ShareContext,
  request: SubscribeManyRequest,
  caller: Receiver,
): Promise<SubscriptionSet> {
  const asOf = await asOfPosition(context, request.asOf)
  const credit = Math.min(request.credit, context.settings.creditBytesMax)
  return caller.pushes.add(id => new SubscriptionSet(context, caller, id, { asOf, credit }))
}

/** Reports a denial once per topic. @throws AUTHORIZATION_FAILED */
function authorize(
  caller: Receiver,
  { topic, filter }: WantedPartition,
  denials: Map<string, LogloomError>,
): void {
  const denial = denials.get(topic) ?? readDenial(caller.access, topic, filter)
  if (denial === undefined) return
  if (!denials.has(topic)) caller.reportDenied('subscribeMany', denial)
  denials.set(topic, denial)
  throw denial
}

async function resolveStart(
  context: ReadContext & ShareContext,
  wanted: WantedPartition,
  asOf: number | undefined,
  format: ReadFormat,
  fresh?: CatchUp,
): Promise<ResolvedStart> {
  // A grant for some keys does not extend to a replay topic.
  if (wanted.filter !== undefined) checkTopicName(wanted.topic)
  const topic = await context.topics.findConsumed(wanted.topic, fresh)
  return startIn(context, topic, wanted, asOf, format, fresh)
}

async function resolveManagedStart(
  context: ReadContext & ShareContext,
  manager: ManagedTopicHooks,
  request: SubscribeRequest,
  format: ReadFormat,
): Promise<ResolvedStart> {
  const topic = await manager.find(request.topic, request.topicId)
  manager.onRead(topic)
  const isFresh = (): Promise<void> => Promise.resolve()
  // The values of a stream belong together, so its readers never go back.
  const resumed = request.resumed && { ...request.resumed, isStrict: true }
  const start = await startIn(context, topic, { ...request, resumed }, undefined, format, isFresh)
  return request.from === 'beginning' ? { ...start, next: beginningOf(topic) } : start
}

async function startIn(
  context: ReadContext & ShareContext,
  topic: TopicState,
  { partition, from, resumed, timeline, until: limit, filter, sliced }: WantedPartition,
  asOf: number | undefined,
  format: ReadFormat,
  fresh?: CatchUp,
): Promise<ResolvedStart> {
  const state = await context.topics.findPartition(topic, partition, fresh)
  const divergence =
    resumed && asOf !== undefined && context.broker.findDivergence(resumed.token, asOf)
  if (divergence) throw divergence
  if (timeline !== undefined && typeof from === 'number') {
    await checkStoredOffset(context.broker, { offset: from, token: timeline }, topic, state, fresh)
  }
  const past = asOf === undefined ? undefined : context.broker.past(topic.id, partition, asOf)
  let next = resumed
    ? resolveResumedStart(context.broker, resumed, topic, state)
    : await startOffset(context, from, topic, partition, past, fresh)
  const until =
    limit === undefined ? past?.end : Math.min(limit, past?.end ?? lastStableOffset(state))
  const last = typeof from === 'object' && 'last' in from ? from.last : undefined
  if (until !== undefined && last !== undefined)
    next = Math.max(past?.start ?? state.start, context.broker.shiftOffset(state, until, -last))
  if (typeof from === 'number' && past === undefined)
    count(context.stats.resumes, next < state.start ? 'trimmed' : 'resumed')
  const pastEnd = asOf === undefined || past === undefined ? undefined : { asOf, end: past.end }
  const target = filter && { state, filter, past: pastEnd }
  const search =
    target === undefined || last === undefined
      ? undefined
      : new LastMatches(context.filtered, target, last, until ?? lastStableOffset(state))
  return { topic, partition, next, until, asOf, format, target, search, isSliced: sliced === true }
}

function warnOfLongScan(
  { filtered }: ReadContext & ShareContext,
  caller: SubscribingCaller,
  { target }: StreamStart,
): void {
  filtered.longScans.watch(target?.filter, message => caller.push({ op: 'warning', message }))
}

/** The search, if there is one, MUST be done. */
function found(start: ResolvedStart): StreamStart {
  return start.search === undefined ? start : { ...start, next: start.search.offset }
}

function startFields(context: ReadContext & ShareContext, start: ResolvedStart): Frame {
  const { next, partition, topic, until } = found(start)
  const end =
    start.search?.end ?? until ?? lastStableOffset(context.topics.partition(topic, partition))
  return { offset: next, end, partitions: topic.partitions.length, topicId: topic.id }
}

interface UnsubscribeRequest {
  readonly sub: number
  /** The partitions to remove from a set. Without them, the subscription ends. */
  readonly slots: readonly number[] | undefined
}

export function parseUnsubscribe(frame: Frame): UnsubscribeRequest {
  const slots = optArray(frame, 'slots')?.map((slot, i) => {
    if (Number.isSafeInteger(slot) && (slot as number) >= 0) return slot as number
    throw invalid(frame, `slots[${i}] must be a non-negative integer`, 'slots')
  })
  return { sub: uint(frame, 'sub'), slots }
}

export function unsubscribe(
  _context: ReadContext & ShareContext,
  { sub, slots }: UnsubscribeRequest,
  { pushes }: { readonly pushes: PushScheduler },
): Frame {
  if (slots === undefined) {
    existing(pushes, sub).end()
    pushes.remove(sub)
  } else {
    const set = existingSet(pushes, sub)
    for (const slot of slots) set.remove(slot)
  }
  return {}
}

/** @throws UNKNOWN_SUBSCRIPTION */
function existing(pushes: PushScheduler, sub: number): PushSource {
  const subscription = pushes.find(sub)
  if (subscription !== undefined) return subscription
  const message = `this connection has no subscription ${sub}`
  throw new LogloomError('UNKNOWN_SUBSCRIPTION', message, { sub })
}

/** @throws UNKNOWN_SUBSCRIPTION, INVALID_REQUEST */
function existingSet(pushes: PushScheduler, sub: number): SubscriptionSet {
  const subscription = existing(pushes, sub)
  if (subscription instanceof SubscriptionSet) return subscription
  const message = `subscription ${sub} has no slots, because subscribeMany did not create it`
  throw invalidRequest(message, { field: 'sub' })
}

/** A one-way frame. An unknown subscription is not an error: it may just have ended. */
export function credit(frame: Frame, pushes: PushScheduler): void {
  const bytes = optUint(frame, 'bytes') ?? 0
  pushes.find(uint(frame, 'sub'))?.addCredit(bytes)
}
