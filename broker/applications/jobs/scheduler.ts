// Appends scheduled jobs to their topics when they are due, on the maintenance leader.
//
// One command appends the records and deletes their schedules, and apply rejects it if one of those is gone. Each job
// therefore arrives once, even if two brokers think that they are the leader. An idle scheduler reads no rows.

import { sleepUnless } from '../../../wire/async/abortable.ts'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import { TimeSlicer } from '../../../wire/async/time-slice.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import { latin1Bytes } from '../../core/batches/latin1.ts'
import { isExpiryPaused } from '../../core/engine/time/paused-expiry.ts'
import { type Idle, idleIf } from '../../core/host/background-tasks.ts'
import type { Principal } from '../../core/security/principal.ts'
import { commandOf } from '../../core/state/application.ts'
import type { TopicState } from '../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../core/state/trusted-frame.ts'
import { Histogram } from '../../core/stats/stats.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { rejectionError } from '../../service/propose.ts'
import { chargeQuota } from '../../service/request-pipeline.ts'
import { WritePolicy } from '../../service/write/write-policy.ts'
import { batchJobsMax, JobBatch, proposeWithBatches, recordOf, rowsPerJob } from './batches.ts'
import { correctedDueAt, delayedUntil } from './corrected-schedule.ts'
import { DueSchedules } from './due-schedules.ts'
import { nextRun } from './repeat.ts'
import { timeMax } from './requests.ts'
import type { DueJob } from './state/commands.ts'
import type { JobStore } from './state/job-store.ts'
import { expiredRowsMax, jobState } from './state/machine.ts'
import {
  nextCheckAt,
  type Owner,
  parseDueKey,
  recordBytes,
  type Schedule,
  type Slot,
  sections,
  timeOfKey,
} from './state/rows.ts'
import { findTrimmed } from './state/skipped-records.ts'
import { TimeZoneCheck } from './time-zone-data.ts'

/**
 * Why a scheduled run did not happen. `missed`: a repeating job was so late that its next run was due too. `denied`:
 * its owner may not write to the topic. `deleted`: the topic was deleted. `overlap`: the previous run was
 * unfinished.
 */
export const skipReasons = ['missed', 'denied', 'deleted', 'overlap'] as const
export type SkipReason = (typeof skipReasons)[number]

interface PlannedJob {
  readonly job: DueJob
  readonly schedule: Schedule
  readonly skipped?: SkipReason
}

const concurrentTopicsMax = 8
/** How often the leader checks that it still is one, and that its clock has not moved. */
const sleepMsMax = 1000
/** Without a backlog, jobs that are due within this time share an entry. */
const deliveryGapMs = 5

export class Scheduler {
  /** Seconds from each job's due time until its record was appended. */
  readonly lateness = new Histogram()
  readonly skipped = new Map<SkipReason, number>(skipReasons.map(reason => [reason, 0]))
  readonly timeZones: TimeZoneCheck
  private readonly context: ApplicationContext
  private readonly store: JobStore
  private readonly schedules: DueSchedules
  /** The wall-clock time until which `run` sleeps, and the controller that ends that early. */
  private sleep: { readonly until: number; readonly wake: AbortController } | undefined
  private readonly warnedAt = new Map<SkipReason, number>()

  constructor(context: ApplicationContext) {
    const { broker } = context
    const machine = broker.machineOf(jobState)
    this.timeZones = new TimeZoneCheck(context.logger)
    this.context = context
    this.store = machine.store
    this.schedules = new DueSchedules(broker, machine.store)
    this.store.listeners.add((_, key) => {
      const { sleep } = this
      if (sleep === undefined || key?.charCodeAt(0) !== sections.due) return
      if (timeOfKey(latin1Bytes(key)) < sleep.until) sleep.wake.abort()
    })
    machine.onTopicDeleted = (topic, scheduled) => {
      if (broker.isLeader) this.report('deleted', topic, { jobs: scheduled }, scheduled)
    }
  }

  /** Delivers jobs for up to a second, or until none is due. Returning lets `health` see a recovery. */
  async run(signal: AbortSignal): Promise<Idle | undefined> {
    const { broker } = this.context
    const endsAt = broker.clock.now() + sleepMsMax
    while (!signal.aborted && broker.clock.now() < endsAt) {
      const now = this.now
      const { due, nextAt } = broker.isLeader
        ? this.findTopics(now, id => this.schedules.nextTime(id, now + sleepMsMax))
        : { due: [], nextAt: Infinity }
      if (due.length > 0) await this.deliverRound(due, now, signal)
      else await this.sleepUntil(Math.min(nextAt, now + sleepMsMax), signal)
    }
    return this.idleWithoutJobs()
  }

  idleWithoutJobs(): Idle | undefined {
    const [topicId] = this.store.topicIds()
    return idleIf(topicId === undefined)
  }

