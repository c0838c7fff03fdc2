// `describeJobs` and `listJobs` (protocol.md 17.4). A page is current when it is read; the pages are not one snapshot.

import { mapSliced, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { partitionPoint } from '../../../wire/binary-search.ts'
import { keyAfter } from '../../../wire/bytes/key-range.ts'
import { invalidField } from '../../../wire/errors.ts'
import { optBool, optStr, optUint, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  failedTopicName,
  type JobEntry,
  type ListedState,
  listedStates,
  workersGroupName,
} from '../../../wire/jobs.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../core/state/trusted-frame.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationBroker, ApplicationContext } from '../../service/application-context.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import {
  lostError,
  lostMessage,
  readSelected,
  type SelectedPage,
  type SelectedRecord,
} from '../../service/read/selected-records.ts'
import { sumRows } from '../../service/response-rows.ts'
import { describeQueue, failedTopicOf, jobTopics, workersPartition } from './counts.ts'
import { failureField, idOf } from './job-headers.ts'
import { parseId, timeMax } from './requests.ts'
import { mayWrite } from './scheduler.ts'
import { resolvedRangeStart, unresolvedCursor } from './state/failed-jobs.ts'
import { jobState } from './state/machine.ts'
import {
  dueKey,
  type Position,
  parseDueKey,
  type Schedule,
  sectionKey,
  sections,
} from './state/rows.ts'

/** A partition and an offset, or a due time and a sequence. */
type Cursor = readonly [number, number]

interface DescribeJobsRequest {
  readonly topic: string | undefined
  readonly workers: boolean
}

interface ListJobsRequest {
  readonly topic: string
  readonly state: ListedState
  readonly cursor: Cursor
  readonly limit: number
  /** Starts at this job instead of the cursor. */
  readonly jobId: string | undefined
  /** Lists the newest failed job first. */
  readonly reverse: boolean
  /** Lists only the scheduled jobs that repeat, or only the others. */
  readonly repeats: boolean | undefined
}

interface Page {
  readonly jobs: readonly JobEntry[]
  readonly next: Cursor | undefined
}

const pageJobsDefault = 100
/** A page is built without yielding. */
const pageJobsMax = 200
const pageBytes = 512 << 10
const recordBytesMax = (1 << 20) + (64 << 10)
/** Repeating jobs have no index, so a page ends when its filter has read this much. */
const scannedBytesMax = 2 << 20
const rowsPerScan = 32

export const describeJobsOperation: ApplicationOperation<DescribeJobsRequest> = {
  api: 'admin',
  parse: frame => ({ topic: optStr(frame, 'topic'), workers: optBool(frame, 'workers') ?? false }),
  rule: (access, { topic }) => {
    if (topic !== undefined) access.require('topic', topic, 'describe')
  },
  handle: async (context, { topic, workers }, { access }) => {
    const { broker } = context
    const countWorkers = workers ? await context.shareWorkers.count() : undefined
    await broker.fresh()
    const topics =
      topic === undefined
        ? [...jobTopics(broker)].filter(({ name }) => access?.mayDescribe('topic', name) ?? true)
        : [await existingTopic(context, topic)]
    const queues = await mapSliced(
      topics,
      each =>
        broker.topicById(each.id) && {
          ...describeQueue(broker, each),
          ...withoutUndefined({ workers: countWorkers?.(workersGroupName(each.name)) }),
        },
    )
    return {
      queues: queues
        .filter(queue => queue !== undefined)
        .sort((a, b) => (a.topic < b.topic ? -1 : 1)),
    }
  },
  isListing: true,
  responseRows: ({ broker }, { topic }) => (topic === undefined ? sumRows(jobTopics(broker)) : 1),
}

export const listJobsOperation: ApplicationOperation<ListJobsRequest> = {
  api: 'fetch',
  parse: parseListJobs,
  rule: (access, { topic, state }) => {
    access.require('topic', topic, 'read')
    if (state === 'failed') access.require('topic', failedTopicName(topic), 'read')
  },
  handle: async (context, request, { output }, call) => {
    await output.reserve(call, pageBytes + recordBytesMax)
    await context.broker.fresh()
    const topic = await existingTopic(context, request.topic)
    const list = {
      scheduled: listScheduled,
      failed: listFailed,
      waiting: listQueued,
      running: listQueued,
    }
    const cursor = startOf(context, topic, request)
    if (cursor === undefined) return { jobs: [] }
    const { jobs, next } = await list[request.state](context, topic, { ...request, cursor })
    const [first] = jobs
    // An unreadable job has no id, so the client would conclude that the requested one is gone.
    if (
      request.jobId !== undefined &&
      first?.error?.message === lostMessage &&
      first.offset === cursor[1]
    )
      throw lostError(
        request.state === 'failed' ? failedTopicName(topic.name) : topic.name,
        cursor[0],
        cursor[1],
        'discard the job',
      )
    for (const { value } of jobs) call.readBytes += value?.length ?? 0
    return next === undefined ? { jobs } : { jobs, cursor: next.join('-') }
  },
}

function parseListJobs(frame: Frame): ListJobsRequest {
  const state = listedStates.find(each => each === str(frame, 'state'))
  if (state === undefined) throw invalidField('state', `use one of ${listedStates.join(', ')}`)
  const [, major, minor] = /^(\d{1,15})-(\d{1,15})$/.exec(optStr(frame, 'cursor') ?? '0-0') ?? []
  const cursor = [Number(major), Number(minor)] as const
  if (!(cursor[0] <= timeMax && (state !== 'scheduled' || cursor[1] <= timeMax)))
    throw invalidField('cursor', 'use the cursor of the previous page')
  const limit = Math.min(Math.max(optUint(frame, 'limit') ?? pageJobsDefault, 1), pageJobsMax)
  const jobId = optStr(frame, 'jobId') === undefined ? undefined : parseId(frame, 'jobId')
  const offset = optUint(frame, 'offset')
  if (offset !== undefined && state !== 'failed')
    throw invalidField('offset', 'it applies only to failed jobs')
  const reverse = optBool(frame, 'reverse') ?? false
  if (reverse && state !== 'failed') throw invalidField('reverse', 'it applies only to failed jobs')
  const repeats = optBool(frame, 'repeats')
  if (repeats !== undefined && state !== 'scheduled')
    throw invalidField('repeats', 'it applies only to scheduled jobs')
  const start = offset ?? (reverse && optStr(frame, 'cursor') === undefined ? Infinity : undefined)
  return {
    topic: str(frame, 'topic'),
    state,
    cursor: start === undefined ? cursor : [0, start],
    reverse,
    repeats,
    limit,
    jobId,
  }
}

/** Undefined if the job with `jobId` is not in the requested list. */
function startOf(
  { broker }: ApplicationContext,
  topic: TopicState,
  { state, cursor, jobId }: ListJobsRequest,
): Cursor | undefined {
  if (jobId === undefined) return cursor
  const { slot, position, failedOffset } =
    broker.machineOf(jobState).view.row(topic.id, jobId) ?? {}
  if (state === 'scheduled') return slot && [slot.dueAt, slot.sequence]
  if (state === 'failed') return failedOffset === undefined ? undefined : [0, failedOffset]
  return position && [position.partition, position.offset]
}

async function listScheduled(
  context: ApplicationContext,
  topic: TopicState,
  request: ListJobsRequest,
): Promise<Page> {
  const { store } = context.broker.machineOf(jobState)
  const [dueAt, sequence] = request.cursor
  const to = sectionKey(sections.due + 1)
  const jobs: JobEntry[] = []
  let [bytes, scannedBytes] = [0, 0]
  for (let from: Uint8Array = dueKey({ dueAt, sequence }); ; await yieldIfNeeded()) {
    const rows = store.scan(topic.id, { from, to }, rowsPerScan)
    if (rows.length === 0) return { jobs, next: undefined }
    for (const [key, stored] of rows) {
      const slot = parseDueKey(key)
      if (jobs.length === request.limit || bytes >= pageBytes || scannedBytes >= scannedBytesMax)
        return { jobs, next: [slot.dueAt, slot.sequence] }
      from = keyAfter(key)
      scannedBytes += stored.length
      const { id, value, repeat, owner } = unpackTrusted(stored) as Schedule
      if (request.repeats === (repeat === undefined)) continue
      jobs.push({
        time: slot.dueAt,
        value,
        ...(id !== undefined && { id }),
        ...(repeat && { repeat }),
        ...(owner && !mayWrite(context, owner, topic) && { denied: true }),
      })
      bytes += stored.length
    }
  }
}

/** A page has the jobs of one partition. */
async function listQueued(
  { broker }: ApplicationContext,
  topic: TopicState,
  { state, cursor, limit }: ListJobsRequest,
): Promise<Page> {
  const { view } = broker.machineOf(jobState)
  const topicId = topic.id
  const mayRun = (position: Position): boolean =>
    !view.isCancelled(topicId, position) && !view.isSkipped(topicId, position)
  for (
    let [partition, from] = cursor;
    partition < topic.partitions.length;
    [partition, from] = [partition + 1, 0]
  ) {
    const share = workersPartition(broker, topic, partition)
    const { start = 0, next: end = 0 } = topic.partitions[partition] ?? {}
    const attempts = new Map<number, number>()
    for (const [offset, { holder, count }] of share?.records ?? [])
      if (offset >= from && (holder !== undefined) === (state === 'running'))
        attempts.set(offset, count)
    const delivered = [...attempts.keys()]
    const undelivered = state === 'waiting' ? Math.max(start, share?.end ?? 0) : Infinity
    const next = (offset: number): number => {
      const found = delivered[partitionPoint(delivered, each => each < offset)]
      const first = found ?? Math.max(offset, undelivered)
      return first < end ? first : Infinity
    }
    if (next(from) === Infinity) continue
    const page = await readSelected(
      broker,
      { topicId, partition, next, recordBytesMax },
      from,
      limit,
    )
    const jobs = page.records
      .filter(({ offset }) => state === 'running' || mayRun({ partition, offset }))
      .map(record => ({
        ...entryOf(record, partition),
        attempts: attempts.get(record.offset) ?? 0,
      }))
    return { jobs, next: page.next === Infinity ? [partition + 1, 0] : [partition, page.next] }
  }
  return { jobs: [], next: undefined }
}

async function listFailed(
  { broker }: ApplicationContext,
  topic: TopicState,
  { cursor: [, from], limit, reverse }: ListJobsRequest,
): Promise<Page> {
  const failed = failedTopicOf(broker, topic)
  if (failed === undefined) return { jobs: [], next: undefined }
  const { store } = broker.machineOf(jobState)
  const next = unresolvedCursor(store, failed.id)
  const end = failed.partitions[0]?.next ?? 0
  const selection = { topicId: failed.id, partition: 0, next, recordBytesMax }
  const page = reverse
    ? await readNewestFailed(broker, failed, Math.min(from + 1, end), limit)
    : await readSelected(broker, selection, Math.min(from, end), limit)
  const jobs = page.records.map((record): JobEntry => {
    const stack = failureField(record, 'stack')
    const attempts = Number(failureField(record, 'delivery.count'))
    const message =
      failureField(record, 'message') ?? 'the record was too large to include its error'
    return {
      error: stack === undefined ? { message } : { message, stack },
      ...entryOf(record, 0),
      ...(Number.isSafeInteger(attempts) && { attempts }),
    }
  })
  return { jobs, next: page.next >= end ? undefined : [0, page.next] }
}

/** Reads the last unresolved jobs below the offset `to`, the newest first. */
async function readNewestFailed(
  broker: ApplicationBroker,
  { id: topicId, partitions: [partition] }: TopicState,
  to: number,
  limit: number,
): Promise<SelectedPage> {
  if (partition === undefined) return { records: [], next: Infinity }
  const { store } = broker.machineOf(jobState)
  /** Ascending. One more than the limit is found, where the next page starts. */
  const offsets: number[] = []
  for (let below = to; offsets.length <= limit; ) {
    const offset = broker.shiftOffset(partition, below, -1)
    if (offset < partition.start) break
    const resolvedFrom = resolvedRangeStart(store, topicId, offset)
    if (resolvedFrom === undefined) offsets.unshift(offset)
    below = resolvedFrom ?? offset
  }
  const next = (from: number): number =>
    offsets[partitionPoint(offsets, each => each < from)] ?? Infinity
  const selection = { topicId, partition: 0, next, recordBytesMax }
  // Records are read forward, so a page that reaches its size lacks the newest ones, and is read again with fewer.
  for (let count = limit; ; ) {
    const page = await readSelected(broker, selection, offsets.at(-count) ?? 0, count)
    if (page.next === Infinity || count === 1)
      return { records: page.records.toReversed(), next: offsets.at(-count - 1) ?? Infinity }
    count = Math.max(1, Math.min(page.records.length, count >> 1))
  }
}

function entryOf(record: SelectedRecord, partition: number): JobEntry {
  const { timestamp: time, value, offset } = record
  const error = record.omitted === 'lost' && { error: { message: lostMessage } }
  return { time, value, partition, offset, ...idOf(record), ...error }
}
