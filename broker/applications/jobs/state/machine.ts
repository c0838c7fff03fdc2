// The replicated state of jobs (docs/internals/adr/0015-jobs.md): schedules, the rows of jobs with an id, and resolved
// failures. The queue itself is a topic and a share group.
//
// Apply cannot build records, so a command that adds one is the action of a publish, which brings the batch.

import type { Frame } from '../../../../wire/frames/frame.ts'
import {
  failedTopicName,
  jobsConfigKey,
  pausedConfigKey,
  workersGroupName,
} from '../../../../wire/jobs.ts'
import type {
  ApplicationHost,
  ApplicationMachine,
  ApplicationSnapshot,
  PreparedAction,
  StateApplication,
  TopicRules,
} from '../../../core/state/application.ts'
import {
  type ApplyContext,
  done,
  type Outcome,
  type Rejection,
  rejected,
  rejectedUnstored,
  unknownTopic,
} from '../../../core/state/decisions.ts'
import { isStep, type TimeCorrection } from '../../../core/state/time/corrections.ts'
import { isHidden, type TopicState } from '../../../core/state/topics/topics.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import { checkByteLimit } from './byte-limit.ts'
import { type DueJob, expandActions, type JobCommand, type JobPublishCommand } from './commands.ts'
import { nextUnresolved, resolve, touchesResolved } from './failed-jobs.ts'
import { JobStore } from './job-store.ts'
import type { JobView } from './job-view.ts'
import { Lifecycle } from './lifecycle.ts'
import { deliveryLimit } from './limit.ts'
import { Removal } from './removal.ts'
import { dueKey, type ResolvedRange, type Schedule, type SkippedRange, sections } from './rows.ts'
import { addSkipped, skippedCursor } from './skipped-records.ts'
import { snapshotOf } from './snapshot.ts'
import {
  checkJobTopicChange,
  describeUnfinished,
  oldestKept,
  oldestUnfinished,
} from './topic-rules.ts'

type Of<T extends JobPublishCommand['type']> = Extract<JobPublishCommand, { readonly type: T }>

export const jobState: StateApplication<JobMachine> = {
  name: 'jobs',
  contents: 'scheduled jobs',
  prefix: 36,
  commands: {
    changeJobs: { code: 160 },
    deliverJobs: { code: 161 },
    resolveJobs: { code: 162 },
    expireJobs: { code: 163, isNeverRejected: true },
    restoreJobs: { code: 164, isNeverRejected: true },
    skipJobs: { code: 165, isNeverRejected: true },
    removeJobs: { code: 166, isNeverRejected: true },
  },
  open: host => new JobMachine(host),
}

/** Per command. */
export const expiredRowsMax = 250

export class JobMachine implements ApplicationMachine {
  readonly store: JobStore
  readonly lifecycle: Lifecycle
  readonly view: JobView
  readonly removal: Removal
  /** Called inside apply, before the schedules of a deleted topic are dropped. It must not change the state. */
  onTopicDeleted: ((topic: TopicState, scheduled: number) => void) | undefined
  readonly topicRules: TopicRules = {
    checkChange: (command, topic) =>
      this.host.flags().enforcesJobTopics
        ? checkJobTopicChange(command, topic, (each, partition) =>
            this.topicRules.trimLimit(each, partition),
          )
        : undefined,
    isPaused: ({ config }) =>
      config[pausedConfigKey] === 'true' && this.host.flags().enforcesJobTopics,
    deliveryLimit: topic =>
      this.host.flags().limitsJobDeliveries ? deliveryLimit(topic) : undefined,
    recordSkipper: ({ id, name }, partition, group) => {
      const { cancelled, skipped = 0 } = this.store.counters(id)
      const maySkip = cancelled + skipped > 0 && group === workersGroupName(name)
      if (!maySkip || !this.host.flags().skipsCancelledJobs) return undefined
      const start = this.view.sharePartition(id, partition)?.start ?? 0
      const isSkipped = skippedCursor(this.store, id, partition, start)
      if (cancelled === 0) return isSkipped
      return offset => {
        const isCancelled = this.lifecycle.cancellations.takeCancellation(id, { partition, offset })
        this.store.flush()
        return isCancelled || isSkipped?.(offset) === true
      }
    },
    // Finished jobs would run again if the group of their workers expired.
    keepsGroup: ({ name, config }, group) =>
      this.host.flags().enforcesJobTopics &&
      group === workersGroupName(name) &&
      (this.host.topics.byName.get(failedTopicName(name))?.config[jobsConfigKey] === 'failed' ||
        (config[jobsConfigKey] === 'true' && this.host.flags().keepsWorkersGroup)),
    reservesGroup: group => {
      const suffix = workersGroupName('')
      if (!group.endsWith(suffix) || !this.host.flags().enforcesJobTopics) return undefined
      const topic = this.host.topics.byName.get(group.slice(0, -suffix.length))
      return topic?.config[jobsConfigKey] === 'true' && !isHidden(topic) ? topic : undefined
    },
    deleted: topic => {
      const { scheduled } = this.store.counters(topic.id)
      if (scheduled > 0 && !isHidden(topic)) this.onTopicDeleted?.(topic, scheduled)
      this.store.drop(topic.id)
    },
    describeUnfinished,
    unfinishedFrom: (topic, partition) => oldestKept(this.host, topic, partition),
    trimLimit: (topic, partition) => oldestUnfinished(this.host, this.store, topic, partition),
  }
  private readonly host: ApplicationHost

