// The commands of the jobs application. They are stored as msgpack, so an optional field is absent, never undefined.

import type { JobRepeat } from '../../../../wire/jobs.ts'
import type { Position, Schedule, Slot } from './rows.ts'

type ById = { readonly topicId: number; readonly id: string }
/** A worker names the record that it holds, because the id may have been cancelled and added again. */
type ByRecord = ById & { readonly position: Position }

/** What clients do to jobs. Each has a result, and none is rejected because of another job's state. */
export type JobAction =
  /** Appends the action's next batch, unless the id exists. @returns whether it did */
  | {
      readonly type: 'append'
      readonly topicId: number
      readonly id?: string
      readonly keepMs: number
      /**
       * The job is the first record of its batch, or the next one of the topic's last
       * batch. The command is rejected if its id exists (request-batches.ts).
       */
      readonly shared?: 'first' | 'next'
    }
  /** @returns false if the id exists */
  | {
      readonly type: 'schedule'
      readonly topicId: number
      readonly dueAt: number
      readonly keepMs: number
      readonly schedule: Schedule
    }
  /**
   * Adds a job in place of the one with its id. With `isDue` or `burst` it has the action's next batch, which is
   * appended if the new job is due and need not wait for the old one. @returns false if the id repeats
   */
  | {
      readonly type: 'replace'
      readonly topicId: number
      readonly dueAt: number
      readonly isDue: boolean
      /** See burst.ts. `now` is the proposer's time. */
      readonly burst?: { readonly now: number; readonly maxDelayMs: number }
      readonly keepMs: number
      readonly schedule: Schedule & { readonly id: string }
    }
  /** Adds or replaces a repeating job. @returns false if an unfinished job that does not repeat has the id */
  | {
      readonly type: 'repeat'
      readonly topicId: number
      readonly dueAt: number
      readonly keepMs: number
      readonly schedule: Schedule & { readonly id: string; readonly repeat: JobRepeat }
    }
  /** @returns true if the job was scheduled or waiting, and will not run. A repeating job ends even if it is false. */
  | (ById & { readonly type: 'cancel' })
  /**
   * Makes a delayed job due at `dueAt`. With `hasRun` it has the action's next batch, which is appended if the id
   * repeats. @returns false if the id has no schedule, or if the run would overlap another
   */
  | (ById & { readonly type: 'runNow'; readonly dueAt: number; readonly hasRun: boolean })
  /** @returns false if the job is cancelled, or another worker has finished it */
  | (ByRecord & { readonly type: 'start' })
  | (ByRecord & { readonly type: 'progress'; readonly progress: string })
  | (ByRecord & { readonly type: 'complete'; readonly result?: string; readonly error?: string })
  /** `deadLetter` is the index of the publish's batch that holds it. */
  | (ByRecord & { readonly type: 'fail'; readonly error: string; readonly deadLetter: number })

/** `blocked` is a success that has not appended the action's batch. */
export type JobResult = boolean | 'blocked'

/** The rows that `removeJobs` deletes. */
export type RemovalFilter =
  /** Schedules with a lower sequence that do not repeat, and the rows of records that have left the queue. */
  | { readonly beforeSequence: number }
  /** The rows of records that have left the queue, once log time has passed their `keptUntil`. */
  | { readonly isDropped: true }
  /**
   * The ids of jobs that had finished by this log time; with `id`, only that one. `isAnyAge` includes finish times in
   * the future, which a correction of log time leaves.
   */
  | { readonly finishedBy: number; readonly isAnyAge: boolean; readonly id?: string }

/** A schedule. Without `isSkipped`, it has the next record of the batch. With `nextAt`, it moves there. */
export type DueJob = Slot & {
  readonly nextAt?: number
  readonly isSkipped?: true
  readonly isBlocked?: true
}

export type ResolvedJob = {
  readonly offset: number
  readonly id?: string
  /** The retry is a run of this repeating job without overlap. Unique in its command. */
  readonly runOf?: string
}

/** These are actions of a publish. */
export type JobPublishCommand =
  /** It is rejected if the rows would grow beyond `bytesMax`. */
  | {
      readonly type: 'changeJobs'
      readonly actions: readonly StoredAction[]
      readonly bytesMax?: number
    }
  /** Rejected if a schedule has changed, so that each is delivered once. */
  | { readonly type: 'deliverJobs'; readonly topicId: number; readonly jobs: readonly DueJob[] }
  /**
   * Discards failed jobs, or with `isRetry` appends their batch to the topic. Rejected if one is already resolved, or
   * would overlap another run.
   */
  | {
      readonly type: 'resolveJobs'
      readonly topicId: number
      readonly failedTopicId: number
      readonly jobs: readonly ResolvedJob[]
      readonly isRetry: boolean
    }

export type JobCommand =
  /** Deletes the first rows that have expired or were trimmed. Its result says whether there may be more. */
  | { readonly type: 'expireJobs'; readonly topicId: number }
  /** Moves the workers past unlocked records below `before`. Its result is a `SkipResult`. */
  | {
      readonly type: 'skipJobs'
      readonly topicId: number
      readonly partition: number
      readonly before: number
    }
  /** Deletes the matching rows of the page that starts at the key `from`. Its result is a `RemovalResult`. */
  | {
      readonly type: 'removeJobs'
      readonly topicId: number
      readonly from: Uint8Array
      readonly filter: RemovalFilter
    }
  /** Has no effect once the topic's restore has finished. */
  | {
      readonly type: 'restoreJobs'
      readonly topicId: number
      readonly rows: readonly (readonly [key: Uint8Array, value: Uint8Array])[]
    }

/** A string is the id of an `append` with `shared: 'next'`, and the other fields of the action before it. */
export type StoredAction = JobAction | string

/** Whether the action has a batch of its own in the publish. */
export const hasBatch = (action: JobAction): boolean =>
  (action.type === 'append' && action.shared !== 'next') ||
  (action.type === 'replace' && (action.isDue || action.burst !== undefined)) ||
  (action.type === 'runNow' && action.hasRun)

export function compactActions(actions: readonly JobAction[]): readonly StoredAction[] {
  return actions.map((action, i) => {
    if (action.type !== 'append' || action.shared !== 'next') return action
    const last = actions[i - 1]
    const isAlike =
      last?.type === 'append' && last.topicId === action.topicId && last.keepMs === action.keepMs
    return isAlike ? (action.id ?? action) : action
  })
}

export function expandActions(stored: readonly StoredAction[]): readonly JobAction[] {
  let [topicId, keepMs] = [0, 0]
  return stored.map(each => {
    if (typeof each === 'string')
      return { type: 'append', topicId, id: each, keepMs, shared: 'next' }
    if (each.type === 'append') ({ topicId, keepMs } = each)
    return each
  })
}
