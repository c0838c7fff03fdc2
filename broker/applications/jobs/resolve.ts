// `retryJobs` and `discardJobs` (protocol.md 17.5). A retry appends the job again and resolves its failure in one
// command, so concurrent or repeated requests add it once.

import { compressBatch, readBatchHeader } from '../../../wire/batches/batch.ts'
import { invalidField, LogloomError } from '../../../wire/errors.ts'
import { optBool, optStr, optUint, str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  failedTopicName,
  failureHeaderPrefix,
  jobLimits,
  repeatHeader,
} from '../../../wire/jobs.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { rejectionError } from '../../service/propose.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import {
  headerOf,
  lostError,
  readSelected,
  type SelectedRecord,
} from '../../service/read/selected-records.ts'
import { chargeQuota } from '../../service/request-pipeline.ts'
import { WritePolicy } from '../../service/write/write-policy.ts'
import { batchJobsMax, JobBatch, proposeWithBatches } from './batches.ts'
import { failedTopicOf } from './counts.ts'
import { idOf } from './job-headers.ts'
import { parseId } from './requests.ts'
import { unresolvedCursor } from './state/failed-jobs.ts'
import type { JobView } from './state/job-view.ts'
import { jobState } from './state/machine.ts'

/** Selects the failed jobs at the offsets `[from, to)` of their topic, or the one with this id, if it is at `from`. */
interface ResolveRequest {
  readonly topic: string
  readonly jobId: string | undefined
  readonly from: number | undefined
  readonly to: number | undefined
}

interface FailedRecord extends SelectedRecord {
  /** The id of the repeating job, if this is a run that must not overlap another. */
  readonly runOf?: string
}

/** Failed jobs, and the batches that add them again. */
interface Resolved {
  readonly records: readonly FailedRecord[]
  readonly batches: readonly PartitionBatch[]
}

export function resolveOperation(isRetry: boolean): ApplicationOperation<ResolveRequest> {
  return {
    api: 'admin',
    parse: parseResolve,
    rule: (access, { topic }) => {
      access.require('topic', topic, 'write')
      access.require('topic', failedTopicName(topic), 'read')
    },
    handle: (context, request, caller) => resolveJobs(context, request, caller, isRetry),
    auditedFields: ['topic', 'jobId', 'from', 'to'],
  }
}

function parseResolve(frame: Frame): ResolveRequest {
  const jobId = optStr(frame, 'jobId') === undefined ? undefined : parseId(frame, 'jobId')
  const to = optUint(frame, 'to')
  // A misspelled field must not select all jobs.
  if (
    [jobId, to, optBool(frame, 'all') || undefined].filter(each => each !== undefined).length !== 1
  )
    throw invalidField('jobId', 'use exactly one of jobId, to and all')
  return { topic: str(frame, 'topic'), jobId, from: optUint(frame, 'from'), to }
}

