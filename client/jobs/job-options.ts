// The options of jobs, and their conversion to the actions of `commitJobs` (protocol.md 17.2).

import { invalidField, invalidRequest } from '../../wire/errors.ts'
import type { Frame } from '../../wire/index.ts'
import {
  type JobEntry,
  type JobLimit,
  type JobRepeat,
  jobLimits,
  type ListedState,
  limitConfigKeys,
} from '../../wire/jobs.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { checkOptions, type KnownOptions } from '../base/check-options.ts'
import { numberOption } from '../base/validate-number.ts'
import { classTag, formatValue, typeName } from '../base/values.ts'
import type { QueueErrorInfo } from '../queue/queue-options.ts'

export interface AddJobOptions {
  /** Adds the job only if no job has this id, and gives it a state, progress and a result. At most 256 bytes. */
  readonly id?: string | undefined
  /**
   * What happens if a job has this id. `replace` with `delayMs` debounces. A running job finishes its attempt before
   * the new one starts. Default: `ignore`.
   */
  readonly ifExists?: 'ignore' | 'replace' | undefined
  /** Runs the job no earlier than this many ms from now, by the broker's clock. */
  readonly delayMs?: number | undefined
  /**
   * With `ifExists: 'replace'`: a job that is replaced again and again is due at most this many ms after the first of
   * those calls, whatever its delay. Default: no limit.
   */
  readonly maxDelayMs?: number | undefined
  /** Runs the job no earlier than this date or Unix time in ms, by the broker's clock. */
  readonly at?: Date | number | undefined
  /** How long the id and the result are kept after the job has finished, in ms. Default: one day. */
  readonly keepMs?: number | undefined
}

export interface WorkOptions {
  /** The maximum number of handlers running in parallel. Default: 1. */
  readonly concurrency?: number | undefined
  /** How often a job is tried before it fails, at most 100. Default: 5. */
  readonly attempts?: number | undefined
  /** The delay before the second attempt, in ms. It doubles up to `maxBackoffMs`. Default: 1000. */
  readonly backoffMs?: number | undefined
  /** Default: 60000. */
  readonly maxBackoffMs?: number | undefined
  /** How long an attempt may take, in ms. Then its signal aborts, and it fails. Default: 300000. */
  readonly maxProcessingMs?: number | undefined
  /** How long the jobs of a crashed worker stay locked, in ms. Default: 30000. */
  readonly recordLockDurationMs?: number | undefined
  /** Called for each failed attempt. Default: a rate-limited warning. */
  readonly onError?: ((error: unknown, info: QueueErrorInfo) => unknown) | undefined
  /** Stops this worker gracefully. */
  readonly signal?: AbortSignal | undefined
}

export interface ListJobsOptions {
  readonly state: ListedState
  /** From the previous page. */
  readonly cursor?: string | undefined
  readonly limit?: number | undefined
  /** Starts the page at the job with this id, instead of the cursor. */
  readonly id?: string
  /** Starts the page at the failed job with this offset, instead of the cursor. */
  readonly offset?: number
  /** Lists the newest failed job first. */
  readonly reverse?: boolean | undefined
  /** Lists only the scheduled jobs that repeat, or only the others. */
  readonly repeats?: boolean | undefined
}

/** Failed jobs: the one with this id, the one that `list('failed')` has returned, or all. */
export type FailedJobs = { readonly id?: string; readonly offset?: number } | 'all'

/** The ids of finished jobs: this one, those that finished at least so long ago, or all. */
export type FinishedJobs = { readonly id: string } | { readonly olderThanMs: number } | 'all'

const lacking = 'see "Coming from BullMQ" in docs/develop/jobs.md for what is not supported'