  constructor(host: ApplicationHost) {
    this.host = host
    this.store = new JobStore(host)
    this.lifecycle = new Lifecycle(host, this.store)
    this.view = this.lifecycle.view
    this.removal = new Removal(host, this.store, this.lifecycle)
  }

  apply(command: JobCommand, { time }: ApplyContext): Outcome {
    const { topicId } = command
    const topic = this.host.topics.byId.get(topicId)
    let outcome = done
    if (command.type === 'expireJobs') {
      const more = this.lifecycle.expire(topicId, time, expiredRowsMax) === expiredRowsMax
      outcome = { ok: true, result: { more } }
    } else if (command.type === 'skipJobs') {
      outcome = {
        ok: true,
        result: this.removal.skip(topicId, command.partition, command.before, time) ?? {},
      }
    } else if (command.type === 'removeJobs') {
      outcome = {
        ok: true,
        result: this.removal.remove(topicId, command.from, command.filter, time),
      }
    } else if (topic !== undefined && isHidden(topic))
      for (const [key, value] of command.rows) this.restore(topicId, key, unpackTrusted(value))
    this.store.flush()
    return outcome
  }

  prepare(command: JobPublishCommand, { time }: ApplyContext): PreparedAction | Rejection {
    const topicIds =
      command.type === 'changeJobs'
        ? command.actions.filter(action => typeof action !== 'string').map(({ topicId }) => topicId)
        : [command.topicId, ...(command.type === 'resolveJobs' ? [command.failedTopicId] : [])]
    const missing = topicIds.find(id => !this.host.topics.byId.has(id))
    if (missing !== undefined) return unknownTopic(missing)
    const action =
      command.type === 'changeJobs'
        ? this.change(command, time)
        : command.type === 'deliverJobs'
          ? this.deliver(command, time)
          : this.resolve(command, time)
    if ('ok' in action) return action
    return publish => {
      const result = action(publish)
      this.store.flush()
      return result
    }
  }

  timeCorrected(correction: TimeCorrection): void {
    if (correction.moves !== undefined && isStep(correction)) this.store.markJump()
  }

  snapshot(): ApplicationSnapshot | undefined {
    return this.store.isEmpty ? undefined : snapshotOf(this.store)
  }

  /** Skips a range that was resent, or that would break the invariant of failed-jobs.ts. */
  private restore(topicId: number, key: Uint8Array, row: Frame): void {
    if (key[0] === sections.resolved && touchesResolved(this.store, topicId, row as ResolvedRange))
      return
    if (key[0] === sections.skipped) addSkipped(this.store, topicId, row as SkippedRange)
    else this.store.set(topicId, Buffer.from(key), row)
  }

  private change(
    { actions: stored, bytesMax }: Of<'changeJobs'>,
    time: number,
  ): PreparedAction | Rejection {
    const actions = expandActions(stored)
    const rejection = bytesMax === undefined ? undefined : checkByteLimit(this, actions, bytesMax)
    if (rejection !== undefined) return rejection
    for (const action of actions) {
      if (action.type !== 'append' || action.shared === undefined || action.id === undefined)
        continue
      const { topicId, id } = action
      if (this.view.exists(topicId, id)) {
        return rejectedUnstored('CONFLICT', 'a concurrent request has added a job', { topicId })
      }
    }
    return publish => ({ jobs: this.lifecycle.change(actions, publish, time) })
  }

  private deliver({ topicId, jobs }: Of<'deliverJobs'>, time: number): PreparedAction | Rejection {
    const isStale = (job: DueJob): boolean => {
      const schedule = this.store.get<Schedule>(topicId, dueKey(job))
      return schedule === undefined || (!job.isSkipped && this.view.wouldOverlap(topicId, schedule))
    }
    if (jobs.some(isStale))
      return rejected('CONFLICT', 'a scheduled job was cancelled or delivered', { topicId })
    return publish => {
      const hasBatch = jobs.some(({ isSkipped }) => !isSkipped)
      const first = hasBatch ? publish.append(0) : { partition: 0, offset: 0 }
      this.lifecycle.deliver(topicId, jobs, first, time)
      return {}
    }
  }

  private resolve(command: Of<'resolveJobs'>, time: number): PreparedAction | Rejection {
    const { topicId, failedTopicId, jobs, isRetry } = command
    if (jobs.some(({ offset }) => nextUnresolved(this.store, failedTopicId, offset) !== offset))
      return rejected('CONFLICT', 'a failed job was already retried or discarded', { topicId })
    if (jobs.some(({ runOf }) => runOf !== undefined && this.view.mayPreviousRun(topicId, runOf)))
      return rejected('CONFLICT', 'another run of the repeating job is unfinished', { topicId })
    return publish => {
      for (const { offset } of jobs) resolve(this.store, failedTopicId, offset)
      this.lifecycle.resolve(topicId, jobs, isRetry ? publish.append(0) : undefined, time)
      return {}
    }
  }
}
