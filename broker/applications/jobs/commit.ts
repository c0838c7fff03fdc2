// The changes to jobs in a transaction, which become the action of its command (protocol.md 17.2).

import { mapSliced } from '../../../wire/async/time-slice.ts'
import { invalidField, LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { failedTopicName, workersGroupName } from '../../../wire/jobs.ts'
import type { Access } from '../../core/security/authorizer.ts'
import { commandOf } from '../../core/state/application.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import type { Rejection } from '../../core/state/decisions.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { rows } from '../../gateway/parse/fields.ts'
import type { TransactionPart, TransactionRequest } from '../../gateway/transaction.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import type { WriteAction } from '../../service/write/append.ts'
import { sequenceReused } from '../../service/write/duplicates.ts'
import { rowsPerJob } from './batches.ts'
import { withDelay } from './corrected-schedule.ts'
import { firstRun } from './repeat.ts'
import { RequestBatches } from './request-batches.ts'
import { checkJobLimit, parseAction, type RequestedAction } from './requests.ts'
import { estimateGrowth } from './state/byte-limit.ts'
import { compactActions, hasBatch, type JobAction, type JobResult } from './state/commands.ts'
import { jobState } from './state/machine.ts'
import { recordBytes, type Schedule } from './state/rows.ts'
import type { TimeZoneCheck } from './time-zone-data.ts'

interface JobCommitRequest extends TransactionRequest {
  readonly jobs: readonly RequestedAction[]
}

type Of<T extends RequestedAction['type']> = Extract<RequestedAction, { readonly type: T }>

const byteLimitHint =
  'remove finished ids with jobs.removeFinished or `logloom job remove-finished`, cancel or clear jobs, ' +
  'add them with a lower keepMs, or raise jobsBytesMax on all brokers'

/** The fields of a request that completes jobs, and writes nothing else. */
const completionFields: ReadonlySet<string> = new Set(['op', 'id', 'producer', 'jobs', 'ack'])

export const jobsPart = (timeZones: TimeZoneCheck): TransactionPart<JobCommitRequest> => ({
  operation: 'commitJobs',
  isControl: frame =>
    Object.keys(frame).every(field => completionFields.has(field)) &&
    Array.isArray(frame['jobs']) &&
    frame['jobs'].every((job: Frame | null) => job?.['type'] === 'complete'),
  parse(frame) {
    const jobs = rows(frame, 'jobs', parseAction)
    checkJobLimit(jobs.length, 'changes to jobs in one request', 'jobActionsMax')
    return { jobs }
  },
  authorize(access, { jobs }) {
    for (const action of jobs) requirePermission(access, action)
  },
  prepare: async (context, request, caller) => ({
    batches: [],
    action: await prepare(context, request, caller),
    respond({ result: { jobs } = {} }) {
      // A duplicate has the result of the first command with its sequence, which may be of any kind.
      if (!Array.isArray(jobs) || jobs.length !== request.jobs.length) throw sequenceReused()
      for (const action of request.jobs) {
        if (action.type === 'repeat') timeZones.check(action.repeat, context.broker.clockGuard.time)
      }
      return { jobs: jobs.map(Boolean) }
    },
  }),
})

/** Adding, running and cancelling are writes. A worker needs what it needs to consume the job. */
function requirePermission(access: Access, action: RequestedAction): void {
  // It would run without the user's quota, and after the user's revocation.
  if (action.type === 'repeat' && access.principal.subject !== undefined)
    throw new LogloomError(
      'AUTHORIZATION_FAILED',
      'a token with a subject may not add a repeating job',
      { principal: access.principal.name },
      { hint: 'add it from your backend' },
    )
  if (!('position' in action)) {
    access.require('topic', action.topic, 'write')
    return
  }
  access.require('topic', action.topic, 'read')
  access.require('group', workersGroupName(action.topic), 'read')
}

async function prepare(
  context: ApplicationContext,
  request: JobCommitRequest,
  caller: Caller,
  sharesBatches = request.jobs.length > 1,
): Promise<WriteAction> {
  // The batch of a run is built from the stored schedule.
  if (request.jobs.some(({ type }) => type === 'runNow')) await context.broker.fresh()
  const topics = new Map<string, TopicState>()
  for (const { topic } of request.jobs)
    if (!topics.has(topic)) topics.set(topic, await existingTopic(context, topic))
  const { clockGuard } = context.broker
  // Otherwise a new schedule would wait with those from before the jump.
  if (clockGuard.status.kind === 'jumped') await clockGuard.check()
  const builder = new ActionBuilder(context, request, caller, sharesBatches)
  const actions = await mapSliced(request.jobs, job =>
    builder.build(job, topics.get(job.topic) as TopicState),
  )
  const { broker, settings } = context
  const machine = broker.machineOf(jobState)
  // An application that repeats a job at each start must be able to start, and to drain a full log.
  const isBulk =
    request.jobs.some(({ type }) => type === 'add' || type === 'replace' || type === 'runNow') ||
    (request.jobs.some(({ type }) => type === 'repeat') && estimateGrowth(machine, actions) > 0)
  const options = { rows: rowsPerJob * actions.length, isBulk }
  const command = commandOf(
    jobState,
    { type: 'changeJobs', actions: compactActions(actions), bytesMax: settings.jobsBytesMax },
    options,
  )
  const batches = builder.batches.build()
  const appended = ({ jobs }: Frame): readonly PartitionBatch[] => {
    const results = (jobs as readonly JobResult[]).filter((_, i) =>
      hasBatch(actions[i] as JobAction),
    )
    return batches.filter((_, i) => results[i] === true)
  }
  const fallback = () => prepare(context, request, caller, false)
  return { command, batches, appended, hintFor, fallback }
}

const hintFor = ({ details }: Rejection): string | undefined =>
  details['setting'] === 'jobsBytesMax' ? byteLimitHint : undefined

/** Turns the actions of one request into those of its command. */
class ActionBuilder {
  readonly batches: RequestBatches
  private readonly sharesBatches: boolean
  private readonly earlierIds = new Set<string | undefined>()
  /** The repeating jobs of the earlier actions, by topic id and job id. */
  private readonly repeated = new Map<string, Schedule>()
  private readonly context: ApplicationContext
  private readonly request: JobCommitRequest
  private readonly caller: Caller
  private readonly now: number
  /** The space for results. Concurrent requests can exceed it by their size. */
  private freeBytes: number
  /** The index of the batch that the last `fail` has used. */
  private deadLetter = -1
  /** The size of the runs that `runNow` has copied from schedules. The request's size does not bound it. */
  private runBytes = 0

  constructor(
    context: ApplicationContext,
    request: JobCommitRequest,
    caller: Caller,
    sharesBatches: boolean,
  ) {
    const { broker, settings } = context
    this.batches = new RequestBatches(context, caller)
    this.sharesBatches = sharesBatches
    this.context = context
    this.request = request
    this.caller = caller
    this.now = broker.clockGuard.time
    this.freeBytes = settings.jobsBytesMax - broker.machineOf(jobState).store.bytes
  }

  build(job: RequestedAction, topic: TopicState): JobAction {
    const action = this.convert(job, topic)
    this.earlierIds.add(job.id)
    return action
  }

  private convert(job: RequestedAction, topic: TopicState): JobAction {
    const topicId = topic.id
    if (job.type === 'add' || job.type === 'replace') return this.add(job, topic)
    if (job.type === 'repeat') return this.repeat(job, topic)
    if (job.type === 'cancel') return { type: 'cancel', topicId, id: job.id }
    if (job.type === 'runNow') return this.runNow(job, topic)
    const held = { topicId, id: job.id, position: job.position }
    if (job.type === 'start') return { type: 'start', ...held }
    if (job.type === 'progress') return { type: 'progress', progress: job.progress, ...held }
    this.requireAck(job)
    if (job.type === 'complete') {
      return {
        type: 'complete',
        topicId,
        id: job.id,
        position: job.position,
        ...this.outcomeOf(job),
      }
    }
    return { type: 'fail', error: job.error, deadLetter: this.nextDeadLetter(job), ...held }
  }

  private add(
    { type, id, value, headers, delayMs = 0, at, maxDelayMs, keepMs }: Of<'add' | 'replace'>,
    topic: TopicState,
  ): JobAction {
    const schedule = id === undefined ? { value, headers } : { value, headers, id }
    const { broker } = this.context
    // A slow clock must not shorten the delay.
    const startsAt = delayMs > 0 ? Math.max(this.now, broker.clockGuard.expiryTime) : this.now
    const dueAt = at ?? startsAt + delayMs
    const topicId = topic.id
    const isDue = dueAt <= this.now
    const stored = isDue || at !== undefined ? schedule : withDelay(broker, schedule, delayMs)
    if (type === 'add' && isDue) return this.append(schedule, topic, keepMs)
    // Only apply knows whether maxDelayMs has passed.
    if (isDue || maxDelayMs !== undefined) this.batches.append(schedule, topic, false)
    else this.batches.check(schedule, topic)
    if (type === 'replace' && id !== undefined) {
      return {
        type,
        topicId,
        dueAt: Math.max(dueAt, this.now),
        isDue,
        ...(maxDelayMs !== undefined && { burst: { now: this.now, maxDelayMs } }),
        keepMs,
        schedule: { ...stored, id },
      }
    }
    return { type: 'schedule', topicId, dueAt, keepMs, schedule: stored }
  }

  private append(job: Schedule, topic: TopicState, keepMs: number): JobAction {
    const [topicId, { id }] = [topic.id, job]
    const isShared = this.sharesBatches && this.isNew(topicId, id)
    const shared = this.batches.append(job, topic, isShared) ? 'next' : 'first'
    // This is the usual case under load, and a literal is cheaper than the spreads.
    if (isShared && id !== undefined) return { type: 'append', topicId, id, keepMs, shared }
    return {
      type: 'append',
      topicId,
      ...(id !== undefined && { id }),
      keepMs,
      ...(isShared && { shared }),
    }
  }

  private repeat(
    { id, value, headers, repeat, keepMs }: Of<'repeat'>,
    topic: TopicState,
  ): JobAction {
    const { principal, address } = this.caller
    const { name, mechanism, superUser } = principal
    const schedule = { value, headers, id, repeat, owner: { name, mechanism, superUser, address } }
    const dueAt = firstRun(repeat, this.now)
    this.batches.check(schedule, topic)
    this.repeated.set(`${topic.id}/${id}`, schedule)
    return { type: 'repeat', topicId: topic.id, dueAt, keepMs, schedule }
  }

  private runNow({ id }: Of<'runNow'>, topic: TopicState): JobAction {
    const { view } = this.context.broker.machineOf(jobState)
    const schedule =
      this.repeated.get(`${topic.id}/${id}`) ?? view.scheduleOf(topic.id, view.row(topic.id, id))
    const hasRun = schedule?.repeat !== undefined
    if (hasRun) {
      this.runBytes += recordBytes(schedule)
      checkJobLimit(this.runBytes, 'bytes in the runs that one request adds', 'jobBytesMax')
      this.batches.append(schedule, topic, false)
    }
    return { type: 'runNow', topicId: topic.id, id, dueAt: this.now, hasRun }
  }

  /** Whether apply will append the job, unless a concurrent request adds its id. */
  private isNew(topicId: number, id: string | undefined): boolean {
    if (id === undefined) return true
    return (
      !this.earlierIds.has(id) && !this.context.broker.machineOf(jobState).view.exists(topicId, id)
    )
  }

  /** A job that has run must be able to finish, so a result that does not fit is replaced by an error. */
  private outcomeOf({ result, error }: Of<'complete'>): { result?: string; error?: string } {
    if (result === undefined) return error === undefined ? {} : { error }
    if (result.length <= this.freeBytes) {
      this.freeBytes -= result.length
      return { result }
    }
    return {
      error: `the jobs have reached their limit of ${this.context.settings.jobsBytesMax} bytes (jobsBytesMax)`,
    }
  }

  /** The acknowledgment is what proves that the worker still holds the job. @throws INVALID_REQUEST */
  private requireAck({ type, topic, position }: Of<'complete' | 'fail'>): void {
    const { ack } = this.request
    const { partition, offset } = position
    const isAcknowledged =
      ack?.group === workersGroupName(topic) &&
      ack.records.some(
        run =>
          run.partition === partition &&
          run.offset <= offset &&
          offset < run.offset + (run.count ?? 1) &&
          run.topic === topic &&
          run.type !== 'release' &&
          run.type !== 'defer' &&
          run.type !== 'renew',
      )
    if (!isAcknowledged)
      throw invalidField('ack', `${type} must acknowledge the job in ${workersGroupName(topic)}`)
  }

  /** @throws INVALID_REQUEST */
  private nextDeadLetter({ topic }: Of<'fail'>): number {
    const failed = failedTopicName(topic)
    const { batches = [] } = this.request
    this.deadLetter = batches.findIndex((batch, i) => i > this.deadLetter && batch.topic === failed)
    if (this.deadLetter < 0) throw invalidField('batches', `each fail needs a batch for ${failed}`)
    return this.deadLetter
  }
}
