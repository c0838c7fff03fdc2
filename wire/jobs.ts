// What brokers and clients share about jobs (protocol.md 17): reserved names, limits and responses.

/** `true` on a topic of jobs, `failed` on the topic of its failed jobs. Retention then keeps the unfinished ones. */
export const jobsConfigKey = 'logloom.jobs'
/** Set on an ordinary topic that gets jobs, so that the default retention spares the unfinished ones. */
export const keepsJobsConfigKey = 'logloom.jobs.keep'
/** While `true`, share groups acquire no records of the topic. */
export const pausedConfigKey = 'logloom.jobs.paused'

/** Limits all workers of a queue together. */
export type JobLimit = {
  /** How many attempts may start within `perMs`. */
  readonly rate?: number
  /** Default: 1000. */
  readonly perMs?: number
  /** How many jobs may run at a time. */
  readonly concurrency?: number
}

/** The topic settings that store a {@link JobLimit}. */
export const limitConfigKeys = {
  rate: 'logloom.jobs.rate',
  perMs: 'logloom.jobs.rate.ms',
  concurrency: 'logloom.jobs.concurrency',
} as const

export const workersGroupName = (topic: string): string => `${topic}.workers`
export const failedTopicName = (topic: string): string => `${topic}.failed`

/** Record header: the id of a job that has a row. */
export const jobIdHeader = 'logloom.job.id'
/** Record header: the id of the repeating job that added the record. */
export const repeatHeader = 'logloom.job.repeat'
/** The headers that a dead letter adds to its record start with this (KIP-1191). */
export const failureHeaderPrefix = '__dlq.errors.'

/** Apply runs them without yielding, and each touches up to five rows. A page that only writes needs no other limit. */
export const jobActionsMax = 100

export const jobLimits = {
  jobIdBytesMax: 256,
  /** The value and headers of a job that is scheduled or has an id. */
  jobBytesMax: 256 << 10,
  jobResultBytesMax: 64 << 10,
  jobProgressBytesMax: 1024,
  jobActionsMax,
  jobIdsPerRequestMax: 100,
  /** A hundred years. */
  jobDelayMsMax: 3_155_760_000_000,
  repeatEveryMsMin: 10,
} as const

/** The states in which jobs can be counted and listed. `waiting` includes the backoff between two attempts. */
export const listedStates = ['scheduled', 'waiting', 'running', 'failed'] as const
export type ListedState = (typeof listedStates)[number]

/** `dropped` means that the job has left the queue without a result, for example by retention or a group reset. */
export type JobState = ListedState | 'completed' | 'cancelled' | 'discarded' | 'dropped'

export type JobCounts = { readonly [State in ListedState]: number }

export type JobQueueListing = JobCounts & {
  readonly topic: string
  readonly paused: boolean
  readonly limit?: JobLimit
  /** The connected workers, if they were requested. Absent if the number is unknown, as during an upgrade. */
  readonly workers?: number
}

/** When a job repeats: by a cron expression, or at a fixed interval. */
export type JobRepeat = (
  | { readonly cron: string; readonly timeZone?: string }
  | { readonly everyMs: number }
) & {
  /** With false, a run is skipped while the previous one is waiting or running. Default: true. */
  readonly overlap?: boolean
}

export type JobFailure = {
  readonly message: string
  readonly stack?: string
}

/** An element of the response of `listJobs`. */
export type JobEntry = {
  readonly id?: string
  /** Null for a tombstone, and for a record that is too large to list. */
  readonly value: Uint8Array | null
  /** Unix ms: when the job is due if it is scheduled, when it failed, or else when it entered the queue. */
  readonly time: number
  /** The record's position. That of a failed job is in the topic of failed jobs. */
  readonly partition?: number
  readonly offset?: number
  /** The attempts so far, including a running one. */
  readonly attempts?: number
  readonly repeat?: JobRepeat
  /** A repeating job is skipped while the principal that added it may not write to the topic. */
  readonly denied?: true
  readonly error?: JobFailure
}

/** An element of the response of `getJobs`. `progress` and `result` are JSON. */
export type JobDescription = {
  readonly state: JobState
  readonly dueAt?: number
  readonly repeats?: true
  readonly finishedAt?: number
  readonly progress?: string
  readonly result?: string
  /** Why the job has failed, or why its result is missing. */
  readonly error?: string
}

export function isFinished({ state }: JobDescription): boolean {
  return state !== 'scheduled' && state !== 'waiting' && state !== 'running'
}
