// `clearJobs` and `removeFinishedJobs` (protocol.md 17.6). The first request removes nothing, and returns a cursor with
// the bounds of the removal. A request that is resent or delayed therefore cannot remove a job added after the call.

import { TimeSlicer } from '../../../wire/async/time-slice.ts'
import { invalidField } from '../../../wire/errors.ts'
import { array, bin, optBool, optMap, optStr, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { workersGroupName } from '../../../wire/jobs.ts'
import { latin1Bytes } from '../../core/batches/latin1.ts'
import { isExpiryPaused } from '../../core/engine/time/paused-expiry.ts'
import { commandOf } from '../../core/state/application.ts'
import { partitionsMax, type TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { topic as topicRule } from '../../service/permissions.ts'
import { proposeOrThrow } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { openReservedGroup } from '../../service/share/reserved-group.ts'
import { eventBy } from '../../service/undo/event-note.ts'
import { rowsPerJob } from './batches.ts'
import { countSkipped, describeQueue, releasedCancellations, workersPartition } from './counts.ts'
import { requireJobTopic } from './open.ts'
import { optDuration, parseId } from './requests.ts'
import { type JobCommand, type RemovalFilter } from './state/commands.ts'
import { jobState } from './state/machine.ts'
import {
  type RemovalResult,
  removedRowsMax,
  type SkipResult,
  skippedRecordsMax,
} from './state/removal.ts'
import { idKey, recheckMs, sectionKey, sections } from './state/rows.ts'
import { skippedAfter } from './state/skipped-records.ts'

type Cursor = {
  readonly topicId: number
  /** The number in the {@link RemovalFilter}. */
  readonly bound: number
  /** The end offsets of the partitions that are left to skip, from partition 0 on. */
  readonly ends: number[]
  /** The key of the next row. */
  from: Uint8Array
  count: number
  /** True if a second pass must follow. */
  readonly hasSchedules?: boolean
}

interface ClearRequest {
  readonly topic: string
  readonly cursor: Cursor | undefined
}

interface RemoveFinishedRequest extends ClearRequest {
  readonly jobId: string | undefined
  readonly olderThanMs: number | undefined
  /** Only in a first request, which a broker of 0.24.0 answers without removing anything. */
  readonly dryRun: boolean | undefined
}

/** A request starts no further command after this time. */
const requestMs = 500
const keyBytesMax = 512

export const clearJobsOperation: ApplicationOperation<
  ClearRequest & { readonly boundsOnly: boolean }
> = {
  api: 'admin',
  parse: frame => ({
    topic: str(frame, 'topic'),
    cursor: parseCursor(frame),
    boundsOnly: optBool(frame, 'boundsOnly') ?? false,
  }),
  rule: topicRule('delete'),
  async handle(context, { topic: name, cursor, boundsOnly }, caller) {
    const topic = await findQueue(context, name)
    const { broker } = context
    const startPass = (bound: number, count: number): Cursor => {
      const ends = topic.partitions.map(({ next }) => next)
      return { topicId: topic.id, bound, ends, from: sectionKey(sections.cancelled), count }
    }
    if (cursor === undefined) {
      const { nextSequence, scheduled } = broker.machineOf(jobState).store.counters(topic.id)
      if (boundsOnly) return respond(startPass(nextSequence, 0))
      const first = { ...startPass(nextSequence, 0), hasSchedules: scheduled > 0 }
      // After the bounds are taken, so that the moment before the event has each job that is removed.
      const event = eventBy(caller, 'clearQueue', { topicIds: [topic.id] })
      await broker.propose({ type: 'recordEvent', event })
      return respond(first)
    }
    const response = await remove(context, topic, cursor, { beforeSequence: cursor.bound })
    if ('cursor' in response || !cursor.hasSchedules || topic.id !== cursor.topicId) return response
    // Schedules that became due before their removal are now records beyond the first pass's end offsets.
    await broker.fresh()
    return respond(startPass(cursor.bound, cursor.count))
  },
  auditedFields: ['topic'],
}

export const removeFinishedOperation: ApplicationOperation<RemoveFinishedRequest> = {
  api: 'admin',
  parse(frame) {
    const jobId = optStr(frame, 'jobId') === undefined ? undefined : parseId(frame, 'jobId')
    const olderThanMs = optDuration(frame, 'olderThanMs')
    // A misspelled field must not select all jobs.
    const given = [jobId, olderThanMs, optBool(frame, 'all') || undefined].filter(
      each => each !== undefined,
    )
    if (given.length !== 1)
      throw invalidField('jobId', 'use exactly one of jobId, olderThanMs and all')
    const dryRun = optBool(frame, 'dryRun')
    return {
      topic: str(frame, 'topic'),
      jobId,
      olderThanMs,
      dryRun,
      cursor: dryRun ? undefined : parseCursor(frame),
    }
  },
  rule: topicRule('delete'),
  async handle(context, { topic: name, jobId: id, olderThanMs = 0, dryRun, cursor }) {
    const topic = await findQueue(context, name)
    const filterOf = (finishedBy: number): RemovalFilter => ({
      finishedBy,
      isAnyAge: olderThanMs === 0,
      ...(id !== undefined && { id }),
    })
    if (cursor !== undefined) {
      const from = id === undefined ? cursor.from : idKey(id)
      return remove(context, topic, { ...cursor, from, ends: [] }, filterOf(cursor.bound))
    }
    // Log time stands still while nothing is written.
    const { now, clockGuard } = context.broker
    const time = Math.max(now, Math.min(clockGuard.time, clockGuard.expiryTime))
    const bound = Math.max(0, Math.floor(time - olderThanMs))
    const from = sectionKey(sections.ids)
    if (dryRun)
      return {
        count: await countRows(
          context,
          topic.id,
          id === undefined ? from : idKey(id),
          filterOf(bound),
        ),
      }
    return respond({ topicId: topic.id, bound, ends: [], from, count: 0 })
  },
  auditedFields: ['topic', 'jobId', 'olderThanMs', 'dryRun'],
}

/**
 * Returns the task that deletes the rows of jobs that have left the queue without a worker. That is rare, so they are
 * not in the expiry index. A queue is scanned if it has more such rows than unfinished jobs.
 */
export function sweepDropped(context: ApplicationContext): (signal: AbortSignal) => Promise<void> {
  const { broker } = context
  const { store } = broker.machineOf(jobState)
  let sweptAt = -Infinity
  return async signal => {
    const { now } = broker.clockGuard
    if (!broker.isLeader || isExpiryPaused(broker) || Math.abs(now - sweptAt) < recheckMs) return
    const slicer = new TimeSlicer(broker.clock)
    for (const topicId of store.topicIds()) {
      const [topic, { unindexed = 0 }] = [broker.topicById(topicId), store.counters(topicId)]
      if (topic === undefined || unindexed === 0) continue
      const { waiting, running } = describeQueue(broker, topic)
      const cursor = { topicId, bound: 0, ends: [], from: sectionKey(sections.ids), count: 0 }
      for (let more = unindexed > waiting + running; more; await slicer.next(signal)) {
        more = await removeRows(context, cursor, { isDropped: true })
      }
    }
    sweptAt = now
  }
}

const respond = (cursor: Cursor): Frame => ({ count: cursor.count, cursor })

function parseCursor(frame: Frame): Cursor | undefined {
  const cursor = optMap(frame, 'cursor')
  if (cursor === undefined) return undefined
  const [ends, from] = [array(cursor, 'ends'), bin(cursor, 'from')]
  if (ends.length > partitionsMax || from.length > keyBytesMax) {
    throw invalidField('cursor', 'use the cursor of the previous response')
  }
  return {
    topicId: uint(cursor, 'topicId'),
    bound: uint(cursor, 'bound'),
    ends: ends.map(end => uint({ end }, 'end')),
    from,
    count: uint(cursor, 'count'),
    hasSchedules: optBool(cursor, 'hasSchedules') ?? false,
  }
}

async function findQueue(context: ApplicationContext, name: string): Promise<TopicState> {
  await context.broker.fresh()
  const topic = await existingTopic(context, name)
  requireJobTopic(topic)
  return topic
}

/** Advances the cursor. Records come first, because that stops the workers and lets retention free space. */
async function remove(
  context: ApplicationContext,
  topic: TopicState,
  cursor: Cursor,
  filter: RemovalFilter,
): Promise<Frame> {
  const { broker } = context
  const slicer = new TimeSlicer(broker.clock)
  const deadline = broker.clock.now() + requestMs
  while (topic.id === cursor.topicId && broker.topicById(topic.id) !== undefined) {
    if (cursor.ends.length > 0) await skipRecords(context, topic, cursor)
    else if (!(await removeRows(context, cursor, filter))) break
    if (broker.clock.now() >= deadline) return respond(cursor)
    if (slicer.isOver) await slicer.next()
  }
  return { count: cursor.count }
}

async function skipRecords(
  context: ApplicationContext,
  topic: TopicState,
  cursor: Cursor,
): Promise<void> {
  const { broker } = context
  const { topicId, ends } = cursor
  const partition = ends.length - 1
  const before = ends[partition] as number
  const start =
    (workersPartition(broker, topic, partition) ?? topic.partitions[partition])?.start ?? Infinity
  if (start < before) {
    await openReservedGroup(context, workersGroupName(topic.name), topicId)
    const { store, view } = broker.machineOf(jobState)
    const released = releasedCancellations(broker, topicId)
    const end = workersPartition(broker, topic, partition)?.end ?? start
    const skipped = skippedAfter(store, topicId, partition, end, removedRowsMax)
    const result = await propose(context, { type: 'skipJobs', topicId, partition, before })
    // The topic or the group was deleted meanwhile.
    if (result['to'] === undefined) return
    const { delivered, from, to, more = delivered === skippedRecordsMax } = result as SkipResult
    const cancelled = released.filter(row => view.recordState(topicId, row) === 'gone')
    cursor.count +=
      Math.max(0, delivered - cancelled.length) +
      broker.lagRecords(topicId, partition, from) -
      broker.lagRecords(topicId, partition, to) -
      countSkipped(broker, topicId, skipped, from, to)
    if (more) return
  }
  ends.pop()
}

async function countRows(
  { broker }: ApplicationContext,
  topicId: number,
  start: Uint8Array,
  filter: RemovalFilter,
): Promise<number> {
  const slicer = new TimeSlicer(broker.clock)
  for (let [count, from] = [0, start]; ; ) {
    const { rows, next } = broker
      .machineOf(jobState)
      .removal.find(topicId, from, filter, broker.now)
    count += rows.length
    if (next === undefined) return count
    from = latin1Bytes(next)
    if (slicer.isOver) await slicer.next()
  }
}

/** A page without a match needs no command. @returns whether there is another page */
async function removeRows(
  context: ApplicationContext,
  cursor: Cursor,
  filter: RemovalFilter,
): Promise<boolean> {
  const { topicId, from } = cursor
  const page = context.broker
    .machineOf(jobState)
    .removal.find(topicId, from, filter, context.broker.now)
  const { count, next } =
    page.rows.length === 0
      ? { count: 0, next: page.next }
      : ((await propose(context, { type: 'removeJobs', topicId, from, filter })) as RemovalResult)
  cursor.count = Math.max(0, cursor.count + count)
  if (next !== undefined) cursor.from = latin1Bytes(next)
  return next !== undefined
}

async function propose(context: ApplicationContext, command: JobCommand): Promise<Frame> {
  const options = { rows: rowsPerJob * removedRowsMax, freesSpace: true } as const
  return (await proposeOrThrow(context, commandOf(jobState, command, options))).result ?? {}
}