export const addOptions: KnownOptions<AddJobOptions> = {
  call: 'jobs.add',
  names: { id: true, ifExists: true, delayMs: true, maxDelayMs: true, at: true, keepMs: true },
  aliases: { jobid: 'id', delay: 'delayMs', maxwait: 'maxDelayMs', runat: 'at' },
  unsupported: [
    [
      /^(attempts|retries|backoff(ms)?|timeout(ms)?)$/i,
      'it is an option of the worker: see jobs.work',
    ],
    [/^(repeat|cron|every(ms)?)$/i, 'use jobs.repeat'],
    [/^removeOn(Complete|Fail)$/i, 'use keepMs, and jobs.discard for failed jobs'],
    [/^(deduplication|debounce)$/i, "use id with ifExists: 'replace'"],
    [/^(priority|lifo|parent)$/i, lacking],
  ],
}

/** BullMQ's `add(name, data, options)` would add the name, with the data as its options. @throws INVALID_REQUEST */
export function rejectJobName(thirdArgument: unknown): void {
  if (thirdArgument === undefined || classTag(thirdArgument) !== 'Object') return
  throw invalidRequest('jobs.add takes two arguments, not three', {
    hint: 'jobs have no name: use add(value, options)',
  })
}

export const repeatOptions: KnownOptions = {
  call: 'jobs.repeat',
  names: { cron: true, timeZone: true, everyMs: true, overlap: true },
  aliases: { pattern: 'cron', tz: 'timeZone', every: 'everyMs' },
}

const limitOptions: KnownOptions<JobLimit> = {
  call: 'jobs.limit',
  names: { rate: true, perMs: true, concurrency: true },
  aliases: { max: 'rate', duration: 'perMs' },
}

export const workOptions: KnownOptions<WorkOptions> = {
  call: 'jobs.work',
  names: {
    concurrency: true,
    attempts: true,
    backoffMs: true,
    maxBackoffMs: true,
    maxProcessingMs: true,
    recordLockDurationMs: true,
    onError: true,
    signal: true,
  },
  aliases: {
    retries: 'attempts',
    timeoutms: 'maxProcessingMs',
    lockduration: 'recordLockDurationMs',
    rate: 'jobs.limit',
    limit: 'jobs.limit',
  },
  unsupported: [
    [/^(limiter|ratelimit)$/i, 'use jobs.limit'],
    [/^autorun$/i, lacking],
  ],
}

/** A broker ignores fields that it does not know, so a new option selects another type of action. */
type ActionFields = Frame & { readonly type: string }

/** @throws INVALID_REQUEST */
export function addFields(options: AddJobOptions): ActionFields {
  checkOptions(addOptions, options)
  const { id, at, maxDelayMs, ifExists = 'ignore' } = options
  if (ifExists !== 'ignore' && (ifExists !== 'replace' || id === undefined)) {
    throw invalidField(
      'ifExists',
      ifExists === 'replace'
        ? "'replace' works only with an id"
        : `use 'ignore' or 'replace', not ${String(ifExists)}`,
    )
  }
  if (maxDelayMs !== undefined && ifExists !== 'replace')
    throw invalidField('maxDelayMs', "it works only with an id and ifExists: 'replace'")
  const duration = (name: 'delayMs' | 'maxDelayMs' | 'keepMs'): number | undefined => {
    const ms = options[name]
    // Rounding down could make a job early.
    const given = typeof ms === 'number' ? Math.ceil(ms) : ms
    return given === undefined ? given : numberOption(name, given, 0, 0, jobLimits.jobDelayMsMax)
  }
  const fields = withoutUndefined({
    id: id === undefined ? id : checkJobId(id),
    delayMs: duration('delayMs'),
    maxDelayMs: duration('maxDelayMs'),
    at: at === undefined ? at : timeOf(at),
    keepMs: duration('keepMs'),
  })
  if (maxDelayMs !== undefined) return { type: 'replaceWithMaxDelay', ...fields }
  return { type: ifExists === 'replace' ? ifExists : 'add', ...fields }
}

/** The broker validates the values. @throws INVALID_REQUEST */
export function repeatFields(repeat: JobRepeat): ActionFields {
  checkOptions(repeatOptions, repeat)
  const { overlap = true, ...times } = repeat
  if (typeof overlap !== 'boolean')
    throw invalidField('overlap', `use a boolean, not ${typeName(overlap)}`)
  return { ...withoutUndefined(times), type: overlap ? 'repeat' : 'repeatExclusive' }
}