/** Resolves one batch. If more is left, the response has the range for the next request. */
async function resolveJobs(
  context: ApplicationContext,
  request: ResolveRequest,
  caller: Caller,
  isRetry: boolean,
): Promise<Frame> {
  const { broker } = context
  const { store, view } = broker.machineOf(jobState)
  await broker.fresh()
  const topic = await existingTopic(context, request.topic)
  const failed = failedTopicOf(broker, topic)
  if (failed === undefined) return { count: 0 }
  const end = failed.partitions[0]?.next ?? 0
  const only =
    request.jobId === undefined
      ? undefined
      : (request.from ?? view.row(topic.id, request.jobId)?.failedOffset ?? end)
  const from = only ?? request.from ?? 0
  const to = Math.min(end, only === undefined ? (request.to ?? end) : only + 1)
  const recordBytesMax = context.settings.topicBatchBytesMax
  /** The first job that cannot be retried because it is unreadable. It is reported once the others have been. */
  let lost = Infinity
  const respond = (count: number, rest: number): Frame =>
    Math.min(rest, lost) === Infinity ? { count } : { count, from: Math.min(rest, lost), to }
  for (let at = from; ; ) {
    const cursor = unresolvedCursor(store, failed.id)
    const next = (offset: number): number => {
      const unresolved = cursor(offset)
      return unresolved < to ? unresolved : Infinity
    }
    const page = await readSelected(
      broker,
      { topicId: failed.id, partition: 0, next, recordBytesMax },
      at,
      batchJobsMax,
    )
    // The topic of failed jobs may have been deleted and created again.
    const isRequested = (record: SelectedRecord): boolean =>
      request.jobId === undefined ||
      (record.omitted === 'lost'
        ? view.row(topic.id, request.jobId)?.failedOffset === record.offset
        : idOf(record).id === request.jobId)
    const { unreadable = [], found = [] } = Object.groupBy(
      page.records.filter(isRequested),
      record => (isRetry && record.omitted === 'lost' ? 'unreadable' : 'found'),
    )
    lost = Math.min(lost, unreadable[0]?.offset ?? Infinity)
    const { records, batches }: Resolved = isRetry
      ? await batchOf(context, topic, withoutOverlaps(view, topic.id, found))
      : { records: found, batches: [] }
    if (records.length === 0) {
      if (lost === Infinity) return respond(0, page.next)
      if (page.next === Infinity) throw lostError(failed.name, 0, lost, 'discard the job')
      at = page.next
      continue
    }
    const jobs = records.map(record => ({
      offset: record.offset,
      ...(request.jobId === undefined ? idOf(record) : { id: request.jobId }),
      ...(record.runOf !== undefined && { runOf: record.runOf }),
    }))
    const command = {
      type: 'resolveJobs',
      topicId: topic.id,
      failedTopicId: failed.id,
      jobs,
      isRetry,
    } as const
    const decision = await proposeWithBatches(context, command, batches)
    // Another request has resolved some of them, or a run has become due, so fewer are left.
    if (!decision.ok && decision.code === 'CONFLICT') continue
    if (!decision.ok) throw rejectionError(decision)
    for (const { batch } of batches) {
      chargeQuota(context, context.load.accounts.of(caller.principal), 'produce', batch.length)
    }
    return respond(jobs.length, next((records.at(-1) as SelectedRecord).offset + 1))
  }
}

/** Keeps at most one run of each repeating job with `overlap: false`, and none if it has an unfinished run. */
function withoutOverlaps(
  view: JobView,
  topicId: number,
  letters: readonly SelectedRecord[],
): readonly FailedRecord[] {
  const retried = new Set<string>()
  return letters.flatMap(letter => {
    const runOf = headerOf(letter, repeatHeader)
    // Another producer may have set the header, and the store limits the size of its keys.
    const isId = runOf !== undefined && Buffer.byteLength(runOf) <= jobLimits.jobIdBytesMax
    if (!isId || !view.isExclusive(topicId, runOf)) return letter
    if (retried.has(runOf) || view.mayPreviousRun(topicId, runOf)) return []
    retried.add(runOf)
    return { ...letter, runOf }
  })
}

/** The original records of as many dead letters as fit into one batch. @throws MESSAGE_TOO_LARGE */
async function batchOf(
  context: ApplicationContext,
  topic: TopicState,
  letters: readonly FailedRecord[],
): Promise<Resolved> {
  const policy = new WritePolicy(context, topic)
  const builder = new JobBatch(context.broker, policy)
  const records: FailedRecord[] = []
  for (const letter of letters) {
    if (letter.omitted && records.length === 0) throw tooLarge(letter)
    const headers = letter.headers.filter(([name]) => !name.startsWith(failureHeaderPrefix))
    if (letter.omitted || !builder.tryAppend({ key: letter.key, value: letter.value, headers }))
      break
    records.push(letter)
  }
  const [built] = builder.build()
  if (built === undefined || built.batch.length <= policy.bytesMax)
    return { records, batches: built ? [built] : [] }
  // Its producer may have compressed it.
  const batch = await compressBatch(built.batch, 'gzip')
  if (batch.length > policy.bytesMax) throw policy.tooLarge(batch.length)
  return { records, batches: [{ ...built, batch, header: readBatchHeader(batch) }] }
}

function tooLarge({ offset }: SelectedRecord): LogloomError {
  const message = `the failed job at offset ${offset} decompresses to more than topicBatchBytesMax`
  return new LogloomError(
    'MESSAGE_TOO_LARGE',
    message,
    { offset },
    { hint: 'discard it, and add it again' },
  )
}