  /** Deletes the expired rows, and the skipped ranges whose records are gone. */
  async expire(signal: AbortSignal): Promise<void> {
    const { broker } = this.context
    const options = { rows: rowsPerJob * expiredRowsMax, isBulk: true, usesHeadroom: true }
    const { now, wait } = broker.clockGuard
    if (!broker.isLeader || isExpiryPaused(broker)) return
    const { lifecycle } = broker.machineOf(jobState)
    const hasExpired = (id: number): boolean =>
      this.store.firstTime(id, sections.expiry) <= now &&
      lifecycle.findExpired(id, now, wait, 1).length > 0
    const due = [...this.store.topicIds()]
      .flatMap(id => broker.topicById(id) ?? [])
      .filter(topic => hasExpired(topic.id) || findTrimmed(this.store, topic, 1).length > 0)
    await this.forEach(
      due,
      async ({ id: topicId }) => {
        for (let more = true; more && !signal.aborted; ) {
          const decision = await broker.propose(
            commandOf(jobState, { type: 'expireJobs', topicId }, options),
          )
          more = decision.ok && decision.result?.['more'] === true
        }
      },
      signal,
    )
  }

  /** Moves the schedules whose due time is wrong after a correction of log time. */
  async reschedule(signal: AbortSignal): Promise<void> {
    const { broker } = this.context
    const slicer = new TimeSlicer(broker.clock)
    const { due } = this.findTopics(timeMax, id => this.store.firstTime(id, sections.due))
    for (const { id: topicId } of due) {
      const moves: Promise<unknown>[] = []
      for (const [key, value] of this.schedules.all(topicId, timeMax - 1)) {
        const slot = parseDueKey(key)
        const nextAt = correctedDueAt(broker, unpackTrusted(value) as Schedule, slot.dueAt)
        if (nextAt !== slot.dueAt) {
          // One command each, because a job that was cancelled or delivered meanwhile rejects its command.
          const jobs = [{ ...slot, isSkipped: true, nextAt } as const]
          moves.push(proposeWithBatches(this.context, { type: 'deliverJobs', topicId, jobs }, []))
        }
        if (moves.length < batchJobsMax && !slicer.isOver) continue
        await Promise.all(moves.splice(0))
        await slicer.next()
        signal.throwIfAborted()
      }
      await Promise.all(moves)
    }
  }

  /** The age of the oldest job that is due, in ms. */
  get overdueMs(): number {
    const now = this.context.broker.clockGuard.time
    const { nextAt } = this.findTopics(-1, id => this.schedules.nextTime(id, now))
    return Math.max(0, now - nextAt)
  }

  /** A job is due by this broker's clock, unless that is far ahead of the other brokers'. */
  private get now(): number {
    const { time, expiryTime } = this.context.broker.clockGuard
    return Math.min(time, expiryTime)
  }

  private findTopics(now: number, firstTime: (topicId: number) => number) {
    const due: TopicState[] = []
    let nextAt = Infinity
    for (const id of this.store.topicIds()) {
      // A topic that is being restored cannot be written yet.
      const topic = this.context.broker.topicById(id)
      if (topic === undefined) continue
      const time = firstTime(id)
      if (time <= now) due.push(topic)
      else nextAt = Math.min(nextAt, time)
    }
    return { due, nextAt }
  }

  /** Backpressure is not a failure: it waits, and the next pass continues. */
  private async forEach(
    topics: readonly TopicState[],
    work: (topic: TopicState) => Promise<void>,
    signal: AbortSignal,
  ): Promise<void> {
    try {
      await forEachConcurrentDrained(topics, concurrentTopicsMax, work)
    } catch (error) {
      const { code, details } = error as LogloomError
      if (code !== 'THROTTLED') throw error
      await sleepUnless(this.context.broker.clock, Number(details['retryAfterMs'] ?? 50), signal)
    }
  }

  private async sleepUntil(until: number, signal: AbortSignal): Promise<void> {
    const { broker } = this.context
    const wake = new AbortController()
    this.sleep = { until, wake }
    await sleepUnless(
      broker.clock,
      Math.min(sleepMsMax, Math.max(1, until - this.now)),
      signal,
      wake.signal,
    )
    this.sleep = undefined
  }

  /** Delivers one batch of each topic, so that none waits for another's backlog. */
  private async deliverRound(
    topics: readonly TopicState[],
    dueBy: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.context.broker
    const nextRoundAt = clock.now() + deliveryGapMs
    await this.forEach(topics, topic => this.deliver(topic), signal)
    const hasBacklog = topics.some(({ id }) => this.schedules.nextTime(id, dueBy) <= dueBy)
    const waitMs = nextRoundAt - clock.now()
    if (!hasBacklog && waitMs > 0) await sleepUnless(clock, waitMs, signal)
  }