/** @throws INVALID_REQUEST */
export function finishedFields(jobs: FinishedJobs): Frame {
  if (jobs === 'all') return { all: true }
  const { id, olderThanMs } = Object(jobs) as { id?: string; olderThanMs?: number }
  if ((id === undefined) === (olderThanMs === undefined)) {
    const given =
      classTag(jobs) === 'Object' ? `{ ${Object.keys(jobs).join(', ')} }` : formatValue(jobs)
    throw invalidRequest(`select finished jobs with { id }, { olderThanMs } or 'all', not ${given}`)
  }
  checkOptions({ call: 'a selection of jobs', names: { id: true, olderThanMs: true } }, jobs)
  if (id !== undefined) return { jobId: checkJobId(id) }
  return { olderThanMs: numberOption('olderThanMs', olderThanMs, 0, 0, jobLimits.jobDelayMsMax) }
}

/** The fields of `alterTopic` that replace a queue's limit. @throws INVALID_REQUEST */
export function limitFields(limit: JobLimit): Frame {
  const hint = 'use { rate, perMs }, { concurrency }, both, or {} for no limit'
  if (typeof limit !== 'object' || limit === null) {
    throw invalidRequest(`jobs.limit expects an object, not ${formatValue(limit)}`, { hint })
  }
  checkOptions(limitOptions, limit)
  if (limit.perMs !== undefined && limit.rate === undefined) {
    throw invalidRequest('jobs.limit has perMs, but no rate', { field: 'rate', hint })
  }
  const config: Record<string, string> = {}
  for (const [name, key] of Object.entries(limitConfigKeys)) {
    const value = limit[name as keyof JobLimit]
    if (value === undefined) continue
    if (!Number.isSafeInteger(value) || value < 1) {
      throw invalidRequest(`${name} must be a whole number from 1, not ${formatValue(value)}`, {
        field: name,
        hint: 'for a lower rate, raise perMs; for no limit, omit it; to stop the workers, use pause()',
      })
    }
    config[key] = String(value)
  }
  return { config, unset: Object.values(limitConfigKeys).filter(key => !(key in config)) }
}

/** @throws INVALID_REQUEST */
export function selectionFields(topic: string, jobs: FailedJobs): Frame {
  if (jobs === 'all') return { all: true }
  const given = Object(jobs) as Partial<JobEntry> & { readonly topic?: string }
  const { id, offset } = given
  // The offset of any other entry would select an unrelated job.
  const isOtherEntry =
    given.time !== undefined && (given.error === undefined || (given.topic ?? topic) !== topic)
  if (isOtherEntry || (id ?? offset) === undefined)
    throw invalidRequest(
      `select failed jobs with { id }, with an entry of list('failed') of ${topic}, or with 'all'`,
    )
  // An entry of `list` has more fields. No other object has, or `{ id, dryRun }` would discard.
  if (given.time === undefined)
    checkOptions({ call: 'a selection of jobs', names: { id: true, offset: true } }, jobs)
  if (id !== undefined) return withoutUndefined({ jobId: checkJobId(id), from: offset })
  return { from: offset, to: (offset as number) + 1 }
}

/** @throws INVALID_REQUEST */
export function checkJobId(id: string): string {
  // UTF-8 would turn different unpaired surrogates into the same id.
  if (typeof id === 'string' && id !== '' && !/\p{Surrogate}/u.test(id)) return id
  const actual = typeof id === 'string' ? JSON.stringify(id.slice(0, 40)) : typeName(id)
  throw invalidRequest(`the id of a job must be a non-empty Unicode string, not ${actual}`, {
    field: 'id',
    hint: 'for a number, use String(id)',
  })
}

function timeOf(at: Date | number): number {
  const ms = typeof at === 'number' ? at : (at as Partial<Date> | null)?.getTime?.()
  if (ms !== undefined && Number.isFinite(ms)) return Math.max(0, Math.ceil(ms))
  throw invalidRequest(`at must be a valid Date or a Unix time in ms, not ${String(at)}`, {
    field: 'at',
  })
}
