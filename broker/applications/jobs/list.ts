// `describeJobs` and `listJobs` (protocol.md 17.4). A page is current when it is read; the pages are not one snapshot.

import { mapSliced } from '../../../wire/async/time-slice.ts'
import { partitionPoint } from '../../../wire/binary-search.ts'
import { keyAfter } from '../../../wire/bytes/key-range.ts'
import { invalidField } from '../../../wire/errors.ts'
import { optStr, optUint, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  failedTopicName,
  type JobEntry,
  type ListedState,
  listedStates,
} from '../../../wire/jobs.ts'
import {
  type ApplicationContext,
  type ApplicationOperation,
  existingTopic,
  type TopicState,
  unpackTrusted,
} from '../../application-api.ts'
import { describeQueue, failedTopicOf, jobTopics, workersPartition } from './counts.ts'
import { failureField, idOf, type JobRecord, readJobs } from './read-jobs.ts'
import { parseId, timeMax } from './requests.ts'
import { mayWrite } from './scheduler.ts'
import { unresolvedCursor } from './state/failed-jobs.ts'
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

interface ListJobsRequest {
  readonly topic: string
  readonly state: ListedState
  readonly cursor: Cursor
  readonly limit: number
  /** Starts at this job instead of the cursor. */
  readonly jobId: string | undefined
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

export const describeJobsOperation: ApplicationOperation<{ readonly topic: string | undefined }> = {
  api: 'admin',
  parse: frame => ({ topic: optStr(frame, 'topic') }),
  rule: (access, { topic }) => {
    if (topic !== undefined) access.require('topic', topic, 'describe')
  },
  handle: async (context, { topic }, { access }) => {
    const { broker } = context
    await broker.fresh()
    const topics =
      topic === undefined
        ? [...jobTopics(broker)].filter(({ name }) => access?.mayDescribe('topic', name) ?? true)
        : [await existingTopic(context, topic)]
    const queues = await mapSliced(
      topics,
      each => broker.topicById(each.id) && describeQueue(broker, each),
    )
    return {
      queues: queues
        .filter(queue => queue !== undefined)
        .sort((a, b) => (a.topic < b.topic ? -1 : 1)),
    }
  },
  isListing: true,
}

export const listJobsOperation: ApplicationOperation<ListJobsRequest> = {
  api: 'fetch',
  parse: parseListJobs,
  rule: (access, { topic, state }) => {
    access.require('topic', topic, 'read')
    if (state === 'failed') access.require('topic', failedTopicName(topic), 'read')
  },
  handle: async (context, request, _caller, call) => {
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
  return {
    topic: str(frame, 'topic'),
    state,
    cursor: offset === undefined ? cursor : [0, offset],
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

function listScheduled(
  context: ApplicationContext,
  topic: TopicState,
  request: ListJobsRequest,
): Page {
  const { store } = context.broker.machineOf(jobState)
  const [dueAt, sequence] = request.cursor
  const to = sectionKey(sections.due + 1)
  const jobs: JobEntry[] = []
  let bytes = 0
  for (let from: Uint8Array = dueKey({ dueAt, sequence }); ; ) {
    const [row] = store.scan(topic.id, { from, to }, 1)
    if (row === undefined) return { jobs, next: undefined }
    const [key, stored] = row
    const slot = parseDueKey(key)
    if (jobs.length === request.limit || bytes >= pageBytes)
      return { jobs, next: [slot.dueAt, slot.sequence] }
    const { id, value, repeat, owner } = unpackTrusted(stored) as Schedule
    jobs.push({
      time: slot.dueAt,
      value,
      ...(id !== undefined && { id }),
      ...(repeat && { repeat }),
      ...(owner && !mayWrite(context, owner, topic) && { denied: true }),
    })
    bytes += stored.length
    from = keyAfter(key)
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
    const page = await readJobs(broker, { topicId, partition, next, recordBytesMax }, from, limit)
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
  { cursor: [, from], limit }: ListJobsRequest,
): Promise<Page> {
  const failed = failedTopicOf(broker, topic)
  if (failed === undefined) return { jobs: [], next: undefined }
  const { store } = broker.machineOf(jobState)
  const next = unresolvedCursor(store, failed.id)
  const end = failed.partitions[0]?.next ?? 0
  const selection = { topicId: failed.id, partition: 0, next, recordBytesMax }
  const page = await readJobs(broker, selection, Math.min(from, end), limit)
  const jobs = page.records.map((record): JobEntry => {
    const stack = failureField(record, 'stack')
    const attempts = Number(failureField(record, 'delivery.count'))
    const message =
      failureField(record, 'message') ?? 'the record was too large to include its error'
    return {
      ...entryOf(record, 0),
      ...(Number.isSafeInteger(attempts) && { attempts }),
      error: stack === undefined ? { message } : { message, stack },
    }
  })
  return { jobs, next: page.next >= end ? undefined : [0, page.next] }
}

function entryOf(record: JobRecord, partition: number): JobEntry {
  const { timestamp: time, value, offset } = record
  return { time, value, partition, offset, ...idOf(record) }
}