  private async deliver(topic: TopicState): Promise<void> {
    const { broker } = this.context
    const now = this.now
    const batch = new JobBatch(broker, new WritePolicy(this.context, topic), now)
    const slicer = new TimeSlicer(broker.clock)
    const planned: PlannedJob[] = []
    const { epoch } = broker.clockGuard.corrections
    for (const [key, value] of this.schedules.due(topic.id, now)) {
      const schedule = unpackTrusted(value) as Schedule
      const next = this.plan(topic, parseDueKey(key), schedule, now)
      if (!next.job.isSkipped && !batch.tryAppend(recordOf(schedule))) break
      if (!next.job.isSkipped) this.charge(schedule)
      if (planned.push(next) === batchJobsMax) break
      if (schedule.repeat !== undefined && slicer.isOver) await slicer.next()
    }
    if (planned.length === 0 || epoch !== broker.clockGuard.corrections.epoch) return
    const batches = batch.build()
    const jobs = planned.map(({ job }) => job)
    const decision = await proposeWithBatches(
      this.context,
      { type: 'deliverJobs', topicId: topic.id, jobs },
      batches,
    )
    if (!decision.ok) {
      if (decision.code === 'CONFLICT' || decision.code === 'UNKNOWN_TOPIC') return
      throw rejectionError(decision)
    }
    const appendedAt = broker.clockGuard.time
    for (const { job, schedule, skipped } of planned) {
      if (!job.isSkipped) this.lateness.observe((appendedAt - job.dueAt) / 1000)
      if (skipped !== undefined)
        this.report(skipped, topic, { id: schedule.id, owner: schedule.owner?.name })
    }
  }

  /** Each run of a repeating job is a new write by its owner. Other jobs were authorized when they were added. */
  private plan(topic: TopicState, slot: Slot, schedule: Schedule, now: number): PlannedJob {
    const { repeat, owner, startAt } = schedule
    const { broker, load } = this.context
    const overlaps = broker.machineOf(jobState).view.wouldOverlap(topic.id, schedule)
    if (repeat === undefined || owner === undefined) {
      const nextAt = delayedUntil(broker, schedule, slot.dueAt)
      if (nextAt > now) return { job: { ...slot, isSkipped: true, nextAt }, schedule }
      if (!overlaps) return { job: slot, schedule }
      return {
        job: { ...slot, isSkipped: true, isBlocked: true, nextAt: nextCheckAt(now) },
        schedule,
      }
    }
    const isDenied = !mayWrite(this.context, owner, topic)
    const throttleMs = isDenied
      ? 0
      : load.accounts.of(principalOf(owner)).debtMs('produce', broker.clock.now())
    if (throttleMs > 0)
      return { job: { ...slot, isSkipped: true, nextAt: now + Math.ceil(throttleMs) }, schedule }
    this.timeZones.check(repeat, now)
    let nextAt = nextRun(repeat, slot.dueAt, startAt)
    const hasMissed = nextAt !== undefined && nextAt <= now
    if (hasMissed) nextAt = nextRun(repeat, now, startAt)
    const job = nextAt === undefined || nextAt > timeMax ? slot : { ...slot, nextAt }
    if (isDenied) return { job: { ...job, isSkipped: true }, schedule, skipped: 'denied' }
    if (overlaps) return { job: { ...job, isSkipped: true }, schedule, skipped: 'overlap' }
    return hasMissed ? { job, schedule, skipped: 'missed' } : { job, schedule }
  }

  private charge(schedule: Schedule): void {
    if (schedule.owner === undefined) return
    const account = this.context.load.accounts.of(principalOf(schedule.owner))
    chargeQuota(this.context, account, 'produce', recordBytes(schedule))
  }

  /** Counts each skip, and logs each reason at most once a second. */
  private report(reason: SkipReason, { name }: TopicState, fields: object, count = 1): void {
    const { broker, logger } = this.context
    this.skipped.set(reason, (this.skipped.get(reason) ?? 0) + count)
    // The application has asked for these skips.
    if (reason === 'overlap') return
    const now = broker.clock.now()
    if (reason !== 'deleted' && now - (this.warnedAt.get(reason) ?? -Infinity) < 1000) return
    this.warnedAt.set(reason, now)
    logger.warn({ topic: name, reason, ...fields }, skipMessages[reason])
  }
}

const skipMessages: Readonly<Record<Exclude<SkipReason, 'overlap'>, string>> = {
  missed: 'a repeating job was late, and runs once for the runs that it has missed',
  denied: 'a repeating job was skipped, because its owner may not write to the topic',
  deleted: 'scheduled jobs were deleted with their topic',
}

export function mayWrite(
  { authorizer }: ApplicationContext,
  owner: Owner,
  topic: TopicState,
): boolean {
  return (
    authorizer.accessOf(principalOf(owner), owner.address)?.may('topic', topic.name, 'write') ??
    true
  )
}

/** The state stores the mechanism as text, and a restore validates it. */
const principalOf = (owner: Owner): Principal => owner as Principal
